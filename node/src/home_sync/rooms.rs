//! Announces this node's rooms to a new home.

use super::driver::{HomeLost, HomeSync};
use crate::{
    injected_bugs::{self, InjectedBug},
    limits::INVISIBLE_MEMBERS_PER_PAGE,
    messages::{
        leader_term::LeaderTerm,
        peer::{PeerReply, PeerRequest},
        request::{HomeReply, HomeRequest},
        room::{InvisibleAnnouncement, RoomAnnouncement, RoomReply, RoomRequest},
    },
};
use rollcall_presence::PartitionId;

impl HomeSync {
    /// Reports to the home of a partition which members of its rooms are on this node, even if there are none: the home waits for that.
    pub(super) async fn announce_rooms(
        &self,
        partition: PartitionId,
        leader_term: &LeaderTerm,
    ) -> Result<(), HomeLost> {
        let (rooms, instance) = (self.registry.rooms(), self.registry.instance());
        let _announcing = rooms.announcing(partition).await;
        if rooms.is_stopping() {
            self.send_to_rooms(partition, RoomRequest::Stopping(instance.clone())).await?;
        }
        let mut pages = rooms.announcement(partition, instance, leader_term);
        let invisible = rooms.invisible_members(partition);
        // They go between the first page and the last.
        pages.extend((!invisible.is_empty()).then(Vec::new));
        let (last, order) = (pages.len() - 1, rooms.next_order());
        for (number, rooms) in pages.into_iter().enumerate() {
            for members in invisible.chunks(INVISIBLE_MEMBERS_PER_PAGE).filter(|_| number == last) {
                let (instance, leader_term) = (instance.clone(), leader_term.clone());
                let page = InvisibleAnnouncement { instance, leader_term, order, members: members.to_vec() };
                self.send_to_rooms(partition, RoomRequest::AnnounceInvisible(page)).await?;
            }
            let page = RoomAnnouncement {
                instance: instance.clone(),
                leader_term: leader_term.clone(),
                is_first: number == 0,
                is_last: number == last,
                rooms: if injected_bugs::is_active(InjectedBug::RoomsNotAnnounced) { Vec::new() } else { rooms },
            };
            self.send_to_rooms(partition, RoomRequest::Announce(page)).await?;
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
