//! The keys whose items a receiver rejects, each with its own retry schedule. Pure, like `backoff`.

use super::backoff::{FIRST_DELAY_MS, delay_ms};
use rollcall_presence::UnixMs;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
struct Rejection {
    since: UnixMs,
    /// The newest version that is known.
    version: u64,
    failures: u32,
    /// The next attempt is at `due`, or at `earliest` for a newer version.
    earliest: u64,
    due: u64,
}

/// The rejected keys of one sender.
#[derive(Debug)]
pub(super) struct Rejections<K> {
    keys: BTreeMap<K, Rejection>,
    /// Whether keys were added or removed since the caller last stored them.
    pub(super) is_dirty: bool,
}

impl<K: Ord + Clone> Rejections<K> {
    /// The stored keys, each with the time since which the receiver has lacked its item. All are due.
    pub(super) fn load(stored: impl IntoIterator<Item = (K, UnixMs)>) -> Self {
        let keys = stored.into_iter().map(|(key, since)| (key, Rejection { since, ..Rejection::default() }));
        Self { keys: keys.collect(), is_dirty: false }
    }

    /// Records a failed attempt and schedules the next. `since` counts only for a new key.
    pub(super) fn fail(&mut self, key: K, version: u64, since: UnixMs, now: u64, random: u64) {
        self.is_dirty |= !self.keys.contains_key(&key);
        let rejection = self.keys.entry(key).or_insert(Rejection { since, ..Rejection::default() });
        rejection.version = version;
        rejection.failures = rejection.failures.saturating_add(1);
        rejection.earliest = now + FIRST_DELAY_MS;
        rejection.due = now + delay_ms(rejection.failures, random);
    }

    /// Returns whether `key` is rejected. If so, a newer version restarts its schedule.
    pub(super) fn intercept(&mut self, key: &K, version: u64) -> bool {
        let Some(rejection) = self.keys.get_mut(key) else { return false };
        if version > rejection.version {
            (rejection.version, rejection.failures, rejection.due) = (version, 0, rejection.earliest);
        }
        true
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.is_dirty |= self.keys.remove(key).is_some();
    }

    /// Up to `limit` keys to retry now. Those with the fewest failures come first, so a newer version does not wait for the rest.
    pub(super) fn due(&self, now: u64, limit: usize) -> Vec<K> {
        let mut due: Vec<_> = self.keys.iter().filter(|(_, rejection)| rejection.due <= now).collect();
        due.sort_by_key(|(_, rejection)| rejection.failures);
        due.into_iter().take(limit).map(|(key, _)| key.clone()).collect()
    }

    /// Whether the newest known version of `key` has not been tried yet.
    pub(super) fn is_untried(&self, key: &K) -> bool {
        self.keys.get(key).is_some_and(|rejection| rejection.failures == 0)
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.keys.contains_key(key)
    }

    /// Each key with the time since which the receiver has lacked its item.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&K, UnixMs)> {
        self.keys.iter().map(|(key, rejection)| (key, rejection.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_version_is_retried_soon_and_keeps_the_age_of_the_first() {
        let mut rejections = Rejections::load([("a", 100)]);
        assert_eq!(rejections.due(0, 10), ["a"]);
        for _ in 0..10 {
            rejections.fail("a", 7, 200, 0, 0);
        }
        assert!(rejections.intercept(&"a", 7) && !rejections.intercept(&"b", 8));
        assert!(rejections.due(60_000, 10).is_empty());
        assert!(rejections.intercept(&"a", 8));
        assert_eq!((rejections.due(4_999, 10).len(), rejections.due(5_000, 10).len()), (0, 1));
        assert_eq!((Vec::from_iter(rejections.iter()), rejections.is_dirty), (vec![(&"a", 100)], false));
        rejections.remove(&"a");
        assert!(rejections.is_dirty);
    }
}
