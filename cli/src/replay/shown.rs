//! The part of a received presence that a replay checks.

use rollcall_client::Status;

/// A presence as a client was shown it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) version: u64,
    pub(crate) status: Status,
    pub(crate) stale: bool,
    /// Digest of the presence's bytes. `None` for a stale presence, whose bytes differ for a good reason.
    pub(crate) digest: Option<u32>,
}
