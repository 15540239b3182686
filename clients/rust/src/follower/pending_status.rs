//! A manual status that the server has not confirmed yet.

use serde_json::Value;
use tokio::time::Instant;

/// The ids of `status` frames begin here, above those of rooms and groups.
pub(super) const FIRST_STATUS_ID: u64 = 1 << 48;

pub(super) struct PendingStatus {
    pub(super) setting: Value,
    /// Whether it turns the user invisible. It is then sent whatever was chosen elsewhere.
    pub(super) turns_invisible: bool,
    /// An unconfirmed `invisible` that it has replaced, and that is set if this one is rejected.
    pub(super) fallback: Option<Value>,
    /// Whether it or its fallback turns the user invisible.
    pub(super) hides: bool,
    /// `None` while it is in flight.
    pub(super) due: Option<Instant>,
}
