//! Holds the state machine of each partition, and executes those of its effects that stay on this node.

use super::{
    events::{Call, Effect, Event, Loss, MemberKey, Place},
    partition::PartitionMembers,
    tracked_users::{TrackedUsers, Tracking},
};
use crate::{
    edge::outboxes::outbox::{PendingList, RoomDeliveries},
    time::clock::Clock,
    wire::room::RoomUpdate,
};
use parking_lot::{Mutex, MutexGuard};
use rollcall_api::service::Delivery;
use rollcall_presence::{NodeInstance, PartitionId, RoomId, partition_of_room};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// A room in the queue of an outbox.
#[derive(Debug)]
struct MarkedRoom(Arc<Mutex<PartitionMembers>>, RoomId);

impl RoomDeliveries for MarkedRoom {
    fn id(&self) -> &RoomId {
        &self.1
    }

    fn delivery(&self, number: u64) -> Option<Delivery> {
        self.0.lock().take_delivery(&self.1, number)
    }
}

/// A connection's place in each of its rooms.
type Places = BTreeMap<RoomId, (Place, Option<Tracking>)>;

/// All rooms with clients on this node.
pub(crate) struct LocalRooms {
    clock: Arc<dyn Clock>,
    partitions: Vec<Arc<Mutex<PartitionMembers>>>,
    by_connection: Mutex<HashMap<u64, Places>>,
    pub(crate) tracked: Arc<TrackedUsers>,
}

impl std::fmt::Debug for LocalRooms {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.partitions.fmt(out)
    }
}

impl LocalRooms {
    pub(crate) fn new(instance: &NodeInstance, partitions: u16, clock: Arc<dyn Clock>) -> Self {
        let tracked = TrackedUsers::new(partitions);
        let partitions = (0..partitions).map(|_| Arc::new(PartitionMembers::new(instance.clone()).into())).collect();
        Self { clock, partitions, by_connection: Mutex::default(), tracked }
    }

    /// The partition whose leader is the home of a room.
    pub(crate) fn partition_of(&self, id: &RoomId) -> PartitionId {
        partition_of_room(id, self.partitions.len() as u16)
    }

    pub(crate) fn lock(&self, partition: PartitionId) -> MutexGuard<'_, PartitionMembers> {
        self.partitions[usize::from(partition.0)].lock()
    }

    /// Handles an event, and returns the calls that it has caused.
    #[must_use]
    pub(crate) fn on(&self, partition: PartitionId, event: Event<'_>) -> Vec<Call> {
        let (mut calls, mut marks) = (Vec::new(), Vec::new());
        let mut members = self.lock(partition);
        // Under the lock, so that effects are executed in the order in which they were decided.
        for effect in members.on(event, self.clock.monotonic_ms()) {
            match effect {
                Effect::Call(call) => calls.push(call),
                Effect::Respond(responder, outcome) => drop(responder.send(outcome)),
                Effect::Mark(room, outboxes) => marks.push((room, outboxes)),
                Effect::NotifyRemoved(room, outbox) => outbox.notify_removed(room),
                Effect::CancelRemoved(room, outbox) => outbox.forget_removed(&room),
                Effect::Index(key, place) => self.index(key, place),
            }
        }
        drop(members); // the socket writers need it next
        for (room, outboxes) in marks {
            let room = Arc::new(MarkedRoom(self.partitions[usize::from(partition.0)].clone(), room));
            outboxes.iter().for_each(|outbox| outbox.mark_list(PendingList::Room(room.clone())));
        }
        calls
    }

    /// Handles an event that causes no call, so that the layers below the driver can pass it on.
    fn note(&self, partition: PartitionId, event: Event<'_>) {
        let calls = self.on(partition, event);
        debug_assert!(calls.is_empty(), "{calls:?}");
    }

    pub(crate) fn update(&self, update: RoomUpdate) {
        self.note(self.partition_of(&update.room), Event::Update(update));
    }

    pub(crate) fn declare_dead(&self) {
        (0..self.partitions.len()).for_each(|at| self.note(PartitionId(at as u16), Event::DeclaredDead));
    }

    pub(crate) fn lose_connection(&self, number: u64, loss: Loss) {
        for id in self.rooms_of(number, |_| true) {
            self.note(self.partition_of(&id), Event::ConnectionLost(MemberKey(id, number), loss));
        }
    }

    /// The rooms in which a connection has a place that matches.
    pub(crate) fn rooms_of(&self, number: u64, matches: impl Fn(&Place) -> bool) -> Vec<RoomId> {
        let all = self.by_connection.lock();
        all.get(&number).into_iter().flatten().filter(|(_, (it, _))| matches(it)).map(|(id, _)| id.clone()).collect()
    }

    fn index(&self, key: MemberKey, place: Place) {
        let mut all = self.by_connection.lock();
        let (number, places) = (key.1, all.entry(key.1).or_default());
        match place {
            Place::Joining(user) => {
                let tracking = || (Place::Joining(None), user.map(|user| self.tracked.add(user, key.clone())));
                places.entry(key.0.clone()).or_insert_with(tracking);
            }
            Place::Gone => drop(places.remove(&key.0)),
            place => drop(places.entry(key.0).and_modify(|entry| entry.0 = place)),
        }
        if places.is_empty() {
            all.remove(&number);
        }
    }
}
