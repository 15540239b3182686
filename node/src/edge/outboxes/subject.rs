//! The users that this node's connections watch. Each has one entry, with its latest presence and its watchers.
//!
//! Locks are always taken in this order: shard, watchers of a subject, outbox, latest presence of a subject. When the last watcher
//! leaves, the subject is removed and its home is notified.

use super::{
    latest::{KEEP_ENCODED_FROM, KnownDecisions, LatestPresence, Presence, WatcherProgress},
    outbox::Outbox,
    slot::Decision,
    stale_flag::StaleFlag,
    watchers::Watchers,
};
use crate::{
    base::limits::is_oversized,
    wire::{
        permission::Permission,
        resume::{BucketDigest, ResumedSubject},
    },
};
use hashbrown::HashTable;
use parking_lot::{Mutex, MutexGuard};
use rollcall_api::{packed_presence::PackedPresence, wire::EncodedPresence};
use rollcall_presence::{PartitionId, UserId, partition_of};
use std::{
    hash::{BuildHasher, RandomState},
    hint::black_box,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The least number of shards of the table: enough that two threads rarely need the same one.
const SHARDS_MIN: usize = 64;
/// Lookups that are prefetched together. Each holds its shard meanwhile, and a core overlaps only about ten cache misses.
pub(crate) const PREFETCHED_LOOKUPS: usize = 12;

/// A user that connections of this node watch.
#[derive(Debug)]
pub struct Subject {
    user: UserId,
    watchers: Mutex<Watchers<Outbox>>,
    latest: Mutex<LatestPresence>,
    /// That of the user's partition.
    stale_flag: Arc<StaleFlag>,
    /// See [`registration`](Self::registration); 0 for none.
    registration: AtomicU64,
}

// With the counters of its `Arc`, it fills a block of 160 bytes.
const _: () = assert!(size_of::<Subject>() <= 144);

impl Subject {
    /// Loads subjects and their ids into the CPU's cache. Here the misses overlap, which they cannot do between locks.
    pub(crate) fn prefetch<'a>(subjects: impl Iterator<Item = &'a Arc<Self>> + Clone) {
        for of in subjects.clone() {
            black_box((Arc::strong_count(of), of.latest.is_locked(), of.watchers.is_locked(), of.registration()));
        }
        black_box(subjects.fold(0, |bits, of| bits | of.user.as_bytes()[0]));
    }

    fn state(&self) -> MutexGuard<'_, LatestPresence> {
        let mut latest = self.latest.lock();
        latest.apply_flag(&self.stale_flag);
        latest
    }

    /// The same, to store a presence as `stale`.
    fn state_for(&self, stale: bool) -> MutexGuard<'_, LatestPresence> {
        let latest = self.state();
        latest.report_to(&self.stale_flag, stale);
        latest
    }

    /// Marks the subject's state as possibly new for its watchers.
    fn mark(&self, watchers: &Watchers<Outbox>) {
        self.state().expect_readers(watchers.count());
        // Loads the outboxes into the CPU's cache together.
        black_box(watchers.iter().take(PREFETCHED_LOOKUPS).filter(|(outbox, _)| outbox.inner.is_locked()).count());
        watchers.iter().for_each(|(outbox, slot)| outbox.mark_changed(slot));
    }

    pub fn user(&self) -> &UserId {
        &self.user
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.stale_flag.partition
    }

    /// Identifies a leader term whose watch table has had this subject since a subscribe. That term may have ended.
    pub fn registration(&self) -> Option<u64> {
        Some(self.registration.load(Ordering::Acquire)).filter(|registration| *registration != 0)
    }

    /// Stores the registration that the response to a subscribe names.
    pub fn set_registration(&self, registration: u64) {
        self.registration.store(registration, Ordering::Release);
    }

    /// The latest presence known; `None` until the home has responded.
    pub fn latest(&self) -> Option<Arc<EncodedPresence>> {
        self.state().read(&self.user, None)
    }

    pub(crate) fn version(&self) -> Option<u64> {
        self.state().presence().map(|held| held.version)
    }

    /// A copy of it that is not encoded.
    pub(crate) fn packed(&self) -> Option<PackedPresence> {
        self.state().presence().cloned()
    }

    /// Notes that a watcher does not read the latest presence.
    pub(super) fn skip_read(&self) {
        self.state().count_reader();
    }

    pub(super) fn is_partition_stale(&self) -> bool {
        self.stale_flag.mark().is_stale()
    }

    /// The entry for a resumed announcement; `None` if what is known of the subject may have been wrong at the resume point already.
    pub(crate) fn resumed(&self) -> Option<ResumedSubject> {
        let latest = self.state();
        let is_covered = latest.decisions == KnownDecisions::Complete && !latest.is_unverified;
        is_covered
            .then(|| ResumedSubject { user: self.user.clone(), version: latest.presence().map(|held| held.version) })
    }

    /// Makes the next announcement verify the subject with all its viewers.
    pub(crate) fn set_unverified(&self) {
        self.state().is_unverified = true;
    }

    /// The latest presence that a watcher may see, if it may see the subject at all.
    pub(super) fn latest_for(&self, progress: WatcherProgress) -> Option<Arc<EncodedPresence>> {
        self.state().read(&self.user, Some(progress))
    }

    /// Whether the latest presence is newer than a decision made at the revision before `decided`.
    pub(super) fn is_after(&self, decided: u64) -> bool {
        self.state().is_after(decided)
    }

    /// Whether this node may miss some of the home's decisions.
    pub(crate) fn is_ahead(&self) -> bool {
        self.state().decisions != KnownDecisions::Complete
    }

    /// How many earlier presences are kept for watchers that may not see the latest one yet.
    #[cfg(test)]
    pub(super) fn count_before(&self) -> usize {
        self.state().count_before()
    }

    /// Applies a presence read at `revision` of the subject's partition. If it is newer, it is marked for every watcher.
    pub fn set_presence(&self, presence: &impl Presence, revision: u64, stale: bool, decisions: KnownDecisions) {
        tracing::trace!(target: "rollcall::path", hop = "Subject::set_presence");
        let watchers = self.watchers.lock();
        // After the watchers are locked: a new watcher then either is marked, or reads this presence itself.
        let keeps = self.state().keeps(presence.version(), revision, stale, decisions);
        if keeps {
            self.keep_access(&watchers);
            let progress: Vec<WatcherProgress> =
                watchers.iter().filter_map(|(outbox, slot)| outbox.progress(slot)).collect();
            self.state().keep_for(&progress);
        }
        if self.state_for(stale).take(presence, revision, stale, decisions) {
            self.mark(&watchers);
        }
    }

    /// The watcher that `seed` selects, if it was shown a presence before `version`. Any other may not get that version until much later.
    pub(crate) fn sample_watcher(&self, version: u64, seed: u64) -> Option<Arc<Outbox>> {
        let watchers = self.watchers.lock();
        let (outbox, slot) = watchers.iter().nth((seed as usize).checked_rem(watchers.count())?)?;
        (1..version).contains(&outbox.progress(slot)?.sent).then(|| Arc::clone(outbox))
    }

    /// Called before decisions may be missing for the first time: viewers already permitted keep access to the current presence.
    fn keep_access(&self, watchers: &Watchers<Outbox>) {
        if !self.is_ahead() {
            watchers.iter().for_each(|(outbox, slot)| outbox.keep_access(slot));
        }
    }

    /// Notes that the home has confirmed `version` as the latest presence at `revision`.
    pub(crate) fn confirm(&self, version: Option<u64>, revision: u64) {
        let watchers = self.watchers.lock();
        if self.state().confirm(version, revision) {
            self.mark(&watchers);
        }
    }

    /// Notes that decisions may be missing. Called before a viewer is allowed: the presence here may be older than the permission, and
    /// must not be shown to that viewer.
    pub(crate) fn mark_unconfirmed(&self) {
        let watchers = self.watchers.lock();
        self.keep_access(&watchers);
        self.state().mark_unconfirmed();
    }

    /// Notes that all of the home's decisions are known: the latest presence is for all watchers that may see the subject.
    pub(crate) fn complete_decisions(&self) {
        let watchers = self.watchers.lock();
        {
            let mut latest = self.state();
            if latest.decisions != KnownDecisions::Partial {
                return;
            }
            latest.merge_decisions(KnownDecisions::Complete);
        }
        self.mark(&watchers);
    }

    /// Overrides the partition's stale flag for this subject, until the flag is set again.
    pub fn set_stale(&self, stale: bool) {
        let watchers = self.watchers.lock();
        if self.state_for(stale).set_stale(stale) {
            self.mark(&watchers);
        }
    }

    /// The viewers of the subject, and whether its home allows each of them as far as this node knows. Services and the subject itself
    /// are left out, since they are always allowed.
    pub fn viewers(&self) -> Vec<Permission> {
        let watchers = self.watchers.lock();
        let mut viewers: Vec<Permission> = watchers
            .iter()
            .filter(|(outbox, _)| !outbox.viewer().service && outbox.viewer().user != self.user)
            .map(|(outbox, slot)| Permission {
                user: outbox.viewer().user.clone(),
                allowed: outbox.subject_allows(slot),
            })
            .collect();
        drop(watchers);
        viewers.sort_unstable();
        viewers.dedup();
        viewers
    }

    /// Applies the decisions of the subject's home for those viewers for which `allowed` returns one. `confirmed` is `false` if the home
    /// could not confirm its lease.
    pub fn decide(&self, revision: u64, confirmed: bool, allowed: impl Fn(&Outbox) -> Option<bool>) {
        for (outbox, slot) in self.watchers.lock().iter() {
            if let Some(allowed) = allowed(outbox) {
                outbox.subject_decides(slot, Decision { allowed, revision }, confirmed);
            }
        }
    }

    /// Like [`decide`](Self::decide), for the response to an announcement. A confirmed one also replaces a decision of the same revision,
    /// because the effective visibility changes without a new revision.
    pub(crate) fn correct(&self, revision: u64, confirmed: bool, allowed: impl Fn(&Outbox) -> Option<bool>) {
        let watchers = self.watchers.lock();
        // Cleared first, so that a permission that a replica gives meanwhile sets it again.
        self.state().is_unverified = !confirmed;
        for (outbox, slot) in watchers.iter() {
            if let Some(allowed) = allowed(outbox) {
                outbox.apply_subject_decision(slot, Decision { allowed, revision }, confirmed, confirmed);
            }
            if outbox.is_unconfirmed(slot) {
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
    stale_flags: Vec<Arc<StaleFlag>>,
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
        let stale_flags = (0..partitions).map(|id| Arc::new(StaleFlag::new(PartitionId(id)))).collect();
        Self { partitions, shards, stale_flags, hasher: RandomState::new(), watcher_count: AtomicU64::new(0) }
    }

    pub(crate) fn partitions(&self) -> u16 {
        self.partitions
    }

    /// Makes all users of a partition stale, or fresh again, without notifying their watchers. Returns whether any may have changed.
    pub(crate) fn set_stale(&self, partition: PartitionId, stale: bool) -> bool {
        self.stale_flags[usize::from(partition.0)].set(stale)
    }

    /// Locks the shard of a user, and returns the user's hash.
    fn shard(&self, user: &UserId) -> (MutexGuard<'_, Shard>, u64) {
        let (shard, hash) = self.locate(user);
        (shard.lock(), hash)
    }

    fn locate(&self, user: &UserId) -> (&Mutex<Shard>, u64) {
        let (of, hash) = (self.of(partition_of(user, self.partitions)), self.hasher.hash_one(user));
        // A table uses the lowest and the highest bits.
        (&of[(hash >> 32) as usize % of.len()], hash)
    }

    /// Prepares the CPU's cache for adding a watcher to the first [`PREFETCHED_LOOKUPS`] of `users`, with a pass for each link of a lookup.
    /// It skips what is locked, so the order of locks does not matter.
    pub(crate) fn prefetch<'a>(&self, mut users: impl Iterator<Item = &'a UserId> + Clone) {
        black_box(users.clone().fold(0, |bits, user| bits | user.as_bytes()[0]));
        let places = [(); PREFETCHED_LOOKUPS].map(|()| users.next().map(|user| self.locate(user)));
        let shards = places.map(|place| place.and_then(|(shard, hash)| Some((shard.try_lock()?, hash))));
        let guesses = shards
            .each_ref()
            .map(|held| held.as_ref().and_then(|(shard, hash)| shard.subjects.iter_hash(*hash).next()));
        Subject::prefetch(guesses.iter().flatten().copied());
        let lists = guesses.map(|subject| subject?.watchers.try_lock());
        lists.iter().flatten().for_each(|watchers| watchers.prefetch());
    }

    fn of(&self, partition: PartitionId) -> &[Mutex<Shard>] {
        let each = self.shards.len() / usize::from(self.partitions);
        let from = each * usize::from(partition.0);
        &self.shards[from..from + each]
    }

    /// The watched users of a partition.
    pub fn of_partition(&self, partition: PartitionId) -> Vec<Arc<Subject>> {
        self.of(partition).iter().flat_map(|shard| shard.lock().subjects.iter().cloned().collect::<Vec<_>>()).collect()
    }

    /// The digest of a partition's watched users.
    pub(crate) fn digest(&self, partition: PartitionId) -> BucketDigest {
        self.of(partition).iter().fold(BucketDigest::default(), |all, shard| all.difference(&shard.lock().digest))
    }

    /// The subject, if a connection of this node watches it.
    pub fn get(&self, user: &UserId) -> Option<Arc<Subject>> {
        let (shard, hash) = self.shard(user);
        shard.subjects.find(hash, |subject| subject.user == *user).cloned()
    }

    /// Whether a connection of this node watches one of the partition's users.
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

    /// Adds a watcher. `slot` creates its slot for the subject. A new subject shares the `interned` id, if there is one.
    pub fn add(
        &self,
        user: &UserId,
        interned: impl FnOnce() -> Option<UserId>,
        outbox: &Arc<Outbox>,
        slot: impl FnOnce(Arc<Subject>) -> u32,
    ) {
        let (mut shard, hash) = self.shard(user);
        let Shard { subjects, digest } = &mut *shard;
        let entry =
            subjects.entry(hash, |subject| subject.user == *user, |subject| self.hasher.hash_one(&subject.user));
        let entry = entry.or_insert_with(|| {
            digest.subject(user);
            Arc::new(Subject {
                user: interned().unwrap_or_else(|| user.clone()),
                watchers: Mutex::default(),
                latest: Mutex::default(),
                stale_flag: self.stale_flags[usize::from(partition_of(user, self.partitions).0)].clone(),
                registration: AtomicU64::new(0),
            })
        });
        let subject = entry.get();
        let mut watchers = subject.watchers.lock();
        watchers.push(outbox.clone(), slot(subject.clone()));
        if watchers.count() == usize::from(KEEP_ENCODED_FROM) {
            subject.state().expect_readers(watchers.count());
        }
        self.watcher_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Removes the watcher that `outbox` has in `slot`. If it was the last one, calls `forgotten`, before any new watch of the same user
    /// can be added.
    pub fn remove(&self, subject: &Arc<Subject>, outbox: &Outbox, slot: u32, forgotten: impl FnOnce(&UserId)) {
        let (mut shard, hash) = self.shard(&subject.user);
        let mut watchers = subject.watchers.lock();
        if !watchers.remove(outbox, slot) {
            return;
        }
        self.watcher_count.fetch_sub(1, Ordering::Relaxed);
        subject.skip_read();
        if watchers.iter().next().is_none()
            && let Ok(entry) = shard.subjects.find_entry(hash, |other| Arc::ptr_eq(other, subject))
        {
            entry.remove();
            if is_oversized(shard.subjects.len(), shard.subjects.capacity()) {
                shard.subjects.shrink_to_fit(|subject| self.hasher.hash_one(&subject.user));
            }
            shard.digest.subject(&subject.user);
            forgotten(&subject.user);
        }
    }

    /// How many watchers all subjects have: one for each pair of connection and watched user.
    pub fn watcher_count(&self) -> u64 {
        self.watcher_count.load(Ordering::Relaxed)
    }

    /// How many users are watched.
    pub fn len(&self) -> usize {
        self.shards.iter().map(|s| s.lock().subjects.len()).sum()
    }

    /// Whether no user is watched.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
