//! The table of the users that this node's connections watch. When its last watcher leaves, a subject is removed and its home is notified.

use super::{
    group_lease::GroupLease,
    outbox::Outbox,
    partition_status::PartitionStatus,
    slot::WatchSlot,
    slot_state::{Phase, WatchReason},
    subject::Subject,
};
use crate::{
    base::limits::{PREFETCHED_LOOKUPS, is_oversized},
    time::clock::Clock,
};
use hashbrown::HashTable;
use parking_lot::{Mutex, MutexGuard};
use rollcall_presence::{PartitionId, UserId, Visibility, partition_of};
use std::{
    hash::{BuildHasher, RandomState},
    hint::black_box,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tokio::sync::Notify;

/// The least number of shards of the table: enough that two threads rarely need the same one.
const SHARDS_MIN: usize = 64;

/// Some watched users of one partition.
type Shard = HashTable<Arc<Subject>>;

/// Where a user is in the table. It takes two hashes of the id to find out.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Location {
    partition: PartitionId,
    hash: u64,
}

/// The watched users of this node.
#[derive(Debug)]
pub struct Subjects {
    /// Each partition has a few shards in a row, so that its users are found quickly.
    shards: Vec<Mutex<Shard>>,
    statuses: Vec<Arc<PartitionStatus>>,
    hasher: RandomState,
    watcher_count: AtomicU64,
    knows_visibility: AtomicBool,
    /// Is notified when something begins to hold a [`GroupLease`].
    pub(crate) lease_wanted: Arc<Notify>,
}

impl Subjects {
    /// An empty table for a cluster with `partitions` partitions.
    #[must_use]
    pub(crate) fn new(partitions: u16, clock: &Arc<dyn Clock>) -> Self {
        let (partitions, lease_wanted) = (partitions.max(1), Arc::<Notify>::default());
        let count = SHARDS_MIN.div_ceil(usize::from(partitions)) * usize::from(partitions);
        let status = |id| PartitionStatus::new(PartitionId(id), GroupLease::new(clock.clone(), lease_wanted.clone()));
        Self {
            shards: (0..count).map(|_| Mutex::default()).collect(),
            statuses: (0..partitions).map(status).collect(),
            hasher: RandomState::new(),
            watcher_count: AtomicU64::new(0),
            knows_visibility: AtomicBool::new(false),
            lease_wanted,
        }
    }

    pub(crate) fn partitions(&self) -> u16 {
        self.statuses.len() as u16
    }

    /// The group lease of a partition.
    pub(crate) fn lease(&self, partition: PartitionId) -> &Arc<GroupLease> {
        &self.statuses[usize::from(partition.0)].lease
    }

    /// Makes all users of a partition stale, or fresh again, without notifying their watchers. Returns whether any may have changed.
    pub(crate) fn set_stale(&self, partition: PartitionId, stale: bool) -> bool {
        self.statuses[usize::from(partition.0)].stale_flag.set(stale)
    }

    /// Sets the effective visibility, without notifying watchers. Returns whether it has changed.
    pub(crate) fn set_visibility(&self, visibility: Visibility) -> bool {
        let changed = self.statuses.iter().filter(|status| status.set_visibility(visibility)).count();
        self.knows_visibility.store(true, Ordering::SeqCst);
        changed > 0
    }

    pub(crate) fn knows_visibility(&self) -> bool {
        self.knows_visibility.load(Ordering::SeqCst)
    }

    pub(crate) fn locate(&self, user: &UserId) -> Location {
        Location { partition: partition_of(user, self.partitions()), hash: self.hasher.hash_one(user) }
    }

    fn shard(&self, Location { partition, hash }: Location) -> &Mutex<Shard> {
        let shards = self.of(partition);
        // A table uses the lowest and the highest bits.
        &shards[(hash >> 32) as usize % shards.len()]
    }

    /// Locks the shard of a user, and returns the user's hash.
    fn lock(&self, user: &UserId) -> (MutexGuard<'_, Shard>, u64) {
        let location = self.locate(user);
        (self.shard(location).lock(), location.hash)
    }

    /// Locates the first [`PREFETCHED_LOOKUPS`] of `users`, and prepares the CPU's cache for adding a watcher to them, with a pass for each
    /// link of a lookup. It skips what is locked, so the order of locks does not matter.
    pub(crate) fn prefetch(&self, users: &[UserId]) -> impl Iterator<Item = Location> + use<> {
        black_box(users.iter().fold(0, |bits, user| bits | user.as_bytes()[0]));
        let locations: [_; PREFETCHED_LOOKUPS] = std::array::from_fn(|at| users.get(at).map(|user| self.locate(user)));
        let shards = locations.map(|at| at.and_then(|at| Some((self.shard(at).try_lock()?, at.hash))));
        let guesses =
            shards.each_ref().map(|held| held.as_ref().and_then(|(shard, hash)| shard.iter_hash(*hash).next()));
        Subject::prefetch(guesses.iter().flatten().copied());
        guesses.iter().flatten().for_each(|subject| subject.prefetch_watchers());
        locations.into_iter().flatten()
    }

    fn of(&self, partition: PartitionId) -> &[Mutex<Shard>] {
        let each = self.shards.len() / self.statuses.len();
        let from = each * usize::from(partition.0);
        &self.shards[from..from + each]
    }

    /// The watched users of a partition.
    pub fn of_partition(&self, partition: PartitionId) -> Vec<Arc<Subject>> {
        self.of(partition).iter().flat_map(|shard| shard.lock().iter().cloned().collect::<Vec<_>>()).collect()
    }

    /// The subject, if a connection of this node watches it.
    pub fn get(&self, user: &UserId) -> Option<Arc<Subject>> {
        let (shard, hash) = self.lock(user);
        shard.find(hash, |subject| subject.user() == user).cloned()
    }

    /// Whether a connection of this node watches one of the partition's users.
    pub fn watches(&self, partition: PartitionId) -> bool {
        self.of(partition).iter().any(|shard| !shard.lock().is_empty())
    }

    /// Calls `then` if no connection of this node watches `user`. A watch that is added at the same time comes before or after the whole
    /// call.
    pub fn unless_watched(&self, user: &UserId, then: impl FnOnce()) {
        let (shard, hash) = self.lock(user);
        if shard.find(hash, |subject| subject.user() == user).is_none() {
            then();
        }
    }

    /// Adds a watcher, for which `slot` creates a slot. Returns the subject and the slot's number. A new subject shares the `interned` id,
    /// if there is one.
    fn add(
        &self,
        (user, location): (&UserId, Location),
        interned: impl FnOnce() -> Option<UserId>,
        outbox: &Arc<Outbox>,
        slot: impl FnOnce(Arc<Subject>) -> u32,
    ) -> (Arc<Subject>, u32) {
        let mut shard = self.shard(location).lock();
        let entry = shard.entry(location.hash, |of| of.user() == user, |of| self.hasher.hash_one(of.user()));
        let status = &self.statuses[usize::from(location.partition.0)];
        let entry = entry.or_insert_with(|| Subject::new(interned().unwrap_or_else(|| user.clone()), status.clone()));
        let subject = entry.get();
        self.watcher_count.fetch_add(1, Ordering::Relaxed);
        (subject.clone(), subject.add_watcher(outbox, || slot(subject.clone())))
    }

    /// Removes the watcher that `outbox` has in `slot`. If it was the last one, calls `forgotten`, before any new watch of the same user
    /// can be added.
    fn remove(&self, subject: &Arc<Subject>, outbox: &Outbox, slot: u32, forgotten: impl FnOnce(&UserId)) {
        let (mut shard, hash) = self.lock(subject.user());
        let Some(has_watchers) = subject.remove_watcher(outbox, slot) else { return };
        self.watcher_count.fetch_sub(1, Ordering::Relaxed);
        if !has_watchers && let Ok(entry) = shard.find_entry(hash, |other| Arc::ptr_eq(other, subject)) {
            entry.remove();
            if is_oversized(shard.len(), shard.capacity()) {
                shard.shrink_to_fit(|subject| self.hasher.hash_one(subject.user()));
            }
            forgotten(subject.user());
        }
    }

    /// How many watchers all subjects have: one for each pair of connection and watched user.
    pub fn watcher_count(&self) -> u64 {
        self.watcher_count.load(Ordering::Relaxed)
    }

    /// How many users are watched.
    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().len()).sum()
    }

    /// Whether no user is watched.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A watch that was added to an outbox.
#[derive(Debug)]
pub(crate) struct AddedWatch {
    pub(crate) subject: Arc<Subject>,
    pub(crate) slot: u32,
    /// Whether the user was not watched for this reason before.
    pub(crate) is_new: bool,
}

impl Outbox {
    /// Watches `user` for one more reason. The client is sent nothing about the user before the snapshot. If no connection watches the
    /// user yet, `interned` can return a copy of the id that is in memory anyway.
    pub(crate) fn add(
        self: &Arc<Self>,
        subjects: &Subjects,
        (user, location): (&UserId, Location),
        interned: impl FnOnce() -> Option<UserId>,
        reason: WatchReason,
    ) -> AddedWatch {
        let mut inner = self.inner.lock();
        let found = inner.find(user);
        let added = found.and_then(|slot| {
            let held = inner.slots[slot as usize].as_mut()?;
            let is_new = !held.state.reason().includes(reason);
            if is_new {
                held.state.set_reason(WatchReason::Both);
            }
            Some(AddedWatch { subject: held.subject.clone(), slot, is_new })
        });
        inner.explicit += u32::from(reason == WatchReason::Explicit && added.as_ref().is_none_or(|added| added.is_new));
        drop(inner);
        added.unwrap_or_else(|| {
            let insert = |subject| self.inner.lock().slots.insert(WatchSlot::new(subject, reason));
            let (subject, slot) = subjects.add((user, location), interned, self, insert);
            AddedWatch { subject, slot, is_new: true }
        })
    }

    /// Removes `reason` for watching `user`. Returns `true` if this connection no longer watches the user. Calls `forgotten` if no other
    /// connection does either.
    pub fn remove(
        &self,
        subjects: &Subjects,
        user: &UserId,
        reason: WatchReason,
        forgotten: impl FnOnce(&UserId),
    ) -> bool {
        let (subject, number) = {
            let inner = &mut *self.inner.lock();
            let Some(number) = inner.find(user) else { return false };
            let Some(slot) = inner.slots[number as usize].as_mut() else { return false };
            inner.explicit -=
                u32::from([slot.state.reason(), reason].iter().all(|it| it.includes(WatchReason::Explicit)));
            if let Some(left) = slot.state.reason().without(reason) {
                slot.state.set_reason(left);
                return false;
            }
            (slot.subject.clone(), number)
        };
        subjects.remove(&subject, self, number, forgotten);
        let mut inner = self.inner.lock();
        if inner.slots.remove(number).is_some_and(|slot| slot.state.phase() == Phase::Pending) {
            inner.dirty.retain(|dirty| *dirty != number);
        }
        inner.viewer_lists.set_shown(number, None);
        true
    }
}
