//! Keeps the rows that are read repeatedly in memory, decoded: records, contacts, and the start of each history.
//!
//! A row from the database costs a search in three trees, a checksum and a decoding. A new connection needs two rows for each friend.
//!
//! Every change of a row goes through [`UserCache::invalidate`] while readers wait. So the cache never has an outdated value, and no
//! response depends on what it has.

use super::{packed_ids::PackedIds, pieces::Pieces};
use crate::{
    limits::CACHE_ENTRY_BYTES,
    store::key::{self, UserRowKind},
};
use parking_lot::Mutex;
use quick_cache::{Weighter, unsync::Cache};
use rollcall_presence::{Session, UnixMs, UserId, UserRecord};
use std::sync::Arc;

/// A user's record, and its stored form. Unknown users are cached too: the time of a response must not distinguish them from known ones.
#[derive(Debug, Clone)]
pub(super) struct StoredRecord {
    pub(super) record: Option<Arc<UserRecord>>,
    pub(super) pieces: Pieces,
}

/// The time of a history entry. Each change of a user checks whether the oldest entry has expired.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryTime {
    pub(super) seq: u64,
    pub(super) at: UnixMs,
}

/// A value that can be cached.
pub(super) trait Cached: Clone {
    /// About how much memory it points to.
    fn heap_bytes(&self) -> usize;
}

impl Cached for StoredRecord {
    fn heap_bytes(&self) -> usize {
        let fixed = |record: &UserRecord| size_of::<UserRecord>() + record.sessions.capacity() * size_of::<Session>();
        // Its strings are held twice: stored and decoded.
        self.record.as_deref().map_or(0, fixed) + 2 * self.pieces.0.iter().map(|piece| piece.len()).sum::<usize>()
    }
}

impl Cached for Arc<PackedIds> {
    fn heap_bytes(&self) -> usize {
        self.bytes()
    }
}

impl Cached for HistoryTime {
    fn heap_bytes(&self) -> usize {
        0
    }
}

struct ByMemory;

impl<V: Cached> Weighter<UserId, V> for ByMemory {
    fn weight(&self, user: &UserId, value: &V) -> u64 {
        (CACHE_ENTRY_BYTES + user.len() + value.heap_bytes()) as u64
    }
}

/// A cache of one value per user. When it is full, rarely read values are evicted.
pub(super) struct ByUser<V>(Mutex<Cache<UserId, V, ByMemory>>);

impl<V: Cached> ByUser<V> {
    fn new(max_bytes: u64) -> Self {
        let expected = usize::try_from(max_bytes).unwrap_or(usize::MAX) / (4 * CACHE_ENTRY_BYTES);
        Self(Mutex::new(Cache::with_weighter(expected, max_bytes, ByMemory)))
    }

    pub(super) fn insert(&self, user: &UserId, value: V) {
        self.0.lock().insert(user.clone(), value);
    }

    fn remove(&mut self, user: &str) {
        self.0.get_mut().remove(user);
    }

    pub(super) fn get(&self, user: &UserId) -> Option<V> {
        self.0.lock().get(user).cloned()
    }

    /// Whether a value of this size fits without evicting another one.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        let cache = self.0.lock();
        cache.weight() + (CACHE_ENTRY_BYTES + bytes) as u64 <= cache.capacity()
    }
}

/// The cache of one partition.
pub(super) struct UserCache {
    max_bytes: u64,
    pub(super) records: ByUser<StoredRecord>,
    pub(super) contacts: ByUser<Arc<PackedIds>>,
    pub(super) history_times: ByUser<HistoryTime>,
}

impl UserCache {
    /// An empty cache. Its parts share `max_bytes` about as a user with 44 contacts needs them.
    pub(super) fn new(max_bytes: u64) -> Self {
        let share = max_bytes / 12;
        Self {
            max_bytes,
            records: ByUser::new(4 * share),
            contacts: ByUser::new(7 * share),
            history_times: ByUser::new(share),
        }
    }

    /// Drops what depends on the row at `key`, which changes. `is_new` says that there was no such row.
    pub(super) fn invalidate(&mut self, key: &[u8], is_new: bool) {
        let Some((user, kind)) = key::user_and_kind_of(key) else { return };
        if kind == UserRowKind::Record as u8 {
            self.records.remove(user);
        } else if kind == UserRowKind::Contact as u8 {
            self.contacts.remove(user);
        } else if kind == UserRowKind::History as u8 && !is_new {
            self.history_times.remove(user);
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.max_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_grows_no_further() {
        for max_bytes in [0, 10_000] {
            let cache = ByUser::new(max_bytes as u64);
            let users: Vec<_> = (0..1_000).map(|n| UserId::new(&format!("u{n}")).unwrap()).collect();
            users.iter().for_each(|user| cache.insert(user, HistoryTime { seq: 0, at: 0 }));
            let kept = users.iter().filter_map(|user| cache.get(user)).count();
            assert!((max_bytes / 2..=max_bytes).contains(&(kept * CACHE_ENTRY_BYTES)), "{kept}");
            assert!(!cache.has_room(CACHE_ENTRY_BYTES));
        }
    }
}
