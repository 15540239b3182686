//! How a member appears to the room's home, and to other members.

use crate::wire::{
    announcement::HeldSession,
    room::{InvisibleSession, Membership, RoomMember, member_id},
};
use rollcall_api::rooms::RoomEntry;
use rollcall_presence::{Device, NodeInstance, RoomId, UnixMs, UserId};

/// A member, as the room's home has accepted it.
#[derive(Debug, Clone)]
pub(super) struct Appearance {
    pub(super) session: HeldSession,
    pub(super) entry: RoomEntry,
    pub(super) device: Device,
    /// An invisible user is in no list and no total.
    pub(super) is_invisible: bool,
    /// The `since` of an invisible member.
    pub(super) joined_at: UnixMs,
    /// Only a visible, listed member has one.
    pub(super) membership: Option<Membership>,
}

impl Appearance {
    /// Whether the home knows it only as part of this node's count. Otherwise it knows its session.
    pub(super) fn is_counted(&self) -> bool {
        !self.is_invisible && !self.entry.is_listed
    }

    /// Its entry in the list of a service. `None` unless it is listed.
    pub(super) fn listed(&self, user: &UserId, room: &RoomId, node: &NodeInstance) -> Option<RoomMember> {
        // An invisible member's id depends on its session alone, so it is the same on every node.
        let invisible = || Membership { member: member_id(&self.session.id, room, 0), since: self.joined_at };
        let membership = self.membership.clone().or_else(|| self.entry.is_listed.then(invisible));
        let (Membership { member, since }, state) = (membership?, self.entry.state.clone());
        Some(RoomMember { member, user: user.clone(), device: self.device.clone(), state, since, node: node.clone() })
    }

    pub(super) fn invisible(&self, user: &UserId, room: &RoomId, node: &NodeInstance) -> InvisibleSession {
        InvisibleSession { session: self.session.clone(), listed: self.listed(user, room, node) }
    }
}
