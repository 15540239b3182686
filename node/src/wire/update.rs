//! What homes send to the nodes that hold sockets.

use super::{leader_term::LeaderTerm, permission::Permission, room::RoomUpdate, user_state::UserState};
use rollcall_presence::{PartitionId, PublicPresence, UnixMs, UserId, message_codec};

/// A user, and whether the viewer blocks it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedUser {
    pub user: UserId,
    /// Whether the viewer blocks it.
    pub blocked: bool,
}
message_codec!(CheckedUser { user, blocked });

/// What a home sends to a node that holds sockets. Each message about presences, decisions or contacts has the partition's revision, and
/// is dropped if it is not newer than what the node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// A watched user's presence changed.
    Presence {
        /// The new presence, which names its user.
        presence: PublicPresence,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject's half of the decision changed for some viewers.
    SubjectDecision {
        subject: UserId,
        /// The viewers, and whether the subject allows each now.
        viewers: Vec<Permission>,
        /// Whether the subject is in a group, which may still permit the view.
        is_in_group: bool,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject was deleted. Its half of the decision is now `allowed` for all viewers.
    SubjectDeleted {
        subject: UserId,
        /// Whether users who are on none of the subject's lists may see it.
        allowed: bool,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The viewer's half of the decision changed for some subjects.
    ViewerDecision {
        number: u64,
        /// The subjects, and whether the viewer allows each now.
        subjects: Vec<Permission>,
        /// The revision of the viewer's partition.
        revision: u64,
    },
    /// The user's contacts changed: the connection must watch the added ones and stop watching the removed ones.
    Follow {
        number: u64,
        /// Added contacts, and which of them the user blocks.
        added: Vec<CheckedUser>,
        removed: Vec<UserId>,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// A newer connection has taken over the session.
    Replaced { number: u64 },
    /// The session was ended on purpose, or the user was deleted.
    Revoked { number: u64 },
    /// The session ended although no client ended it: its node was declared dead, or it was silent for too long.
    Lost { number: u64 },
    /// A room has changed in which someone on this node is.
    Room(Box<RoomUpdate>),
    /// A tracked user has changed.
    User(Box<UserState>),
    /// The user of an observer was banned, or had tokens revoked. Only the node knows whether its token is exempt.
    Restricted { number: u64 },
    /// The `Presence` that follows is a sample of the delivery latency.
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
    0 => Presence { presence, revision },
    1 => SubjectDecision { subject, viewers, is_in_group, revision },
    2 => SubjectDeleted { subject, allowed, revision },
    3 => ViewerDecision { number, subjects, revision },
    4 => Follow { number, added, removed, revision },
    5 => Replaced { number },
    6 => Revoked { number },
    7 => Lost { number },
    8 => Room(update),
    9 => User(state),
    10 => Restricted { number },
    11 => Sample { user, version, at },
    12 => Displaced { number },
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
