//! Under protocol version 8, where writes have no stamp, keeps a retry from overtaking an earlier copy that is still in transit.
//!
//! A home remembers only a user's latest idempotency keys, so a copy that arrives after its retry and further writes would take effect again.
//! The direct path to a home keeps the order: a lane is a stream, and a new lane ends the previous one. A relay does not.

use crate::wire::request::HomeRequest;
use rollcall_presence::NodeName;

/// How a request reaches a home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    Direct,
    Relayed,
}

/// The copies of one write that got no response, by their home.
#[derive(Debug, Default)]
pub(super) struct LostWrites(Vec<(NodeName, Path)>);

impl LostWrites {
    /// Records that `request` got no response from `home`, if it is a write.
    pub(super) fn record(&mut self, request: &HomeRequest, home: NodeName, path: Path) {
        if request.is_write() {
            self.0.push((home, path));
        }
    }

    /// Whether no earlier copy can reach `home` after one that is sent on `path` now.
    pub(super) fn allows(&self, home: &NodeName, path: Path) -> bool {
        self.0.iter().all(|(to, earlier)| to != home || (*earlier == Path::Direct && path == Path::Direct))
    }
}
