//! Keeps a session that moves to another node from being in a room twice.
//!
//! A room's home knows counted members only as one number per node, so the previous node must give the session up.

use super::Rooms;
use crate::{
    base::limits::{DRAIN_BATCH, HOME_ATTEMPT_MS, LEASE_POLL_MS, ROOM_STOPPING_MS},
    edge::local_rooms::events::{Event, ExitCause, Loss, MemberKey},
    requests::gateways::ReadLease,
    routing::majority,
    wire::{announcement::HeldSession, room::RoomRequest},
};
use futures::future::join_all;
use rollcall_presence::{GatewayId, NodeInstance, PartitionId, RoomId, UserId, gateway::Lease};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::timeout;

/// The members of disconnected streams, by the partition of their users.
pub(crate) type HeldMembers = BTreeMap<PartitionId, Vec<MemberKey>>;

impl Rooms {
    /// Records that the node `holder` has a session now, and discards the member of an older connection of it.
    pub(crate) fn release_moved_session(self: &Arc<Self>, id: RoomId, session: HeldSession, holder: NodeInstance) {
        self.on(self.registry.rooms().partition_of(&id), Event::SessionMoved(id, session, holder));
    }

    /// Makes the homes stop counting the counted members of this node. Call it before a stopping node sends its clients to other nodes:
    /// it will be gone when they join there.
    pub(crate) async fn withdraw_counted_members(&self) {
        let rooms = self.registry.rooms();
        self.is_stopping.store(true, Ordering::Release);
        let partitions = self.homes.partitions().iter().map(|home| home.id()).filter(|id| rooms.lock(*id).has_rooms());
        let requests = partitions
            .map(|id| self.homes.request_partition(id, RoomRequest::Stopping(self.registry.instance().clone())));
        // A home that does not respond stops counting them when this node is declared dead.
        let _ = timeout(Duration::from_millis(ROOM_STOPPING_MS), join_all(requests)).await;
    }

    /// Keeps the members of a stream whose gateway was disconnected, and adds them to `held`.
    pub(crate) fn hold_members(&self, user: &UserId, number: u64, held: &mut HeldMembers) {
        self.registry.rooms().lose_connection(number, Loss::Gateway);
        for id in self.registry.rooms().rooms_of(number, |_| true) {
            held.entry(self.homes.partition_of(user)).or_default().push(MemberKey(id, number));
        }
    }

    /// Discards what is left of such members once their gateway has ended, or has named its members on a connection after `epoch`.
    pub(crate) async fn release_members(self: Arc<Self>, gateway: GatewayId, epoch: u32, mut waiting: HeldMembers) {
        let is_over =
            |lease: &Option<Lease>| lease.as_ref().is_none_or(|it| it.epoch > epoch && it.unsynced_since.is_none());
        let (homes, patience) = (&*self.homes, Duration::from_millis(HOME_ATTEMPT_MS));
        while !waiting.is_empty() {
            if let Some(newest) = majority::lease(homes, gateway).await.ok().filter(is_over) {
                // A stream cannot join while its user's partition is unavailable, so that one must have recorded `synced` too.
                let is_final = newest.is_none();
                let mut reads = Vec::new();
                for partition in waiting.keys().copied() {
                    reads.push(async move {
                        let reading = homes.request_partition(partition, ReadLease { gateway });
                        (is_final || matches!(timeout(patience, reading).await, Ok(Ok(lease)) if is_over(&lease)))
                            .then_some(partition)
                    });
                }
                let released = join_all(reads).await.into_iter().flatten();
                let members = Vec::from_iter(released.filter_map(|partition| waiting.remove(&partition)).flatten());
                for batch in members.chunks(DRAIN_BATCH) {
                    join_all(batch.iter().map(|key| self.exit(key.clone(), ExitCause::Superseded))).await;
                }
            }
            tokio::time::sleep(Duration::from_millis(LEASE_POLL_MS)).await;
        }
    }
}
