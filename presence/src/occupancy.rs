//! What a partition stores for room webhooks: who is in the rooms that they name, and the events that their receivers still lack.
//!
//! A room's home records each user's entry and exit. Each record puts an event into the outbox of every webhook that names the room, where
//! it replaces an older event of the same room and user. An event stays there until its receiver has accepted it.

use crate::{
    UnixMs,
    id::{RoomId, UserId},
};
use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use bincode::{Decode, Encode};
use core::fmt;

/// Maximum occupants in one [`OccupancyUpdate`]. With the longest ids, they still fit into one command.
pub const OCCUPANTS_PER_UPDATE: usize = 400;

/// Maximum events in the outbox of one webhook and partition before exits are replaced by a reset. It limits the disk space that a receiver
/// takes while it is down: at most 30 MB, with the longest ids.
pub const UNDELIVERED_MAX: u64 = 100_000;

/// Versions that a partition can use per millisecond without running ahead of the clock.
const VERSIONS_PER_MS: u64 = 1_000;
/// The highest version that the clock can set. Integers in JSON stay below 2^53, even after a clock was far ahead.
const CLOCK_VERSION_MAX: u64 = 1 << 52;

/// A user in a room.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Occupant {
    /// The room.
    pub room: RoomId,
    /// The user.
    pub user: UserId,
}

impl fmt::Display for Occupant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.room, self.user)
    }
}

/// A set of rooms: ids, and prefixes that end in `*`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct NamedRooms(Vec<String>);

impl NamedRooms {
    /// Whether `room` is in the set.
    #[must_use]
    pub fn contains(&self, room: &RoomId) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => room.starts_with(prefix),
            None => pattern == room.as_str(),
        };
        self.0.iter().any(matches)
    }

    /// Whether there is no pattern.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'a> FromIterator<&'a String> for NamedRooms {
    /// The order of the patterns does not matter, and neither do duplicates.
    fn from_iter<I: IntoIterator<Item = &'a String>>(patterns: I) -> Self {
        let mut patterns: Vec<String> = patterns.into_iter().cloned().collect();
        patterns.sort_unstable();
        patterns.dedup();
        Self(patterns)
    }
}

/// The latest change of an occupant that a receiver lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RoomEvent {
    /// Whether the user is in the room.
    pub is_present: bool,
    /// How many users are in the room at this version.
    pub users: u32,
    /// When the entry or exit was recorded.
    pub at: UnixMs,
    /// Rises with every event of the partition.
    pub version: u64,
}

/// A room webhook in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Subscription {
    /// The rooms that it names. Empty while it is being removed.
    pub rooms: NamedRooms,
    /// The number of events in its outbox.
    pub undelivered: u64,
}

/// The room webhooks of a partition, and its counters for them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Occupancy {
    /// The version of the latest event.
    pub version: u64,
    /// Rises whenever a webhook's rooms change.
    pub generation: u64,
    /// The number of stored occupants.
    pub occupants: u64,
    /// The webhooks, by the name under which their [`WebhookState`](crate::webhook::WebhookState) is stored.
    pub subscriptions: BTreeMap<String, Subscription>,
}

impl Occupancy {
    /// Whether there is nothing to record.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.subscriptions.is_empty() && self.occupants == 0
    }

    /// The rooms that any webhook names.
    #[must_use]
    pub fn named_rooms(&self) -> NamedRooms {
        self.subscriptions.values().flat_map(|subscription| &subscription.rooms.0).collect()
    }

    /// The version of the next event. It is at least the time in microseconds, so versions also rise after a restore into a new cluster and
    /// after the loss of a partition.
    pub fn next_version(&mut self, now: UnixMs) -> u64 {
        self.version = (self.version + 1).max(now.saturating_mul(VERSIONS_PER_MS).min(CLOCK_VERSION_MAX));
        self.version
    }
}

/// A change to a partition's [`Occupancy`]. Tags are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum OccupancyUpdate {
    /// Adds a webhook, or replaces its rooms. If they differ, its receiver needs a reset.
    Subscribe {
        /// The webhook.
        webhook: Box<str>,
        /// Its rooms.
        rooms: NamedRooms,
    },
    /// Stops the events of a webhook, and drops a part of its outbox. The webhook is removed with the last part.
    Unsubscribe {
        /// The webhook.
        webhook: Box<str>,
    },
    /// Records entries and exits.
    Record {
        /// The [`Occupancy::generation`] that the home knew. With another one, the update has no effect.
        generation: u64,
        /// Each occupant, and whether the user is in the room.
        changes: Vec<(Occupant, bool)>,
    },
    /// Gives a webhook a new event for each of these occupants who is still there.
    List {
        /// The webhook.
        webhook: Box<str>,
        /// The occupants.
        occupants: Vec<Occupant>,
    },
    /// Takes events out of a webhook's outbox, unless newer ones have replaced them.
    Acknowledge {
        /// The webhook.
        webhook: Box<str>,
        /// The occupant and the version of each event.
        events: Vec<(Occupant, u64)>,
    },
}
