//! Maintains the rooms of this node: changes that were missed, members of lost connections, and empty rooms.

use super::members::Rooms;
use crate::{
    base::limits::ROOM_REJOIN_MS,
    time::grace_clock::Holder,
    wire::room::{KnownRoom, RoomReply, RoomRequest},
};
use rollcall_cluster::spawn_boxed;
use rollcall_presence::PartitionId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

impl Rooms {
    /// Maintains the rooms of this node. Call it every [`ROOMS_CHECK_MS`](crate::base::limits::ROOMS_CHECK_MS).
    pub(crate) fn maintain_rooms(self: &Arc<Self>) {
        self.check_missed_removals();
        let mut behind: BTreeSet<PartitionId> = BTreeSet::new();
        let mut empty: BTreeSet<PartitionId> = BTreeSet::new();
        let mut withheld: BTreeMap<PartitionId, BTreeSet<_>> = BTreeMap::new();
        // A member leaves when its session ends. This removes those whose sessions were resumed, but did not join again.
        let (now, stays_ms) = (self.clock.monotonic_ms(), self.grace_ms + ROOM_REJOIN_MS);
        for (room, work) in
            self.registry.rooms().check(|since| self.grace.elapsed(since, Holder::Current, now) >= stays_ms)
        {
            if work.is_behind {
                behind.insert(room.partition);
            }
            if work.is_empty {
                empty.insert(room.partition);
            }
            for user in work.withheld {
                withheld.entry(room.partition).or_default().insert(user);
            }
            if work.has_unsent_count {
                let (this, id) = (self.clone(), room.id.clone());
                // Connection 0 does not exist: only the count is reported. If that fails, the next check repeats it.
                spawn_boxed(async move { drop(this.report_with_retry(&id, 0, None).await) });
            }
            for number in work.expired {
                let (this, room) = (self.clone(), room.clone());
                spawn_boxed(async move { this.remove_member(&room, number).await });
            }
        }
        for partition in behind {
            if self.registry.rooms().begin_catch_up(partition) {
                let this = self.clone();
                spawn_boxed(async move {
                    this.catch_up_rooms(partition).await;
                    this.registry.rooms().end_catch_up(partition);
                });
            }
        }
        for (partition, users) in withheld {
            let sync = self.sync.clone();
            spawn_boxed(async move { sync.review_withheld(partition, users).await });
        }
        for partition in empty {
            let this = self.clone();
            spawn_boxed(async move { this.forget_empty_rooms(partition).await });
        }
        for id in self.registry.rooms().take_unknown() {
            let (instance, partition) = (self.registry.instance().clone(), self.registry.rooms().partition_of(&id));
            let (this, request) = (self.clone(), RoomRequest::Forget { instance, rooms: vec![id] });
            spawn_boxed(async move { drop(this.homes.request_room(partition, request).await) });
        }
    }

    /// Fetches the missed updates of a partition's rooms from their home.
    async fn catch_up_rooms(&self, partition: PartitionId) {
        let rooms = self.registry.rooms();
        let mut behind = rooms.behind(partition);
        while !behind.is_empty() {
            let known: Vec<KnownRoom> = behind.iter().map(|room| room.begin_catch_up()).collect();
            let request = RoomRequest::CatchUp { instance: self.registry.instance().clone(), rooms: known };
            let Ok(RoomReply::Missed(delta)) = self.homes.request_room(partition, request).await else {
                behind.iter().for_each(|room| room.set_behind()); // the next check retries
                return;
            };
            let received = delta.len().max(1).min(behind.len());
            let rest = behind.split_off(received);
            behind.iter().zip(delta).for_each(|(room, delta)| room.catch_up(delta));
            behind = rest;
        }
    }

    /// Drops the rooms of a partition that no one here is in, and notifies the home.
    async fn forget_empty_rooms(&self, partition: PartitionId) {
        let rooms = self.registry.rooms();
        let _announcing = rooms.announcing(partition).await;
        let empty = rooms.take_empty(partition);
        if !empty.is_empty() {
            let request = RoomRequest::Forget { instance: self.registry.instance().clone(), rooms: empty };
            // If this request is lost, the home keeps sending updates. The next one makes this node repeat the request.
            let _ = self.homes.request_room(partition, request).await;
        }
    }
}
