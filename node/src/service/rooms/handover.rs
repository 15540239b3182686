//! Keeps a session that moves to another node from being in a room twice.
//!
//! A room's home knows counted members only as one number per node, so the previous node must give the session up.

use crate::{
    limits::ROOM_STOPPING_MS,
    messages::{announcement::HeldSession, peer::PeerMessage, room::RoomRequest},
    node::Node,
    subscriptions::rooms::room::{Departure, LocalRoom},
};
use futures::future::join_all;
use rollcall_presence::{NodeInstance, RoomId};
use std::{sync::Arc, time::Duration};

impl Node {
    /// Notifies the other nodes if a resumed session has joined or left a room. If the message is lost, the old member expires with its
    /// grace period.
    pub(super) fn announce_moved_session(&self, room: &RoomId, session: Option<&HeldSession>) {
        let peers = self.homes.peers();
        let Some(session) = session.filter(|session| session.is_resumed()) else { return };
        let message = PeerMessage::SessionMoved { room: room.clone(), session: session.clone() };
        for other in peers.live().into_iter().skip(1) {
            peers.send(&other.node, &message);
        }
    }

    /// Records that the node `holder` has a session now, and discards the member of an older connection of it.
    pub(crate) fn release_moved_session(self: &Arc<Self>, id: &RoomId, session: &HeldSession, holder: &NodeInstance) {
        let Some(room) = self.registry.rooms().get(id) else { return };
        room.relocate(&session.id, holder);
        let Some(number) = room.predecessor(session) else { return };
        let node = self.clone();
        tokio::spawn(async move { node.discard_member(&room, number).await });
    }

    /// Removes a member whose session has ended or moved, and reports that to the room's home at once.
    pub(super) async fn discard_member(self: &Arc<Self>, room: &Arc<LocalRoom>, number: u64) {
        let _changing = room.lock_member(number).await;
        self.registry.rooms().leave(number, &room.id);
        match room.remove(number) {
            Departure::Listed(session) => self.report_left(room, session).await,
            Departure::Counted => self.report_count(&room.id).await,
            Departure::Watcher | Departure::Absent => {}
        }
    }

    /// Makes the homes stop counting the counted members of this node. Call it before a stopping node sends its clients to other nodes:
    /// it will be gone when they join there.
    pub(crate) async fn withdraw_counted_members(&self) {
        let rooms = self.registry.rooms();
        rooms.set_stopping();
        let partitions = self.homes.partitions().iter().map(|home| home.id()).filter(|id| rooms.has_any_of(*id));
        let requests =
            partitions.map(|id| self.homes.request_room(id, RoomRequest::Stopping(self.registry.instance().clone())));
        // A home that does not respond stops counting them when this node is declared dead.
        let _ = tokio::time::timeout(Duration::from_millis(ROOM_STOPPING_MS), join_all(requests)).await;
    }
}
