//! Reads a room with its invisible members.
//!
//! Every live node lists the members that it holds, visible or not, so a user who turns invisible during the read appears exactly once.
//! The room's home adds the visible members of nodes that did not respond, and the read is then stale.

use super::queries::member_page;
use crate::{
    limits::HOME_WAIT_MS,
    messages::{
        call,
        local_members::{ListedMember, LocalMembers, LocalMembersQuery},
        peer::{PeerReply, PeerRequest},
    },
    node::Node,
};
use futures::future::{join, join_all};
use rollcall_api::{rooms::MemberPage, service::ServiceError};
use rollcall_presence::{MemberId, RoomId};
use std::{collections::BTreeMap, time::Duration};

impl Node {
    /// A page of a room's listed members, including the invisible ones.
    pub(in crate::service) async fn room_members_with_invisible(
        &self,
        id: &RoomId,
        after: Option<MemberId>,
        limit: usize,
    ) -> Result<MemberPage, ServiceError> {
        let query = LocalMembersQuery { room: id.clone(), after, limit: u32::try_from(limit + 1).unwrap_or(u32::MAX) };
        let live = self.nodes_for_fresh_read();
        let request = call::room_members(id.clone(), query.after.clone(), query.limit);
        let from_home = self.read_rooms(self.registry.rooms().partition_of(id), request, live.as_deref());
        let (from_home, nodes) = join(from_home, self.members_of_live_nodes(&query)).await;
        let ((visible_total, mut orphans), stale) = from_home?;

        let has_responded = |instance: &_| nodes.iter().any(|node| node.instance == *instance);
        let stale = stale || !live.iter().flatten().all(has_responded);
        orphans.retain(|member| stale && !has_responded(&member.node));
        let total = if stale {
            visible_total + nodes.iter().map(|node| node.invisible).sum::<u64>()
        } else {
            nodes.iter().map(|node| node.total).sum()
        };
        let orphans = orphans.into_iter().map(|shown| ListedMember { shown, is_invisible: false });
        let all = orphans.chain(nodes.into_iter().flat_map(|node| node.page));
        // A session that is moving between nodes has the same id on both.
        let by_id: BTreeMap<MemberId, ListedMember> = all.map(|listed| (listed.shown.member.clone(), listed)).collect();
        let members = by_id.into_values().map(|listed| (listed.shown, Some(listed.is_invisible))).collect();
        Ok(member_page(members, limit, total, stale))
    }

    /// The responses of all live nodes that respond, starting with this one.
    async fn members_of_live_nodes(&self, query: &LocalMembersQuery) -> Vec<LocalMembers> {
        let (peers, request) = (self.homes.peers(), &PeerRequest::LocalMembers(query.clone()));
        let requests = peers.live().into_iter().skip(1).map(|other| async move {
            match peers.request(&other.node, request, Duration::from_millis(HOME_WAIT_MS)).await {
                Ok(PeerReply::LocalMembers(members)) => Some(members),
                _ => None,
            }
        });
        let others = join_all(requests).await;
        std::iter::once(self.local_members(query)).chain(others.into_iter().flatten()).collect()
    }

    /// The members of a room that this node holds.
    pub(crate) fn local_members(&self, query: &LocalMembersQuery) -> LocalMembers {
        let instance = self.registry.instance().clone();
        match self.registry.rooms().get(&query.room) {
            Some(room) => room.local_members(instance, query),
            None => LocalMembers { instance, total: 0, invisible: 0, page: Vec::new() },
        }
    }
}
