//! The reference receiver of room events. It keeps the highest version for each room and user, and handles resets.

use crate::clients::receiver::Receiver;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A room and a user.
pub type Seat = (String, String);

/// An entry of `room.changed`. Any other field, such as `state`, is an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoomChange {
    /// The room.
    pub room: String,
    /// The user.
    pub user: String,
    /// Whether the user is in the room.
    pub present: bool,
    /// The number of users in the room at `version`.
    pub users: usize,
    /// The time of the change, in Unix milliseconds.
    pub at: u64,
    /// The room's version.
    pub version: u64,
}

impl RoomChange {
    /// The changes in a request body. Other events than `room.changed` have none.
    ///
    /// # Panics
    /// If a change is malformed.
    #[must_use]
    pub fn all_in(body: &Value) -> Vec<Self> {
        if body["type"] != "room.changed" {
            return Vec::new();
        }
        Vec::deserialize(&body["data"]["changes"]).unwrap_or_else(|error| panic!("{error} in {body}"))
    }

    /// Its room and user.
    #[must_use]
    pub fn seat(&self) -> Seat {
        (self.room.clone(), self.user.clone())
    }
}

/// What a correct receiver holds.
#[derive(Debug, Clone, Default)]
pub struct RoomModel {
    /// The change with the highest version for each seat since the last reset.
    pub latest: BTreeMap<Seat, RoomChange>,
    /// The seats that are taken. After a reset, that includes those that only `room.synced` will free.
    pub present: BTreeSet<Seat>,
    /// The seats that `room.synced` freed, in order.
    pub freed_by_sync: Vec<Seat>,
    /// The number of resets.
    pub resets: usize,
    /// Whether `room.synced` has followed the last reset.
    pub is_synced: bool,
}

impl RoomModel {
    /// The state after all requests that `receiver` has accepted.
    #[must_use]
    pub fn of(receiver: &Receiver) -> Self {
        let mut model = Self::default();
        receiver.posted().iter().filter(|posted| posted.is_taken).for_each(|posted| model.apply(&posted.body));
        model
    }

    /// Applies the body of an accepted request.
    pub fn apply(&mut self, body: &Value) {
        if body["type"] == "room.reset" {
            self.latest.clear();
            (self.resets, self.is_synced) = (self.resets + 1, false);
        } else if body["type"] == "room.synced" {
            self.freed_by_sync.extend(self.present.iter().filter(|seat| !self.latest.contains_key(*seat)).cloned());
            self.present.retain(|seat| self.latest.contains_key(seat));
            self.is_synced = true;
        }
        for change in RoomChange::all_in(body) {
            let seat = change.seat();
            if self.latest.get(&seat).is_some_and(|held| held.version >= change.version) {
                continue;
            }
            if change.present {
                self.present.insert(seat.clone());
            } else {
                self.present.remove(&seat);
            }
            self.latest.insert(seat, change);
        }
    }

    /// The users in a room, sorted.
    #[must_use]
    pub fn users(&self, room: &str) -> Vec<&str> {
        self.present.iter().filter(|(of, _)| of == room).map(|(_, user)| user.as_str()).collect()
    }

    /// The change with the room's highest version.
    #[must_use]
    pub fn newest(&self, room: &str) -> Option<&RoomChange> {
        self.latest.values().filter(|change| change.room == room).max_by_key(|change| change.version)
    }
}
