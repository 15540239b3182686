//! The rooms of a partition at their home. Nothing of them is stored: the node that holds a member's socket owns the membership, and
//! announces it again to each new home.
//!
//! A new home serves no requests until every node that it reaches has announced its members, so that no one seems to leave and return. The
//! members of a node that died stay for the grace period: their clients may come back to another node.

mod partition_rooms;
mod room;
#[cfg(test)]
mod tests;

use super::partition::HomePartition;
use crate::{
    limits::ROOM_REJOIN_MS,
    messages::{
        grace::UserSnapshot,
        request::{HomeError, HomeReply, Update},
        room::{RoomReply, RoomRequest, RoomUpdate},
    },
};
pub(super) use partition_rooms::PartitionRooms;
pub use partition_rooms::RoomCounts;
use partition_rooms::{Moment, RoomUpdates};
use rollcall_presence::NodeInstance;
pub(crate) use room::Orphan;

impl HomePartition {
    fn moment(&self) -> Moment {
        Moment { unix_ms: self.clock.unix_ms(), monotonic_ms: self.clock.monotonic_ms() }
    }

    /// Serves a request about rooms. A home that is cut off may be outdated, so it rejects the request.
    pub(super) async fn serve_room(&self, request: RoomRequest) -> Result<HomeReply, HomeError> {
        self.confirm_lease().await?;
        let (reply, _) = self.serve_room_for(request, &[])?;
        Ok(HomeReply::Room(Box::new(reply)))
    }

    /// Serves a request after the lease was confirmed. Also returns whether the rooms have the members of exactly the nodes in `live`.
    pub(super) fn serve_room_for(
        &self,
        request: RoomRequest,
        live: &[NodeInstance],
    ) -> Result<(RoomReply, bool), HomeError> {
        let leader_term = self.leader_term().ok_or(HomeError::NoHome)?;
        let mut rooms = self.rooms.lock();
        if !rooms.belongs_to(&leader_term) {
            return Err(HomeError::NoHome); // the home is changing
        }
        let is_gone = |instance: &NodeInstance| !self.nodes.reachable().contains(instance);
        let mut updates = RoomUpdates::new();
        let reply = rooms.serve(request, self.moment(), self.config.room_members, is_gone, &mut updates);
        self.send_room_updates(updates);
        if matches!(reply, RoomReply::NotReady) {
            self.check_room_nodes(&mut rooms); // the last announcement may have just arrived
        }
        let is_complete = !live.is_empty()
            && rooms.has_members_of(live)
            && self.nodes.live().len() == live.len()
            && live.iter().all(|node| self.nodes.is_live(node));
        Ok((reply, is_complete))
    }

    /// The listed members whose node is dead or unreachable. Only this home can apply changes of their users.
    pub(crate) fn room_orphans(&self, reachable: &[NodeInstance]) -> Vec<Orphan> {
        self.rooms.lock().orphans(reachable)
    }

    /// Hides, shows or removes an orphan according to the current state of its user.
    pub(crate) fn update_room_orphan(&self, orphan: &Orphan, user: &UserSnapshot) {
        let mut rooms = self.rooms.lock();
        let mut updates = RoomUpdates::new();
        rooms.update_orphan(orphan, user, self.moment(), self.config.room_members, &mut updates);
        self.send_room_updates(updates);
    }

    /// Sends updates while the caller holds the rooms' lock, so that each node gets them in their order. The way leads to sockets, which
    /// never call a home while they hold a lock.
    fn send_room_updates(&self, updates: Vec<(Vec<NodeInstance>, RoomUpdate)>) {
        for (nodes, update) in updates {
            for node in nodes {
                self.send_update(&node, Update::Room(Box::new(update.clone())));
            }
        }
    }

    fn check_room_nodes(&self, rooms: &mut PartitionRooms) {
        let (reachable, grace_ms) = (|| self.nodes.reachable(), self.config.grace_ms + ROOM_REJOIN_MS);
        let mut updates = RoomUpdates::new();
        rooms.check_nodes(self.moment(), grace_ms, reachable, |node| self.nodes.is_live(node), &mut updates);
        self.send_room_updates(updates);
    }

    /// How many rooms there are at this home, and how many sessions are in them.
    #[must_use]
    pub fn room_counts(&self) -> RoomCounts {
        self.rooms.lock().counts()
    }

    /// Advances the time of the rooms: sends totals that waited, and drops the members of nodes that have been dead for the grace period.
    pub(super) fn tick_rooms(&self) {
        let mut rooms = self.rooms.lock();
        let now = self.moment();
        if !rooms.is_due(now) {
            return;
        }
        self.check_room_nodes(&mut rooms);
        let mut updates = RoomUpdates::new();
        rooms.send_totals(now, &mut updates);
        self.send_room_updates(updates);
    }
}
