//! The resident rows of one replica, and their eviction.
//!
//! A read returns `None` if memory does not know the result. While all users fit, it also knows which rows do not exist.

use super::{
    budget::{ResidentBudget, ResidentStats, Shared},
    indexes::Indexes,
    user::{ResidentUser, USED, is_resident},
};
use crate::{
    base::{
        limits::{ADMIT_ONE_IN, EVICTION_SAMPLE, EVICTIONS_MAX},
        off_worker::off_worker,
    },
    state::old_rows::SealedRow,
    storage::{disk::Bytes, key},
};
use hashbrown::{HashTable, hash_table::Entry};
use rollcall_presence::{ListKind, UserId, visibility::Relation};
use std::{
    hash::{BuildHasher, RandomState},
    hint::black_box,
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

/// The users whose cache misses overlap in a long list. They fit into the first-level cache.
const PREFETCHED_USERS: usize = 64;

/// Of which users memory has all that exist.
#[derive(PartialEq, Eq)]
enum Coverage {
    /// Those before this id. The others are being loaded.
    Before(Vec<u8>),
    All,
    /// None, because some were evicted.
    Partial,
}

/// The resident rows of a replica.
pub(in crate::state) struct Resident {
    budget: Arc<Shared>,
    users: HashTable<ResidentUser>,
    hasher: RandomState,
    user_bytes: usize,
    coverage: Coverage,
    /// `None` if they would take over half of the replica's share.
    indexes: Option<Indexes>,
    /// The bucket at which the next eviction begins.
    clock_hand: usize,
    misses: AtomicU32,
    /// The budget per stored user that turned out to be too small.
    insufficient: Option<usize>,
}

impl Resident {
    /// Holds nothing yet. That is everything if the state `is_empty`.
    pub(in crate::state) fn new(ResidentBudget(budget): ResidentBudget, is_empty: bool) -> Self {
        budget.replicas.fetch_add(1, Relaxed);
        Self {
            budget,
            users: HashTable::new(),
            hasher: RandomState::new(),
            user_bytes: 0,
            coverage: if is_empty { Coverage::All } else { Coverage::Before(Vec::new()) },
            indexes: Some(Indexes::new((!is_empty).then(|| key::INDEXES.to_vec()))),
            clock_hand: 0,
            misses: AtomicU32::new(0),
            insufficient: None,
        }
    }

    /// Forgets everything, because the state was replaced.
    pub(in crate::state) fn reset(&mut self, is_empty: bool) {
        *self = Self::new(ResidentBudget(Arc::clone(&self.budget)), is_empty);
    }

    /// Whether memory has the user if it exists. This does not depend on the user's data.
    pub(in crate::state) fn covers(&self, user: &[u8]) -> bool {
        match &self.coverage {
            Coverage::Before(next) => user < next.as_slice(),
            coverage => *coverage == Coverage::All,
        }
    }

    pub(in crate::state) fn user(&self, id: &[u8]) -> Option<&ResidentUser> {
        self.users.find(self.hasher.hash_one(id), |user| user.id() == id)
    }

    /// Loads `users` into the CPU's cache. There is a pass for each link of a lookup, so that the misses overlap.
    pub(in crate::state) fn prefetch(&self, users: &[&UserId], viewers: &[&UserId]) {
        black_box(users.iter().chain(viewers).fold(0, |bits, id| bits | id.as_bytes()[0]));
        self.guess(users).into_iter().for_each(ResidentUser::prefetch);
        self.budget.ids.prefetch(viewers);
    }

    /// The entries that are most likely those of `users`. They are then in the CPU's cache, but their rows are not.
    fn guess(&self, users: &[&UserId]) -> Vec<&ResidentUser> {
        let hashes: Vec<_> = users.iter().map(|user| self.hasher.hash_one(user.as_bytes())).collect();
        let guesses: Vec<_> = hashes.into_iter().filter_map(|hash| self.users.iter_hash(hash).next()).collect();
        black_box(guesses.iter().fold(0, |bits, user| bits | user.reasons()));
        guesses
    }

    /// The [stamp](ResidentUser::stamp) of each of `users` whose record is in memory.
    pub(in crate::state) fn stamps(&self, users: &[&UserId]) -> Vec<Option<(u64, u64)>> {
        let mut stamps = Vec::with_capacity(users.len());
        for users in users.chunks(PREFETCHED_USERS) {
            let ids = Vec::from_iter(self.guess(users).into_iter().map(ResidentUser::id));
            black_box(ids.into_iter().fold(0, |bits, id| bits | id[0]));
            stamps.extend(users.iter().map(|user| self.user(user.as_bytes())?.stamp()));
        }
        stamps
    }

    /// What `read` finds in the user's rows; the default if there are known to be none.
    fn read_user<T: Default>(&self, id: &[u8], read: impl FnOnce(&ResidentUser) -> Option<T>) -> Option<T> {
        self.user(id).map_or_else(|| self.covers(id).then(T::default), read)
    }

    /// The row at `key`, if there is one.
    pub(in crate::state) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        if key >= key::INDEXES {
            return Some(self.indexes.as_ref()?.rows()?.get(key).map(|row| Bytes::from(row.value())));
        }
        let (id, suffix) = key::split_user(key).filter(|(_, suffix)| is_resident(suffix))?;
        self.read_user(id, |user| Some(user.get(suffix, &self.budget.ids)))
    }

    /// The first or the last row of `from..to`, if there is one. Memory knows ranges within the indexes, or one kind of a user's rows.
    pub(in crate::state) fn end_of(&self, from: &[u8], to: &[u8], is_last: bool) -> Option<Option<SealedRow>> {
        if from >= to {
            return Some(None);
        }
        if from >= key::INDEXES {
            let mut rows =
                self.indexes.as_ref()?.rows()?.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
            let row = if is_last { rows.next_back() } else { rows.next() };
            return Some(row.map(|row| (row.key().to_vec(), row.value().to_vec())));
        }
        let (id, first) = key::split_user(from).filter(|(_, suffix)| is_resident(suffix))?;
        let prefix = &from[..from.len() - first.len()];
        let end = to.strip_prefix(prefix).filter(|end| **end <= [first[0] + 1][..])?;
        self.read_user(id, |user| {
            Some(
                user.end_of(first, end, is_last, &self.budget.ids)
                    .map(|(suffix, value)| ([prefix, suffix].concat(), value.to_vec())),
            )
        })
    }

    pub(in crate::state) fn is_listed(&self, user: &UserId, list: ListKind, other: &UserId) -> Option<bool> {
        let handle = self.budget.ids.find(other.as_bytes());
        self.read_user(user.as_bytes(), |user| user.is_listed(list, other, handle))
    }

    /// Where `viewer` stands on the lists of `user`, if memory knows that and they have this revision. Pass `None` for a user who
    /// is not in memory.
    pub(in crate::state) fn relation_at(
        &self,
        viewer: &UserId,
        user: Option<&ResidentUser>,
        lists_revision: u64,
    ) -> Option<Relation> {
        let handle = self.budget.ids.find(viewer.as_bytes());
        if user.map_or(0, ResidentUser::lists_revision) != lists_revision {
            return None;
        }
        // The lists of revision 0 are empty.
        let Some(user) = user.filter(|_| lists_revision > 0) else { return Some(Relation::default()) };
        let is_on = |list| user.is_listed(list, viewer, handle);
        Some(Relation { is_contact: is_on(ListKind::Contacts)?, is_blocked: is_on(ListKind::Blocks)? })
    }

    pub(in crate::state) fn contacts(&self, user: &UserId, limit: usize) -> Option<Vec<UserId>> {
        self.read_user(user.as_bytes(), |user| user.listed(ListKind::Contacts, limit, &self.budget.ids))
    }

    /// Follows a change of the row at `key`.
    pub(in crate::state) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        if key >= key::INDEXES {
            return self.indexes.iter_mut().for_each(|indexes| indexes.set(key, value));
        }
        let Some((id, suffix)) = key::split_user(key).filter(|(_, suffix)| is_resident(suffix)) else { return };
        let ids = &self.budget.ids;
        if let Ok(mut entry) = self.users.find_entry(self.hasher.hash_one(id), |user| user.id() == id) {
            self.user_bytes -= entry.get().bytes();
            entry.get_mut().set(suffix, value, ids);
            if entry.get().is_empty() {
                entry.remove();
            } else {
                self.user_bytes += entry.get().bytes();
            }
        } else if let Some(value) = value.filter(|_| self.covers(id)) {
            self.insert(ResidentUser::new(id, [(suffix, value)].into_iter(), ids));
        }
    }

    /// Prepares a user for [`insert`](Self::insert). `rows` must include all of its resident rows.
    pub(in crate::state) fn intern(&self, id: &[u8], rows: &[SealedRow]) -> ResidentUser {
        let rows = rows.iter().filter_map(|(key, value)| Some((key::split_user(key)?.1, value.as_slice())));
        ResidentUser::new(id, rows.filter(|(suffix, _)| is_resident(suffix)), &self.budget.ids)
    }

    /// Adds or replaces a user.
    pub(in crate::state) fn insert(&mut self, user: ResidentUser) {
        self.user_bytes += user.bytes();
        let hash = |user: &ResidentUser| self.hasher.hash_one(user.id());
        match self.users.entry(hash(&user), |known| known.id() == user.id(), hash) {
            Entry::Occupied(known) => {
                let old = std::mem::replace(known.into_mut(), user);
                self.release(old);
            }
            Entry::Vacant(free) => {
                free.insert(user);
            }
        }
    }

    fn release(&mut self, user: ResidentUser) {
        self.user_bytes -= user.bytes();
        user.release(&self.budget.ids);
    }

    fn bytes(&self) -> usize {
        self.user_bytes + self.indexes.as_ref().map_or(0, |indexes| indexes.bytes)
    }

    /// Whether a user who is read from the disk should be loaded.
    pub(in crate::state) fn admits(&self) -> bool {
        let share = self.budget.share();
        self.bytes() < share / 10 * 9 || (share > 0 && self.misses.fetch_add(1, Relaxed).is_multiple_of(ADMIT_ONE_IN))
    }

    /// Evicts some users if the replica exceeds its share. Returns whether more must follow.
    pub(in crate::state) fn trim(&mut self) -> bool {
        if let Some(indexes) = self.indexes.take_if(|indexes| indexes.bytes > self.budget.gross_share() / 2) {
            off_worker(|| drop(indexes));
        }
        for _ in 0..EVICTIONS_MAX {
            if self.users.is_empty() || self.bytes() <= self.budget.share() {
                return false;
            }
            self.evict_one();
        }
        true
    }

    /// The CLOCK algorithm, with a limit on the users that it passes.
    fn evict_one(&mut self) {
        let (buckets, first) = (self.users.num_buckets(), self.clock_hand);
        let users =
            (first..first + buckets).filter_map(|at| Some((self.users.get_bucket(at % buckets)?.age(), at % buckets)));
        let mut least_needed: Option<(u8, usize)> = None;
        for (reasons, at) in users.clone().take(EVICTION_SAMPLE) {
            self.clock_hand = at + 1;
            least_needed = least_needed.into_iter().chain([(reasons, at)]).min();
            if reasons == 0 {
                break;
            }
        }
        if least_needed.is_some_and(|(reasons, _)| reasons > USED) {
            // A watched user may be evicted. None of the sample stays watched then, or fast reads would reveal the invisible ones.
            users.take(EVICTION_SAMPLE).for_each(drop);
        }
        if let Some(Ok(entry)) = least_needed.map(|(_, at)| self.users.get_bucket_entry(at)) {
            let (user, _) = entry.remove();
            self.release(user);
            self.coverage = Coverage::Partial;
            self.budget.evictions.fetch_add(1, Relaxed);
        }
    }

    /// Loads everything again if the budget per stored user has grown by a quarter since it was too small.
    pub(in crate::state) fn retry_loading(&mut self, stored_users: u64) {
        if self.coverage != Coverage::Partial && self.indexes.is_some() {
            return;
        }
        let per_user = self.budget.gross_share() / (stored_users as usize + 1);
        if per_user / 5 * 4 > *self.insufficient.get_or_insert(per_user) {
            (self.coverage, self.insufficient) = (Coverage::Before(Vec::new()), None);
            self.indexes.get_or_insert_with(|| Indexes::new(Some(key::INDEXES.to_vec())));
        }
    }

    /// The range of keys that is loaded next: first the indexes, then the users.
    pub(in crate::state) fn unloaded(&self) -> Option<(Vec<u8>, &'static [u8])> {
        match (self.indexes.as_ref().and_then(|indexes| indexes.load_from.clone()), &self.coverage) {
            (Some(from), _) => Some((from, &[u8::MAX])),
            (None, Coverage::Before(next)) => Some(([key::users().as_slice(), next].concat(), key::INDEXES)),
            (None, _) => None,
        }
    }

    /// Notes that the range that began at `from` is loaded up to the row `next`, or to its end.
    pub(in crate::state) fn loaded(&mut self, from: &[u8], next: Option<Vec<u8>>) {
        if from >= key::INDEXES {
            if let Some(indexes) = &mut self.indexes {
                indexes.load_from = next;
            }
        } else if self.coverage != Coverage::Partial {
            self.coverage =
                next.as_deref().and_then(key::user_of).map_or(Coverage::All, |user| Coverage::Before(user.to_vec()));
        }
    }

    pub(in crate::state) fn count_disk_read(&self) {
        self.budget.disk_reads.fetch_add(1, Relaxed);
    }

    pub(in crate::state) fn add_to(&self, stats: &mut ResidentStats) {
        stats.bytes += self.bytes() as u64;
        stats.users += self.users.len() as u64;
        stats.loading_replicas += u64::from(self.unloaded().is_some());
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        self.budget.replicas.fetch_sub(1, Relaxed);
        if !self.users.is_empty() && !self.budget.is_closed.load(Relaxed) {
            off_worker(|| self.users.drain().for_each(|user| user.release(&self.budget.ids)));
        }
    }
}
