//! Deadlines that allow for pauses of this process.
//!
//! When a tick is late (a paused process, a busy CPU), no heartbeats could be received in the meantime. The delay therefore does not
//! count as silence: all deadlines shift by it.

use crate::limits::TICK_LATE_MAX_MS;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

/// One deadline per key at most. All times are milliseconds of the caller's monotonic clock.
#[derive(Debug)]
pub struct Deadlines<K> {
    by_time: BTreeSet<(u64, K)>,
    by_key: BTreeMap<K, u64>,
    ticked_at: u64,
    every_ms: u64,
    shift_ms: u64,
}

impl<K: Ord + Clone> Deadlines<K> {
    /// Creates an empty set. The caller must tick every `every_ms`, starting at `now`.
    #[must_use]
    pub fn new(now: u64, every_ms: u64) -> Self {
        Self { by_time: BTreeSet::new(), by_key: BTreeMap::new(), ticked_at: now, every_ms, shift_ms: 0 }
    }

    /// Sets or replaces the deadline of `key`. Costs O(log n).
    pub fn set(&mut self, key: K, at: u64) {
        self.clear(&key);
        let own = at.saturating_sub(self.shift_ms);
        self.by_time.insert((own, key.clone()));
        self.by_key.insert(key, own);
    }

    /// Removes the deadline of `key`.
    pub fn clear(&mut self, key: &K) {
        if let Some(at) = self.by_key.remove(key) {
            self.by_time.remove(&(at, key.clone()));
        }
    }

    /// Whether `key` has a deadline.
    #[must_use]
    pub fn contains(&self, key: &K) -> bool {
        self.by_key.contains_key(key)
    }

    /// Removes and returns the keys that are due at `now`, at most `limit` of them; the rest stay due. A tick that is
    /// over a second late first moves every deadline by its delay.
    pub fn tick(&mut self, now: u64, limit: usize) -> Vec<K> {
        let late = now.saturating_sub(self.ticked_at).saturating_sub(self.every_ms);
        if late > TICK_LATE_MAX_MS {
            self.shift_ms = self.shift_ms.saturating_add(late);
        }
        self.ticked_at = self.ticked_at.max(now);
        let own_now = now.saturating_sub(self.shift_ms);
        let mut due = Vec::new();
        while due.len() < limit && self.by_time.first().is_some_and(|(at, _)| *at <= own_now) {
            if let Some((_, key)) = self.by_time.pop_first() {
                self.by_key.remove(&key);
                due.push(key);
            }
        }
        due
    }

    /// Call this instead of [`tick`](Self::tick) while heartbeats cannot be received. The time until `now` does not count, and no
    /// deadline expires.
    pub fn pause_until(&mut self, now: u64) {
        self.shift_ms = self.shift_ms.saturating_add(now.saturating_sub(self.ticked_at));
        self.ticked_at = self.ticked_at.max(now);
    }

    /// Converts the caller's `now` into the time that deadlines are kept in, which leaves out pauses.
    #[must_use]
    pub fn unpaused_time(&self, now: u64) -> u64 {
        now.saturating_sub(self.shift_ms)
    }

    /// The earliest deadline.
    #[must_use]
    pub fn first(&self) -> Option<u64> {
        self.by_time.first().map(|(at, _)| at.saturating_add(self.shift_ms))
    }

    /// How many deadlines are set.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether none is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn due_deadlines_are_returned_in_time_order() {
        let mut deadlines = Deadlines::new(0, 100);
        deadlines.set("b", 200);
        deadlines.set("a", 150);
        deadlines.set("c", 900);
        deadlines.set("b", 120);
        assert_eq!(deadlines.tick(100, 10), Vec::<&str>::new());
        assert_eq!(deadlines.tick(200, 10), vec!["b", "a"]);
        deadlines.clear(&"c");
        assert_eq!(deadlines.tick(1_000, 10), Vec::<&str>::new());
        assert!(deadlines.is_empty());
    }

    #[test]
    fn a_late_tick_moves_every_deadline_by_its_delay() {
        let mut deadlines = Deadlines::new(0, 1_000);
        deadlines.set("a", 5_000);
        assert!(deadlines.tick(61_000, 10).is_empty(), "60 s of pause are not silence");
        deadlines.set("b", 66_500);
        for second in 62..65 {
            assert!(deadlines.tick(second * 1_000, 10).is_empty(), "{second}");
        }
        assert_eq!(deadlines.tick(65_000, 10), vec!["a"]);
        assert!(deadlines.tick(66_000, 10).is_empty());
        assert_eq!(deadlines.tick(67_000, 10), vec!["b"], "set after the pause: not moved by it");
    }

    #[test]
    fn a_pause_postpones_existing_deadlines_but_not_those_set_during_it() {
        let mut deadlines = Deadlines::new(0, 100);
        deadlines.set("before", 500);
        for now in 1..=100 {
            deadlines.pause_until(now * 100);
        }
        deadlines.set("meanwhile", 10_400);
        assert_eq!(deadlines.unpaused_time(10_000), 0);
        assert_eq!(deadlines.tick(10_100, 10), Vec::<&str>::new());
        assert_eq!(deadlines.tick(10_400, 10), vec!["meanwhile"]);
        assert_eq!(deadlines.tick(10_500, 10), vec!["before"]);
    }

    #[test]
    fn a_tick_returns_no_more_deadlines_than_requested() {
        let mut deadlines = Deadlines::new(0, 100);
        for key in 0..10 {
            deadlines.set(key, 50);
        }
        assert_eq!(deadlines.tick(100, 4).len(), 4);
        assert_eq!(deadlines.tick(200, 40).len(), 6);
    }
}
