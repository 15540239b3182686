//! A manual status that the server has not confirmed yet.

use serde_json::Value;
use tokio::time::Instant;

/// The ids of `status` frames begin here, above those of rooms and groups.
pub(super) const FIRST_STATUS_ID: u64 = 1 << 48;

pub(super) struct PendingStatus {
    pub(super) setting: Value,
    pub(super) frame: String,
    /// An unconfirmed `invisible` that it has replaced, and that is set if this one is rejected.
    pub(super) fallback: Option<Value>,
    /// Whether it or its fallback is `invisible`.
    pub(super) hides: bool,
    /// `None` while it is in flight.
    pub(super) due: Option<Instant>,
}

impl PendingStatus {
    /// Such a status is always sent, whatever was chosen elsewhere.
    pub(super) fn is_invisible(&self) -> bool {
        self.setting["status"] == "invisible"
    }
}
