//! The rooms that a service has removed a session from. Members are soft state, so a node or a gateway that has missed a removal learns it
//! from here.

use crate::{id::RoomId, limits::ROOM_REMOVALS_MAX, ring::room_fingerprint};
use alloc::vec::Vec;
use bincode::{Decode, Encode};

/// The latest removals of a session that no plain join has followed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RoomRemovals {
    /// The number of the latest removal.
    count: u64,
    /// The fingerprint of each room and the number of its removal, oldest first.
    rooms: Vec<(u64, u64)>,
}

impl RoomRemovals {
    /// The number of the removal from `room`, if there is one.
    #[must_use]
    pub fn number(&self, room: &RoomId) -> Option<u64> {
        let fingerprint = room_fingerprint(room);
        self.rooms.iter().find(|(of, _)| *of == fingerprint).map(|(_, number)| *number)
    }

    /// Stores a removal from `room`, under a new number.
    pub fn add(&mut self, room: &RoomId) {
        let fingerprint = room_fingerprint(room);
        self.rooms.retain(|(of, _)| *of != fingerprint);
        self.count += 1;
        self.rooms.push((fingerprint, self.count));
        self.rooms.drain(..self.rooms.len().saturating_sub(ROOM_REMOVALS_MAX));
    }

    /// Takes a number instead of a room, so that a delayed join does not clear a later removal.
    pub(crate) fn clear(&mut self, number: u64) {
        self.rooms.retain(|(_, of)| *of != number);
    }
}
