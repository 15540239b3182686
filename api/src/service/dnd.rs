//! A user's do not disturb, as the user and services see it.

use rollcall_presence::{UnixMs, dnd::Schedule};

/// The snooze and the quiet hours of a user, at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DndState {
    /// Whether the snooze or a period is running.
    pub is_active: bool,
    /// When neither is running anymore; `None` if it is not active, or never ends.
    pub until: Option<UnixMs>,
    /// The end of the running snooze.
    pub snooze_until: Option<UnixMs>,
    /// The quiet hours.
    pub schedule: Option<Schedule>,
}
