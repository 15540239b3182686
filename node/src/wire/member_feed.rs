//! The member feed, through which a node follows group members at a partition's home.
//!
//! The node polls, with one request in flight per partition. The home never sends a difference, only a member's whole state as it is at one
//! revision. A lost response therefore loses nothing, and no presence ever arrives without the lists that say who may see it.

use super::leader_term::LeaderTerm;
use rollcall_presence::{GroupId, NodeInstance, PublicPresence, UserId, message_codec};

/// A user's presence, groups and blocks at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberState {
    /// The presence, which names its user.
    pub presence: PublicPresence,
    /// The groups, sorted.
    pub groups: Vec<GroupId>,
    /// The [fingerprints](rollcall_presence::ring::fingerprint) of the blocked users, sorted. Empty for a user without groups.
    pub blocks: Vec<u64>,
}
message_codec!(MemberState { presence, groups, blocks });

/// How far a node has read its subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedCursor {
    /// The leader term that holds the subscription.
    pub leader_term: LeaderTerm,
    /// The number of the subscription in that term.
    pub subscription: u64,
    /// How many changes the node has received.
    pub position: u64,
}
message_codec!(FeedCursor { leader_term, subscription, position });

/// A change of a subscription, and the read that goes with it. Repeating one has no further effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedJob {
    /// Subscribe to a user, and read the user's state.
    Track(UserId),
    /// Unsubscribe from a user.
    Untrack(UserId),
    /// Subscribe to a group, and read a page of its members who are not offline.
    List {
        group: GroupId,
        /// Only members after this one.
        after: Option<UserId>,
    },
    /// Unsubscribe from a group.
    Unsubscribe(GroupId),
}
message_codec!(enum FeedJob {
    0 => Track(user),
    1 => Untrack(user),
    2 => List { group, after },
    3 => Unsubscribe(group),
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedRequest {
    /// The node that polls.
    pub instance: NodeInstance,
    /// Rises with each poll, so that one that arrives late cannot undo a newer one.
    pub sequence: u64,
    /// `None` begins a new, empty subscription.
    pub cursor: Option<FeedCursor>,
    /// The jobs, in order.
    pub jobs: Vec<FeedJob>,
    /// How long the home may wait for a change if there are no jobs, ms.
    pub wait_ms: u64,
}
message_codec!(FeedRequest { instance, sequence, cursor, jobs, wait_ms });

/// A user who has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberChange {
    pub state: MemberState,
    /// Groups that the user has left. The user may have joined them again since.
    pub left: Vec<GroupId>,
}
message_codec!(MemberChange { state, left });

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobResult {
    /// Of `Untrack` and `Unsubscribe`.
    Done,
    /// Of `Track`.
    User(Box<MemberState>),
    /// Of `List`.
    Page {
        /// The members who are not offline, in byte order.
        online: Vec<MemberState>,
        /// The last member that was looked at; `None` if there are no others. No result follows an unfinished list.
        last: Option<UserId>,
    },
}
message_codec!(enum JobResult {
    0 => Done,
    1 => User(state),
    2 => Page { online, last },
});

/// The response to a poll. Its parts were read in the order of its fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedReply {
    /// The cursor for the next poll.
    pub cursor: FeedCursor,
    /// The changes after the request's cursor.
    pub changes: Vec<MemberChange>,
    /// Whether they include every change that was acknowledged before the request was sent.
    pub is_current: bool,
    /// The results of the first jobs. The node sends the other jobs again.
    pub results: Vec<JobResult>,
}
message_codec!(FeedReply { cursor, changes, is_current, results });
