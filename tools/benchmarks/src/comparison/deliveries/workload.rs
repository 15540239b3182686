//! Who receives whose changes, and the names and messages that all systems use for that.

use crate::comparison::friend_graph::FriendGraph;

/// The members of each room.
const ROOM_MEMBERS: usize = 20;

/// What the users do.
#[derive(Clone, Copy)]
pub(crate) enum Workload<'a> {
    /// Each user watches its friends, and changes its status.
    Friends(&'a FriendGraph),
    /// Each of this many users is in one room, and changes its state there.
    Rooms(usize),
}

impl Workload<'_> {
    pub(crate) fn users(self) -> usize {
        match self {
            Self::Friends(graph) => graph.people(),
            Self::Rooms(users) => users,
        }
    }

    /// The names of the users whose status `user` watches.
    pub(crate) fn friends(self, user: usize) -> Vec<String> {
        let Self::Friends(graph) = self else { return Vec::new() };
        graph.friends[user].iter().copied().map(name).collect()
    }

    /// How many users receive a change of `user`. In a room, that includes the user.
    pub(crate) fn receivers(self, user: usize) -> usize {
        match self {
            Self::Friends(graph) => graph.friends[user].len(),
            Self::Rooms(users) => ROOM_MEMBERS.min(users - user / ROOM_MEMBERS * ROOM_MEMBERS),
        }
    }

    /// Users connect to the nodes in turn, so the members of a room are spread over all of them.
    pub(crate) fn room(self, user: usize) -> Option<String> {
        matches!(self, Self::Rooms(_)).then(|| format!("room-{}", user / ROOM_MEMBERS))
    }
}

/// A user's ID, and the name of its channel. It has 25 bytes.
pub(crate) fn name(user: usize) -> String {
    format!("bench-000000000000-{user:06}")
}

/// A presence with the fields that Rollcall's has.
pub(crate) fn presence(user: &str, stamp: u128) -> String {
    format!(
        r#"{{"user":"{user}","status":"away","text":"{stamp}","meta":{{}},"since":1732400000000,"last_seen":null,"devices":["unknown"],"version":1042,"stale":false}}"#
    )
}

/// A member's state in a room.
pub(crate) fn state(stamp: u128) -> String {
    format!(r#"{{"text":"{stamp}"}}"#)
}
