//! Announces this node's rooms to a new home.

use super::driver::{HomeLost, HomeSync};
use crate::{
    messages::{
        grace::RULES_WITH_GRACE_CHECKS,
        peer::{PeerQuestion, PeerReply},
        request::{HomeReply, HomeRequest},
        room::{RoomAnnouncement, RoomReply, RoomRequest},
        tenure::Tenure,
    },
    planted::{self, PlantedFault},
};
use rollcall_presence::{PROTOCOL_WITH_ROOMS, PartitionId};

impl HomeSync {
    /// Reports to the home of a partition which members of its rooms are on this node, even if there are none: the home waits for that.
    pub(super) async fn announce_rooms(&self, partition: PartitionId, tenure: &Tenure) -> Result<(), HomeLost> {
        if self.homes.peers().rules() < PROTOCOL_WITH_ROOMS {
            return Ok(()); // an older node could not read it, and no one can be in a room yet
        }
        let (rooms, instance) = (self.sockets.rooms(), self.sockets.instance());
        let _announcing = rooms.announcing(partition).await;
        if rooms.is_stopping() && self.homes.peers().rules() >= RULES_WITH_GRACE_CHECKS {
            self.send_to_rooms(partition, RoomRequest::Stopping(instance.clone())).await?;
        }
        let pages = rooms.announcement(partition, instance, tenure);
        let last = pages.len() - 1;
        for (number, rooms) in pages.into_iter().enumerate() {
            let page = RoomAnnouncement {
                instance: instance.clone(),
                tenure: tenure.clone(),
                is_first: number == 0,
                is_last: number == last,
                rooms: if planted::is(PlantedFault::RoomsNotAnnounced) { Vec::new() } else { rooms },
            };
            self.send_to_rooms(partition, RoomRequest::Announce(page)).await?;
        }
        Ok(())
    }

    async fn send_to_rooms(&self, partition: PartitionId, request: RoomRequest) -> Result<(), HomeLost> {
        let request = HomeRequest::Room(Box::new(request));
        match self.ask(partition, PeerQuestion::Home { partition, request }).await? {
            PeerReply::Home(Ok(HomeReply::Room(reply))) if *reply == RoomReply::Done => Ok(()),
            _ => Err(HomeLost),
        }
    }
}
