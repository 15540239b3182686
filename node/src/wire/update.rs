//! What homes send to the nodes that hold sockets.

use super::{leader_term::LeaderTerm, room::RoomUpdate, user_view::UserUpdate};
use rollcall_presence::{PartitionId, UnixMs, UserId, message_codec};

/// What a home sends to a node that holds sockets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// A subscribed user has changed.
    User(Box<UserUpdate>),
    /// A newer connection has taken over the session.
    Replaced { number: u64 },
    /// The session was ended on purpose, or the user was deleted.
    Revoked { number: u64 },
    /// The session ended although no client ended it: its node was declared dead, or it was silent for too long.
    Lost { number: u64 },
    /// A room has changed in which someone on this node is.
    Room(Box<RoomUpdate>),
    /// The user of an observer was banned, or had tokens revoked. Only the node knows whether its token is exempt.
    Restricted { number: u64 },
    /// The `User` that follows is a sample of the delivery latency.
    Sample {
        user: UserId,
        version: u64,
        /// When the home took up the change, by the home's clock.
        at: UnixMs,
    },
    /// A new session took the place of this idle one.
    Displaced { number: u64 },
}
message_codec!(enum Update {
    0 => User(update),
    1 => Replaced { number },
    2 => Revoked { number },
    3 => Lost { number },
    4 => Room(update),
    5 => Restricted { number },
    6 => Sample { user, version, at },
    7 => Displaced { number },
});

/// All updates that one log entry, or one user's actor, has for one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateBatch {
    pub partition: PartitionId,
    /// The leader term of the home.
    pub leader_term: LeaderTerm,
    /// The number of this batch among those from this home to this node, so that a missing one is noticed.
    pub number: u64,
    pub updates: Vec<Update>,
}
message_codec!(UpdateBatch { partition, leader_term, number, updates });
