//! Keeps a session that moves to another node from being in a room twice.
//!
//! A room's home knows counted members only as one number per node, so the previous node must give the session up.

use super::members::Rooms;
use crate::{
    base::limits::{DRAIN_BATCH, HOME_ATTEMPT_MS, LEASE_POLL_MS, ROOM_STOPPING_MS},
    edge::local_rooms::room::{Departure, LocalRoom, Loss},
    routing::majority,
    wire::{announcement::HeldSession, call, peer::PeerMessage, room::RoomRequest},
};
use futures::future::join_all;
use rollcall_cluster::spawn_boxed;
use rollcall_presence::{GatewayId, NodeInstance, PartitionId, RoomId, UserId, gateway::Lease};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::OwnedMutexGuard, time::timeout};

impl Rooms {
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
        let this = self.clone();
        spawn_boxed(async move { this.discard_member(&room, number).await });
    }

    /// Removes a member whose session has ended or moved, and reports that to the room's home at once.
    pub(super) async fn discard_member(self: &Arc<Self>, room: &Arc<LocalRoom>, number: u64) {
        match room.lock_member(number).await {
            Some(changing) => self.discard_locked_member(room, number, changing).await,
            None => self.registry.rooms().leave(number, &room.id),
        }
    }

    /// The same under the member's lock.
    pub(super) async fn discard_locked_member(
        self: &Arc<Self>,
        room: &Arc<LocalRoom>,
        number: u64,
        _changing: OwnedMutexGuard<()>,
    ) {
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
        let _ = timeout(Duration::from_millis(ROOM_STOPPING_MS), join_all(requests)).await;
    }

    /// Keeps the members of a stream whose gateway was disconnected, and returns their rooms.
    pub(crate) fn hold_members(&self, user: &UserId, number: u64) -> Vec<Arc<LocalRoom>> {
        let rooms = self.registry.rooms().take_connection(number);
        rooms.iter().for_each(|room| room.mark_lost(number, Loss::Gateway));
        self.registry.tracked.mark_changed(user);
        rooms
    }

    /// Discards what is left of such members once their gateway has ended, or has named its members on a connection after `epoch`.
    pub(crate) async fn release_members(
        self: Arc<Self>,
        gateway: GatewayId,
        epoch: u32,
        members: Vec<(Arc<LocalRoom>, u64)>,
    ) {
        let is_over =
            |lease: &Option<Lease>| lease.as_ref().is_none_or(|it| it.epoch > epoch && it.unsynced_since.is_none());
        let mut waiting: BTreeMap<PartitionId, Vec<_>> = BTreeMap::new();
        for (room, number) in members {
            if let Some(local) = room.local(number) {
                waiting.entry(self.homes.partition_of(&local.user)).or_default().push((room, number));
            }
        }
        let (homes, patience) = (&*self.homes, Duration::from_millis(HOME_ATTEMPT_MS));
        while !waiting.is_empty() {
            if let Some(newest) = majority::lease(homes, gateway).await.ok().filter(is_over) {
                // A stream cannot join while its user's partition is unavailable, so that one must have recorded `synced` too.
                let is_final = newest.is_none();
                let mut reads = Vec::new();
                for partition in waiting.keys().copied() {
                    reads.push(async move {
                        let reading = homes.request_partition(partition, call::lease(gateway));
                        (is_final || matches!(timeout(patience, reading).await, Ok(Ok(lease)) if is_over(&lease)))
                            .then_some(partition)
                    });
                }
                let released = join_all(reads).await.into_iter().flatten();
                let members = Vec::from_iter(released.filter_map(|partition| waiting.remove(&partition)).flatten());
                for batch in members.chunks(DRAIN_BATCH) {
                    join_all(batch.iter().map(|(room, number)| self.discard_member(room, *number))).await;
                }
            }
            tokio::time::sleep(Duration::from_millis(LEASE_POLL_MS)).await;
        }
    }
}
