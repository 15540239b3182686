//! Applies the pages on which a node announces its members.

use super::{Moment, PartitionRooms, RoomUpdates};
use crate::{
    home::rooms::origin::ReportOrigin,
    wire::room::{InvisibleSession, RoomAnnouncement, RoomReply},
};
use rollcall_presence::{NodeInstance, RoomId, SessionId};

impl PartitionRooms {
    /// `is_unconfirmed` says whether the node may have missed the removal of a session.
    pub(super) fn announced(
        &mut self,
        announcement: RoomAnnouncement,
        invisible: Vec<(RoomId, InvisibleSession)>,
        order: u64,
        is_unconfirmed: impl Fn(&SessionId) -> bool,
        now: Moment,
        updates: &mut RoomUpdates,
    ) -> RoomReply {
        let unconfirmed = announcement.sessions(&invisible).filter(|(_, held)| is_unconfirmed(&held.id));
        let unconfirmed = Vec::from_iter(unconfirmed.map(|(id, held)| (id.clone(), held.clone())));
        let RoomAnnouncement { instance, leader_term, is_first, is_last, rooms } = announcement;
        if leader_term != self.leader_term || self.nodes.get(&instance).is_some_and(|node| order < node.order) {
            return RoomReply::Outdated;
        }
        let node = self.nodes.entry(instance.clone()).or_default();
        node.announcement += u64::from(is_first);
        (node.announced_order, node.order, node.lost_at) = (order, order, None);
        let (announcement, is_stopping) = (node.announcement, node.is_stopping);
        for mut announced in rooms {
            if is_stopping {
                announced.counted = 0;
            }
            let id = announced.room.clone();
            let from = ReportOrigin { instance: &instance, order: announced.order, announcement };
            for other in &announced.others {
                self.nodes.entry(other.node.clone()).or_default();
            }
            // Another node's members are taken from this list only while that node has not announced them itself. Once the home stops
            // waiting, these lists are outdated.
            let awaited: Vec<NodeInstance> = if self.all_announced {
                Vec::new()
            } else {
                self.nodes.iter().filter(|(_, node)| !node.has_announced).map(|(node, _)| node.clone()).collect()
            };
            announced.others.retain(|it| {
                it.node != instance && awaited.contains(&it.node) && self.relayed.insert(it.member.clone())
            });
            self.room(&id).announced(from, announced);
            self.publish_changes(&id, now, updates);
        }
        for (id, joining) in invisible {
            self.room(&id).join_invisibly(ReportOrigin { instance: &instance, order, announcement }, joining);
            self.publish_changes(&id, now, updates);
        }
        for (id, session) in unconfirmed {
            self.rooms.entry(id).and_modify(|room| room.set_unconfirmed(session));
        }
        if is_last {
            self.gateways.await_resuming();
            for room in self.rooms.values_mut() {
                self.has_abandoned |= room.keep_moved(&instance, announcement, &self.gateways, now.monotonic_ms);
                room.drop_unannounced(&instance, announcement);
            }
            let node = self.nodes.entry(instance).or_default();
            (node.has_announced, node.is_complete) = (true, true);
            self.publish_all(now, updates);
        }
        RoomReply::Done
    }
}
