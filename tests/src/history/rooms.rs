//! What the members of rooms were shown in a run, for the checkers of rooms.

use super::Micros;
use serde_json::Value;
use std::collections::BTreeMap;

/// Who is in a room.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoomList {
    /// The listed members by id.
    pub members: BTreeMap<String, Value>,
    /// How many there are, including members that are only counted.
    pub total: u64,
}

/// Somebody came or went in the list that a client holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSighting {
    /// When the client was told.
    pub at: Micros,
    /// The member.
    pub member: String,
    /// The member's user.
    pub user: String,
    /// Whether the member came.
    pub is_there: bool,
}

/// A time in which a user had no connection in the room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Absence {
    /// When the connection was lost.
    pub from: Micros,
    /// When the user was in the room again; the maximum if that never happened.
    pub to: Micros,
}

/// What one member of a room was shown, over all its connections.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoomView {
    /// The user who was shown it. Each user is in one room.
    pub watcher: String,
    /// The room.
    pub room: String,
    /// How many frames about the room there were.
    pub frames: usize,
    /// The guarantees that frames broke.
    pub broken: Vec<String>,
    /// Who came and went, in the order of time.
    pub sightings: Vec<RoomSighting>,
    /// When the user was not connected.
    pub absences: Vec<Absence>,
    /// The list at the end; `None` if the user was not connected then.
    pub list: Option<RoomList>,
}

/// What all members of all rooms were shown.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoomHistory {
    /// How long a lost member stays.
    pub grace_us: Micros,
    /// How much later than that every user must have been told.
    pub late_us: Micros,
    /// What each of them was shown.
    pub views: Vec<RoomView>,
    /// The lists that the homes had at the end, by room.
    pub lists: BTreeMap<String, RoomList>,
    /// When those were read.
    pub end: Micros,
}

impl RoomHistory {
    /// When each user was not connected.
    #[must_use]
    pub fn absences(&self) -> BTreeMap<&str, &[Absence]> {
        self.views.iter().map(|view| (view.watcher.as_str(), view.absences.as_slice())).collect()
    }
}
