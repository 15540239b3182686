//! The rooms that clients of this node are in.
//!
//! This node owns the memberships of its connections. It reports each change to the room's home, and announces all of them to a new home.
//! A report and an announcement never overlap, so that an announcement is complete.

use super::room::{LocalRoom, RoomWork};
use crate::{
    base::limits::{ROOM_EMPTY_MS, ROOMS_PER_MESSAGE_BYTES},
    edge::rooms::node_losses::NodeLosses,
    wire::{
        leader_term::LeaderTerm,
        room::{AnnouncedRoom, InvisibleSession, RoomUpdate},
    },
};
use parking_lot::Mutex;
use rollcall_presence::{NodeInstance, PartitionId, RoomId, partition_of_room};
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// A room of a connection.
#[derive(Debug)]
struct EnteredRoom {
    room: Arc<LocalRoom>,
    is_observed: bool,
}

/// All rooms with clients on this node.
#[derive(Debug)]
pub(crate) struct LocalRooms {
    /// The rooms of each partition.
    rooms: Vec<Mutex<HashMap<RoomId, Arc<LocalRoom>>>>,
    /// The rooms of each connection, by its number.
    by_connection: Mutex<HashMap<u64, BTreeMap<RoomId, EnteredRoom>>>,
    /// Held for reading during a report, and for writing during an announcement, for each partition.
    report_locks: Vec<RwLock<()>>,
    /// Whether a catch-up request to the home of a partition is in flight.
    catching_up: Vec<AtomicBool>,
    order: AtomicU64,
    /// Rooms that a home sent updates of although no one here is in them.
    unknown: Mutex<HashSet<RoomId>>,
    /// Whether members of lost nodes may be missing from rooms.
    pub(crate) node_losses: Mutex<NodeLosses>,
    is_stopping: AtomicBool,
}

impl LocalRooms {
    /// No rooms yet, in a cluster with this number of partitions.
    #[must_use]
    pub(crate) fn new(partitions: u16) -> Self {
        Self {
            rooms: (0..partitions).map(|_| Mutex::default()).collect(),
            by_connection: Mutex::default(),
            report_locks: (0..partitions).map(|_| RwLock::default()).collect(),
            catching_up: (0..partitions).map(|_| AtomicBool::default()).collect(),
            order: AtomicU64::new(1),
            unknown: Mutex::default(),
            node_losses: Mutex::default(),
            is_stopping: AtomicBool::new(false),
        }
    }

    /// Records that this node is stopping.
    pub(crate) fn set_stopping(&self) {
        self.is_stopping.store(true, Ordering::Release);
    }

    /// Whether this node is stopping.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// All rooms.
    pub(crate) fn all(&self) -> impl Iterator<Item = Arc<LocalRoom>> {
        self.rooms.iter().flat_map(|of| of.lock().values().cloned().collect::<Vec<_>>())
    }

    /// The number of the next report.
    pub(crate) fn next_order(&self) -> u64 {
        self.order.fetch_add(1, Ordering::Relaxed)
    }

    /// Keeps announcements to the partition's home waiting while a report is on its way.
    pub(crate) async fn reporting(&self, partition: PartitionId) -> Option<RwLockReadGuard<'_, ()>> {
        Some(self.report_locks.get(usize::from(partition.0))?.read().await)
    }

    /// Waits for the reports that are on their way, and keeps others waiting.
    pub(crate) async fn announcing(&self, partition: PartitionId) -> Option<RwLockWriteGuard<'_, ()>> {
        Some(self.report_locks.get(usize::from(partition.0))?.write().await)
    }

    /// The partition whose leader is the home of a room.
    pub(crate) fn partition_of(&self, id: &RoomId) -> PartitionId {
        partition_of_room(id, u16::try_from(self.rooms.len()).unwrap_or(u16::MAX))
    }

    fn of(&self, partition: PartitionId) -> &Mutex<HashMap<RoomId, Arc<LocalRoom>>> {
        &self.rooms[usize::from(partition.0) % self.rooms.len()]
    }

    /// The room, which is created if there is none. Call it while a report is held, so that it is not dropped meanwhile.
    pub(crate) fn open(&self, id: &RoomId) -> Arc<LocalRoom> {
        let partition = self.partition_of(id);
        self.of(partition).lock().entry(id.clone()).or_insert_with(|| LocalRoom::new(id.clone(), partition)).clone()
    }

    /// The room, if anyone here is or was in it recently.
    pub(crate) fn get(&self, id: &RoomId) -> Option<Arc<LocalRoom>> {
        self.of(self.partition_of(id)).lock().get(id).cloned()
    }

    /// How many rooms a connection observes, or else is in, without the room `other`.
    pub(crate) fn count_without(&self, number: u64, other: &RoomId, is_observed: bool) -> usize {
        let counts = |(id, entered): &(&RoomId, &EnteredRoom)| entered.is_observed == is_observed && *id != other;
        self.by_connection.lock().get(&number).map_or(0, |of| of.iter().filter(counts).count())
    }

    /// Notes that a connection is in a room.
    pub(crate) fn enter(&self, number: u64, room: Arc<LocalRoom>, is_observed: bool) {
        self.by_connection.lock().entry(number).or_default().insert(room.id.clone(), EnteredRoom { room, is_observed });
    }

    /// Notes that a connection is not in a room anymore.
    pub(crate) fn leave(&self, number: u64, id: &RoomId) {
        let mut all = self.by_connection.lock();
        if let Some(of) = all.get_mut(&number) {
            of.remove(id);
            if of.is_empty() {
                all.remove(&number);
            }
        }
    }

    pub(crate) fn of_connection(&self, number: u64) -> Vec<Arc<LocalRoom>> {
        self.by_connection
            .lock()
            .get(&number)
            .into_iter()
            .flat_map(BTreeMap::values)
            .map(|it| it.room.clone())
            .collect()
    }

    /// Takes out the rooms of a connection that has ended.
    pub(crate) fn take_connection(&self, number: u64) -> Vec<Arc<LocalRoom>> {
        self.by_connection
            .lock()
            .remove(&number)
            .into_iter()
            .flat_map(BTreeMap::into_values)
            .map(|it| it.room)
            .collect()
    }

    /// Whether anyone here is in a room whose home is the partition's.
    pub(crate) fn has_any_of(&self, partition: PartitionId) -> bool {
        !self.of(partition).lock().is_empty()
    }

    pub(crate) fn of_partition(&self, partition: PartitionId) -> Vec<Arc<LocalRoom>> {
        self.of(partition).lock().values().cloned().collect()
    }

    /// Notes that the cluster has run without this node.
    pub(crate) fn set_outdated(&self) {
        self.all().for_each(|room| room.set_outdated());
    }

    /// Applies an update from a room's home.
    pub(crate) fn update(&self, update: RoomUpdate) {
        match self.get(&update.room) {
            Some(room) => room.update(update),
            None => drop(self.unknown.lock().insert(update.room)),
        }
    }

    /// The rooms of a partition whose home must be queried for missed updates.
    pub(crate) fn behind(&self, partition: PartitionId) -> Vec<Arc<LocalRoom>> {
        self.of_partition(partition).into_iter().filter(|room| room.is_behind()).collect()
    }

    /// The announcement for a new home of a partition, in pages of limited size; at least one. Missed updates are fetched afterwards.
    pub(crate) fn announcement(
        &self,
        partition: PartitionId,
        instance: &NodeInstance,
        leader_term: &LeaderTerm,
    ) -> Vec<Vec<AnnouncedRoom>> {
        let (mut pages, mut bytes) = (vec![Vec::new()], 0);
        for room in self.of_partition(partition) {
            room.set_behind();
            let announced = room.announced(instance, self.next_order(), leader_term);
            let size = announced.size();
            if bytes + size > ROOMS_PER_MESSAGE_BYTES && bytes > 0 {
                pages.push(Vec::new());
                bytes = 0;
            }
            bytes += size;
            if let Some(page) = pages.last_mut() {
                page.push(announced);
            }
        }
        pages
    }

    /// The invisible members in the rooms of a partition, each with its room.
    pub(crate) fn invisible_members(
        &self,
        partition: PartitionId,
        instance: &NodeInstance,
    ) -> Vec<(RoomId, InvisibleSession)> {
        let mut members = Vec::new();
        for room in self.of_partition(partition) {
            members.extend(room.map_members(|local| {
                Some((room.id.clone(), local.invisible_session(&room.id, instance).filter(|_| !local.is_withheld)?))
            }));
        }
        members
    }

    /// Checks all rooms. `is_over` is given the start of a grace period. Returns those with something to do.
    pub(crate) fn check(&self, is_over: impl Fn(u64) -> bool) -> Vec<(Arc<LocalRoom>, RoomWork)> {
        let empty_for = Duration::from_millis(ROOM_EMPTY_MS);
        let worked = self.all().map(|room| (room.check(empty_for, &is_over), room));
        let has_work = |work: &RoomWork| {
            work.is_behind
                || work.has_unsent_count
                || work.is_empty
                || !work.expired.is_empty()
                || !work.withheld.is_empty()
        };
        worked.filter(|(work, _)| has_work(work)).map(|(work, room)| (room, work)).collect()
    }

    /// Takes out rooms of a partition that no one here has been in for a while. Call it while an announcement is held.
    pub(crate) fn take_empty(&self, partition: PartitionId) -> Vec<RoomId> {
        let empty_for = Duration::from_millis(ROOM_EMPTY_MS);
        self.of(partition)
            .lock()
            .extract_if(|_, room| room.check(empty_for, |_| false).is_empty)
            .map(|(id, _)| id)
            .collect()
    }

    /// The rooms that homes sent updates of although no one here is in them.
    pub(crate) fn take_unknown(&self) -> HashSet<RoomId> {
        let unknown = std::mem::take(&mut *self.unknown.lock());
        unknown.into_iter().filter(|id| self.get(id).is_none()).collect()
    }

    /// Begins a catch-up with the home of a partition, unless one is in flight.
    pub(crate) fn begin_catch_up(&self, partition: PartitionId) -> bool {
        self.catching_up
            .get(usize::from(partition.0))
            .is_some_and(|catching_up| !catching_up.swap(true, Ordering::AcqRel))
    }

    pub(crate) fn end_catch_up(&self, partition: PartitionId) {
        if let Some(catching_up) = self.catching_up.get(usize::from(partition.0)) {
            catching_up.store(false, Ordering::Release);
        }
    }
}
