//! Announces this node's rooms to a new home.

use crate::{
    base::{
        injected_bugs::{self, InjectedBug},
        limits::INVISIBLE_MEMBERS_PER_PAGE,
    },
    edge::sync::driver::{HomeLost, HomeSync},
    wire::{
        leader_term::LeaderTerm,
        peer::{PeerReply, PeerRequest},
        request::{HomeReply, HomeRequest},
        room::{RoomAnnouncement, RoomReply, RoomRequest},
    },
};
use rollcall_presence::PartitionId;

impl HomeSync {
    /// Reports to the home of a partition which members of its rooms are on this node, even if there are none: the home waits for that.
    pub(crate) async fn announce_rooms(
        &self,
        partition: PartitionId,
        leader_term: &LeaderTerm,
    ) -> Result<(), HomeLost> {
        let (rooms, instance) = (self.registry.rooms(), self.registry.instance());
        let _announcing = rooms.announcing(partition).await;
        if rooms.is_stopping() {
            self.send_to_rooms(partition, RoomRequest::Stopping(instance.clone())).await?;
        }
        self.check_declared_dead();
        let visible = rooms.announcement(partition, instance, leader_term);
        let mut pages: Vec<_> = visible.into_iter().map(|rooms| (rooms, Vec::new())).collect();
        let invisible = rooms.invisible_members(partition, instance);
        pages.extend(invisible.chunks(INVISIBLE_MEMBERS_PER_PAGE).map(|members| (Vec::new(), members.to_vec())));
        let (last, order) = (pages.len() - 1, rooms.next_order());
        for (number, (rooms, invisible)) in pages.into_iter().enumerate() {
            let page = RoomAnnouncement {
                instance: instance.clone(),
                leader_term: leader_term.clone(),
                is_first: number == 0,
                is_last: number == last,
                rooms: if injected_bugs::is_active(InjectedBug::RoomsNotAnnounced) { Vec::new() } else { rooms },
            };
            self.send_to_rooms(partition, RoomRequest::Announce { page, invisible, order }).await?;
        }
        Ok(())
    }

    async fn send_to_rooms(&self, partition: PartitionId, request: RoomRequest) -> Result<(), HomeLost> {
        let request = HomeRequest::Room(Box::new(request));
        match self.request_once(partition, PeerRequest::Home { partition, request }).await? {
            PeerReply::Home(Ok(HomeReply::Room(reply))) if *reply == RoomReply::Done => Ok(()),
            _ => Err(HomeLost),
        }
    }
}
