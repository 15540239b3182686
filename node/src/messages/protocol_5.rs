//! The contents of messages that only protocol 5 uses. The variants that carry them say "Protocol 5".

use super::room::RoomMember;
use bincode::{Decode, Encode};
use rollcall_presence::{MemberId, NodeInstance, RoomId, UserId};

/// Selects a page of listed members, in the order of their ids.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LocalMembersQuery {
    /// The room.
    pub room: RoomId,
    /// Only members after this one.
    pub after: Option<MemberId>,
    /// The most members to return.
    pub limit: u32,
}

/// A listed member whose user may be invisible.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ListedMember {
    /// The member.
    pub shown: RoomMember,
    /// Whether its user is invisible.
    pub is_invisible: bool,
}

/// The members of a room on one node, including those in their grace period.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LocalMembers {
    /// The node.
    pub instance: NodeInstance,
    /// The number of members, listed or counted, visible or not.
    pub total: u64,
    /// How many of them are invisible.
    pub invisible: u64,
    /// The requested page.
    pub page: Vec<ListedMember>,
}

/// A connection of a user.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConnectedUser {
    /// The user.
    pub user: UserId,
    /// The connection's number on its node.
    pub number: u64,
}
