//! This node's contact with the rest of the cluster: with a majority of the members, and with the placement leader.
//!
//! The contact counts as confirmed only if a placement leader with a quorum has responded within the last two seconds.

use tokio::time::Instant;

/// This node's contact with the rest of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuorumContact {
    /// Whether this node reaches a majority of the members. If not, it is cut off. A missing placement leader alone does not cut it
    /// off.
    pub reaches_majority: bool,
    /// Whether a placement leader with a quorum has responded within the last two seconds.
    pub confirmed: bool,
    /// When the last acknowledged heartbeat was sent.
    pub last_confirmed: Option<Instant>,
}

/// The last response of the placement leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Confirmed {
    /// When the heartbeat was sent.
    pub sent_at: Instant,
    /// The epoch of the leader's placement. A placement of this epoch or later has everything that was committed before the
    /// heartbeat.
    pub epoch: u64,
}
