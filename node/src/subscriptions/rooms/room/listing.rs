//! Lists the members that this node holds of a room, including the invisible ones.

use super::{LocalMember, LocalRoom};
use crate::messages::{
    local_members::{ListedMember, LocalMembers, LocalMembersQuery},
    room::{Membership, RoomMember, member_id},
};
use rollcall_presence::{NodeInstance, RoomId};

impl LocalRoom {
    /// The totals, and the page that `query` selects.
    pub(crate) fn local_members(&self, instance: NodeInstance, query: &LocalMembersQuery) -> LocalMembers {
        let state = self.state.lock();
        let members = || state.locals.values().filter(|local| local.session.is_some() && local.entry.is_some());
        let mut page: Vec<ListedMember> = members()
            .filter_map(|local| local.listed(&self.id, &instance))
            .filter(|listed| query.after.as_ref().is_none_or(|after| listed.shown.member > *after))
            .collect();
        let (total, invisible) = (members().count() as u64, members().filter(|local| local.is_hidden).count() as u64);
        drop(state);
        page.sort_unstable_by(|a, b| a.shown.member.cmp(&b.shown.member));
        page.truncate(query.limit as usize);
        LocalMembers { instance, total, invisible, page }
    }
}

impl LocalMember {
    /// `None` for a counted member or an observer.
    fn listed(&self, room: &RoomId, node: &NodeInstance) -> Option<ListedMember> {
        let (session, entry) = (self.session.as_ref()?, self.entry.as_ref().filter(|entry| entry.is_listed)?);
        // An invisible member's id depends on its session alone, so it is the same on every node.
        let invisible = || Membership { member: member_id(&session.id, room, 0), since: self.joined_at };
        let Membership { member, since } =
            self.membership.clone().filter(|_| !self.is_hidden).unwrap_or_else(invisible);
        let (user, device, state) = (self.user.clone(), self.device.clone(), entry.state.clone());
        let shown = RoomMember { member, user, device, state, since, node: node.clone() };
        Some(ListedMember { shown, is_invisible: self.is_hidden })
    }
}
