//! The statuses of a user: manual status, session status, the true status, and the one that viewers see.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// The status that a user set manually. `Online` means automatic: an idle user is still shown as away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ManualStatus {
    /// Automatic: the status follows the sessions.
    Online = 0,
    /// Shown as away.
    Away = 1,
    /// Do not disturb.
    Dnd = 2,
    /// Shown as offline, exactly as after signing off.
    Invisible = 3,
}

/// The value of a session status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionStatusKind {
    /// No session status.
    #[default]
    Online = 0,
    /// Do not disturb.
    Dnd = 1,
}

/// The true status, kept in the user's own history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TrueStatus {
    /// The user is at a device.
    Online = 0,
    /// All sessions are idle, or the user chose this status.
    Away = 1,
    /// Do not disturb.
    Dnd = 2,
    /// No live session.
    Offline = 3,
    /// There are live sessions, but the user is shown as offline.
    Invisible = 4,
}

/// The status that viewers see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The user is at a device.
    Online = 0,
    /// All sessions are idle, or the user chose this status.
    Away = 1,
    /// Do not disturb.
    Dnd = 2,
    /// No live session, or invisible.
    Offline = 3,
}
