//! The users that this node's connections watch. Each has one entry, with its latest presence and its watchers.
//!
//! Locks are always taken in this order: shard, watchers of a subject, outbox, latest presence of a subject. When the last watcher
//! leaves, the subject is removed and its home is notified.

use super::{
    latest::{KnownDecisions, LatestPresence, Presence, WatcherProgress},
    slot::Decision,
};
use crate::{
    edge::connections::outbox::Outbox,
    wire::{
        request::Permission,
        resume::{BucketDigest, ResumedSubject},
    },
};
use hashbrown::HashTable;
use parking_lot::{Mutex, MutexGuard};
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{PartitionId, UserId, partition_of};
use std::{
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

/// The least number of shards of the table: enough that two threads rarely need the same one.
const SHARDS_MIN: usize = 64;

/// One connection's watch of a subject.
#[derive(Debug)]
struct Watcher {
    outbox: Arc<Outbox>,
    slot: u32,
}

/// Marks the subject's state as possibly new for its watchers.
fn mark(watchers: &[Watcher]) {
    watchers.iter().for_each(|watcher| watcher.outbox.mark_changed(watcher.slot));
}

/// A user that connections of this node watch.
#[derive(Debug)]
pub struct Subject {
    user: UserId,
    watchers: Mutex<Vec<Watcher>>,
    latest: Mutex<LatestPresence>,
    /// Whether the presence or a permission came from a replica, and no announcement has verified it since.
    is_unverified: AtomicBool,
    /// See [`registration`](Self::registration); 0 for none.
    registration: AtomicU64,
}

impl Subject {
    /// The user.
    #[must_use]
    pub fn user(&self) -> &UserId {
        &self.user
    }

    /// Identifies a leader term whose watch table has had this subject since a subscribe. That term may have ended.
    #[must_use]
    pub fn registration(&self) -> Option<u64> {
        Some(self.registration.load(Ordering::Acquire)).filter(|registration| *registration != 0)
    }

    /// Stores the registration that the response to a subscribe names.
    pub fn set_registration(&self, registration: u64) {
        self.registration.store(registration, Ordering::Release);
    }

    /// The latest presence known; `None` until the home has responded.
    #[must_use]
    pub fn latest(&self) -> Option<Arc<EncodedPresence>> {
        self.latest.lock().presence().cloned()
    }

    /// The entry for a resumed announcement; `None` if what is known of the subject may have been wrong at the resume point already.
    pub(crate) fn resumed(&self) -> Option<ResumedSubject> {
        let latest = self.latest.lock();
        let is_covered = latest.decisions == KnownDecisions::Complete && !self.is_unverified.load(Ordering::SeqCst);
        is_covered
            .then(|| ResumedSubject { user: self.user.clone(), version: latest.presence().map(|held| held.version) })
    }

    /// Makes the next announcement verify the subject with all its viewers.
    pub(crate) fn set_unverified(&self) {
        self.is_unverified.store(true, Ordering::SeqCst);
    }

    /// The latest presence that a watcher may see, if it may see the subject at all.
    pub(super) fn latest_for(&self, progress: WatcherProgress) -> Option<Arc<EncodedPresence>> {
        self.latest.lock().of(progress).cloned()
    }

    /// Whether the latest presence is newer than a decision made at the revision before `decided`.
    pub(super) fn is_after(&self, decided: u64) -> bool {
        self.latest.lock().is_after(decided)
    }

    /// Whether this node may miss some of the home's decisions.
    pub(crate) fn is_ahead(&self) -> bool {
        self.latest.lock().decisions != KnownDecisions::Complete
    }

    /// How many earlier presences are kept for watchers that may not see the latest one yet.
    #[cfg(test)]
    pub(super) fn count_before(&self) -> usize {
        self.latest.lock().count_before()
    }

    /// Applies a presence read at `revision` of the subject's partition. If it is newer, it is marked for every watcher.
    pub fn set_presence(&self, presence: &impl Presence, revision: u64, stale: bool, decisions: KnownDecisions) {
        tracing::trace!(target: "rollcall::path", hop = "Subject::set_presence");
        let watchers = self.watchers.lock();
        // After the watchers are locked: a new watcher then either is marked, or reads this presence itself.
        let keeps = self.latest.lock().keeps(presence.version(), revision, stale, decisions);
        if keeps {
            self.keep_access(&watchers);
            let progress: Vec<WatcherProgress> =
                watchers.iter().filter_map(|watcher| watcher.outbox.progress(watcher.slot)).collect();
            self.latest.lock().keep_for(&progress);
        }
        if self.latest.lock().take(presence, revision, stale, decisions) {
            mark(&watchers);
        }
    }

    /// Called before decisions may be missing for the first time: viewers already permitted keep access to the current presence.
    fn keep_access(&self, watchers: &[Watcher]) {
        if !self.is_ahead() {
            watchers.iter().for_each(|watcher| watcher.outbox.keep_access(watcher.slot));
        }
    }

    /// Notes that the home has confirmed `version` as the latest presence at `revision`.
    pub(crate) fn confirm(&self, version: Option<u64>, revision: u64) {
        let watchers = self.watchers.lock();
        if self.latest.lock().confirm(version, revision) {
            mark(&watchers);
        }
    }

    /// Notes that decisions may be missing. Called before a viewer is allowed: the presence here may be older than the permission, and
    /// must not be shown to that viewer.
    pub(crate) fn mark_unconfirmed(&self) {
        let watchers = self.watchers.lock();
        self.keep_access(&watchers);
        self.latest.lock().mark_unconfirmed();
    }

    /// Notes that all of the home's decisions are known: the latest presence is for all watchers that may see the subject.
    pub(super) fn complete_decisions(&self) {
        let watchers = self.watchers.lock();
        {
            let mut latest = self.latest.lock();
            if latest.decisions != KnownDecisions::Partial {
                return;
            }
            latest.merge_decisions(KnownDecisions::Complete);
        }
        mark(&watchers);
    }

    /// Marks the subject as stale when its home is lost, and as fresh when it is back. Returns how many watchers were notified.
    pub fn set_stale(&self, stale: bool) -> usize {
        let watchers = self.watchers.lock();
        if !self.latest.lock().set_stale(stale) {
            return 0;
        }
        mark(&watchers);
        watchers.len()
    }

    /// The viewers of the subject, and whether its home allows each of them as far as this node knows. Services and the subject itself
    /// are left out, since they are always allowed.
    #[must_use]
    pub fn viewers(&self) -> Vec<Permission> {
        let watchers = self.watchers.lock();
        let mut viewers: Vec<Permission> = watchers
            .iter()
            .filter(|w| !w.outbox.viewer().service && w.outbox.viewer().user != self.user)
            .map(|w| Permission { user: w.outbox.viewer().user.clone(), allowed: w.outbox.subject_allows(w.slot) })
            .collect();
        drop(watchers);
        viewers.sort_unstable();
        viewers.dedup();
        viewers
    }

    /// Applies the decisions of the subject's home for those viewers for which `allowed` returns one. `confirmed` is `false` if the home
    /// could not confirm its lease.
    pub fn decide(&self, revision: u64, confirmed: bool, allowed: impl Fn(&Outbox) -> Option<bool>) {
        for watcher in self.watchers.lock().iter() {
            if let Some(allowed) = allowed(&watcher.outbox) {
                watcher.outbox.subject_decides(watcher.slot, Decision { allowed, revision }, confirmed);
            }
        }
    }

    /// Like [`decide`](Self::decide), for the response to an announcement. A confirmed one also replaces a decision of the same revision,
    /// because the effective visibility changes without a new revision.
    pub(super) fn correct(&self, revision: u64, confirmed: bool, allowed: impl Fn(&Outbox) -> Option<bool>) {
        let watchers = self.watchers.lock();
        // Cleared first, so that a permission that a replica gives meanwhile sets it again.
        self.is_unverified.store(!confirmed, Ordering::SeqCst);
        for Watcher { outbox, slot } in watchers.iter() {
            if let Some(allowed) = allowed(outbox) {
                outbox.apply_subject_decision(*slot, Decision { allowed, revision }, confirmed, confirmed);
            }
            if outbox.is_unconfirmed(*slot) {
                self.set_unverified();
            }
        }
    }
}

/// Some watched users of one partition.
#[derive(Debug, Default)]
struct Shard {
    subjects: HashTable<Arc<Subject>>,
    digest: BucketDigest,
}

/// The watched users of this node.
#[derive(Debug)]
pub struct Subjects {
    partitions: u16,
    /// Each partition has a few shards in a row, so that its users are found quickly.
    shards: Vec<Mutex<Shard>>,
    hasher: RandomState,
    watcher_count: AtomicU64,
}

impl Default for Subjects {
    fn default() -> Self {
        Self::new(1)
    }
}

impl Subjects {
    /// An empty table for a cluster with `partitions` partitions.
    #[must_use]
    pub fn new(partitions: u16) -> Self {
        let partitions = partitions.max(1);
        let count = SHARDS_MIN.div_ceil(usize::from(partitions)) * usize::from(partitions);
        let shards = (0..count).map(|_| Mutex::default()).collect();
        Self { partitions, shards, hasher: RandomState::new(), watcher_count: AtomicU64::new(0) }
    }

    /// Locks the shard of a user, and returns the user's hash.
    fn shard(&self, user: &UserId) -> (MutexGuard<'_, Shard>, u64) {
        let (of, hash) = (self.of(partition_of(user, self.partitions)), self.hasher.hash_one(user));
        // A table uses the lowest and the highest bits.
        (of[(hash >> 32) as usize % of.len()].lock(), hash)
    }

    fn of(&self, partition: PartitionId) -> &[Mutex<Shard>] {
        let each = self.shards.len() / usize::from(self.partitions);
        let from = each * usize::from(partition.0);
        &self.shards[from..from + each]
    }

    /// The watched users of a partition.
    #[must_use]
    pub fn of_partition(&self, partition: PartitionId) -> Vec<Arc<Subject>> {
        self.of(partition).iter().flat_map(|shard| shard.lock().subjects.iter().cloned().collect::<Vec<_>>()).collect()
    }

    /// The digest of a partition's watched users.
    pub(crate) fn digest(&self, partition: PartitionId) -> BucketDigest {
        self.of(partition).iter().fold(BucketDigest::default(), |all, shard| all.difference(&shard.lock().digest))
    }

    /// The subject, if a connection of this node watches it.
    #[must_use]
    pub fn get(&self, user: &UserId) -> Option<Arc<Subject>> {
        let (shard, hash) = self.shard(user);
        shard.subjects.find(hash, |subject| subject.user == *user).cloned()
    }

    /// Whether a connection of this node watches one of the partition's users.
    #[must_use]
    pub fn watches(&self, partition: PartitionId) -> bool {
        self.of(partition).iter().any(|shard| !shard.lock().subjects.is_empty())
    }

    /// Calls `then` if no connection of this node watches `user`. A watch that is added at the same time comes before or after the whole
    /// call.
    pub fn unless_watched(&self, user: &UserId, then: impl FnOnce()) {
        let (shard, hash) = self.shard(user);
        if shard.subjects.find(hash, |subject| subject.user == *user).is_none() {
            then();
        }
    }

    /// Adds a watcher. `slot` creates its slot for the subject, and gets the watcher's position.
    pub fn add(&self, user: &UserId, outbox: &Arc<Outbox>, slot: impl FnOnce(Arc<Subject>, u32) -> u32) {
        let (mut shard, hash) = self.shard(user);
        let Shard { subjects, digest } = &mut *shard;
        let entry =
            subjects.entry(hash, |subject| subject.user == *user, |subject| self.hasher.hash_one(&subject.user));
        let entry = entry.or_insert_with(|| {
            digest.subject(user);
            Arc::new(Subject {
                user: user.clone(),
                watchers: Mutex::default(),
                latest: Mutex::default(),
                is_unverified: AtomicBool::new(false),
                registration: AtomicU64::new(0),
            })
        });
        let subject = entry.get();
        let mut watchers = subject.watchers.lock();
        // Doubling would leave a third of all places unused.
        if watchers.len() == watchers.capacity() {
            let more = 2 + watchers.len() / 4;
            watchers.reserve_exact(more);
        }
        let position = u32::try_from(watchers.len()).unwrap_or(u32::MAX);
        let slot = slot(subject.clone(), position);
        watchers.push(Watcher { outbox: outbox.clone(), slot });
        self.watcher_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Removes the watcher that `outbox` has in `slot`. If it was the last one, calls `forgotten`, before any new watch of the same user
    /// can be added.
    pub fn remove(&self, subject: &Arc<Subject>, outbox: &Outbox, slot: u32, forgotten: impl FnOnce(&UserId)) {
        let (mut shard, hash) = self.shard(&subject.user);
        let mut watchers = subject.watchers.lock();
        let Some(position) = outbox.position(slot) else { return };
        let position = position as usize;
        if position >= watchers.len() {
            return;
        }
        watchers.swap_remove(position);
        self.watcher_count.fetch_sub(1, Ordering::Relaxed);
        if let Some(moved) = watchers.get(position) {
            moved.outbox.moved(moved.slot, u32::try_from(position).unwrap_or(u32::MAX));
        }
        if watchers.is_empty()
            && let Ok(entry) = shard.subjects.find_entry(hash, |other| Arc::ptr_eq(other, subject))
        {
            entry.remove();
            shard.digest.subject(&subject.user);
            forgotten(&subject.user);
        }
    }

    /// How many watchers all subjects have: one for each pair of connection and watched user.
    #[must_use]
    pub fn watcher_count(&self) -> u64 {
        self.watcher_count.load(Ordering::Relaxed)
    }

    /// How many users are watched.
    #[must_use]
    pub fn len(&self) -> usize {
        self.shards.iter().map(|s| s.lock().subjects.len()).sum()
    }

    /// Whether no user is watched.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
