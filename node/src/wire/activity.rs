//! What a home reports about whether a user is at a device.

use rollcall_presence::{Device, message_codec};

/// The connected sessions of a user, regardless of invisibility and privacy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ActivityReport {
    /// Whether any session is connected.
    pub is_connected: bool,
    /// The distinct devices of those that are active, sorted.
    pub devices: Vec<Device>,
    /// Whether the manual status, a session status or a scheduled one is `dnd`, or a snooze or quiet hours are active.
    pub dnd: bool,
    /// Whether the home could not confirm this.
    pub stale: bool,
}
message_codec!(ActivityReport { is_connected, devices, dnd, stale });
