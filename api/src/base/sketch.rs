//! Finds the heaviest keys of the last minute in a fixed amount of memory.
//!
//! A key hashes to a bucket, which runs the Space-Saving algorithm on a few entries for each interval of the window. A key with over
//! 1/[`ENTRIES`] of its bucket's weight always has an entry. It reports only what it has counted since it got that entry, so no key is
//! blamed for the load of others.

use parking_lot::Mutex;
use std::{
    cmp::Reverse,
    collections::BTreeMap,
    hash::{BuildHasher, Hash, RandomState},
};

/// The time that a sketch covers, including the current, incomplete interval.
pub const WINDOW_S: u64 = 60;
const INTERVALS: usize = 12;
const INTERVAL_MS: u64 = WINDOW_S * 1_000 / INTERVALS as u64;
/// Enough to find a key with about 0.2% of the weight, and for threads to rarely need the same lock.
const BUCKETS: usize = 64;
/// Per bucket and interval: few enough for a linear search.
const ENTRIES: usize = 8;

#[derive(Debug)]
struct Entry<K, const N: usize> {
    hash: u64,
    /// The weight of this key and of all that had the entry before it. The lowest is replaced first.
    priority: u64,
    key: K,
    counts: [u64; N],
}

#[derive(Debug)]
struct Interval<K, const N: usize> {
    number: u64,
    entries: Vec<Entry<K, N>>,
}

/// Keeps `N` counts for each heavy key. The first is the key's weight.
#[derive(Debug)]
pub struct Sketch<K, const N: usize> {
    buckets: Box<[Mutex<[Interval<K, N>; INTERVALS]>]>,
    /// Keyed, so that a client cannot choose a bucket or collide with another key.
    hasher: RandomState,
}

impl<K, const N: usize> Default for Sketch<K, N> {
    fn default() -> Self {
        let bucket = |_| Mutex::new(std::array::from_fn(|_| Interval { number: 0, entries: Vec::new() }));
        Self { buckets: (0..BUCKETS).map(bucket).collect(), hasher: RandomState::new() }
    }
}

impl<K: Clone + Hash + Ord, const N: usize> Sketch<K, N> {
    /// Adds to the counts of `key`. `now_ms` is the time of a monotonic clock.
    pub fn add(&self, key: &K, counts: [u64; N], now_ms: u64) {
        let (hash, current) = (self.hasher.hash_one(key), now_ms / INTERVAL_MS);
        let mut bucket = self.buckets[hash as usize % BUCKETS].lock();
        let Interval { number, entries } = &mut bucket[current as usize % INTERVALS];
        if *number < current {
            *number = current;
            entries.clear();
        }
        if let Some(entry) = entries.iter_mut().find(|entry| entry.hash == hash) {
            entry.priority += counts[0];
            accumulate(&mut entry.counts, counts);
        } else if entries.len() < ENTRIES {
            entries.push(Entry { hash, priority: counts[0], key: key.clone(), counts });
        } else if let Some(lowest) = entries.iter_mut().min_by_key(|entry| entry.priority) {
            *lowest = Entry { hash, priority: lowest.priority + counts[0], key: key.clone(), counts };
        }
    }

    /// The [`heaviest`] keys of the window that ends now.
    pub fn top(&self, limit: usize, now_ms: u64) -> Vec<(K, [u64; N])> {
        let oldest = (now_ms / INTERVAL_MS).saturating_sub(INTERVALS as u64 - 1);
        let mut rows = Vec::new();
        for bucket in &self.buckets {
            for interval in bucket.lock().iter().filter(|interval| interval.number >= oldest) {
                rows.extend(interval.entries.iter().map(|entry| (entry.key.clone(), entry.counts)));
            }
        }
        heaviest(rows, limit)
    }
}

/// Sums the rows of each key, and returns up to `limit` keys, heaviest first.
#[must_use]
pub fn heaviest<K: Ord, const N: usize>(rows: Vec<(K, [u64; N])>, limit: usize) -> Vec<(K, [u64; N])> {
    let mut sums = BTreeMap::new();
    for (key, counts) in rows {
        accumulate(sums.entry(key).or_insert([0; N]), counts);
    }
    let mut rows: Vec<_> = sums.into_iter().filter(|(_, counts)| counts[0] > 0).collect();
    rows.sort_by_key(|(_, counts)| Reverse(counts[0]));
    rows.truncate(limit);
    rows
}

fn accumulate<const N: usize>(sums: &mut [u64; N], counts: [u64; N]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum = sum.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_million_keys_add_no_memory_and_do_not_hide_a_heavy_one() {
        let sketch = Sketch::<u64, 1>::default();
        for n in 1..=1_000_000 {
            // Key 0 begins in the middle of an interval, when all entries are taken.
            sketch.add(&if n > 550_000 && n % 100 == 0 { 0 } else { n }, [1], n / 20);
        }
        let top = sketch.top(2, 50_000);
        assert!(matches!(top[..], [(0, [4_400..=4_500]), (_, [1])]), "{top:?}");
        for bucket in &sketch.buckets {
            assert!(bucket.lock().iter().all(|interval| interval.entries.capacity() <= ENTRIES));
        }
    }

    #[test]
    fn counts_add_up_and_leave_with_the_window() {
        let sketch = Sketch::default();
        for (key, counts, at) in [("a", [5, 1], 0), ("b", [3, 9], 30_000), ("a", [1, 1], 59_999)] {
            sketch.add(&key, counts, at);
        }
        assert_eq!(sketch.top(9, 59_999), [("a", [6, 2]), ("b", [3, 9])]);
        sketch.add(&"a", [1, 0], 60_000);
        assert_eq!(sketch.top(9, 60_000), [("b", [3, 9]), ("a", [2, 1])]);
        assert_eq!(sketch.top(9, 120_000), []);
    }
}
