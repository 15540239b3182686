//! Token buckets of one kind, from `governor`, with a bucket for each key.
//!
//! Memory is bounded: full buckets are dropped. If [`BUCKETS_MAX`] are in use, all are dropped, which gives every client a full bucket.

use governor::{
    DefaultKeyedRateLimiter, Quota, RateLimiter,
    clock::{Clock, DefaultClock},
};
use parking_lot::RwLock;
use std::{
    num::NonZeroU32,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

/// The largest number of buckets of one kind. A bucket takes about 40 bytes, so this is 10 MiB. A node never serves more users or
/// addresses within the few seconds that a bucket takes to refill.
pub(super) const BUCKETS_MAX: usize = 1 << 18;
/// The smallest number of buckets that is worth a sweep for full ones.
const SWEEP_MIN: usize = 4_096;
/// How many charges pass before the number of buckets is checked again.
const SWEEP_CHECK_INTERVAL: u32 = 1_024;

/// `None` if there is no limit.
pub(super) fn quota(per_s: u32, burst: u32) -> Option<Quota> {
    Some(Quota::per_second(NonZeroU32::new(per_s)?).allow_burst(NonZeroU32::new(burst)?))
}

/// The buckets of one kind.
pub(super) struct Buckets {
    /// `None` if there is no limit.
    of: RwLock<Option<(Quota, DefaultKeyedRateLimiter<u64>)>>,
    charges: AtomicU32,
    /// The number of buckets after the last sweep.
    left: AtomicU32,
    max: usize,
}

impl Buckets {
    pub(super) fn new(quota: Option<Quota>, max: usize) -> Self {
        let buckets = Self { of: RwLock::default(), charges: AtomicU32::new(0), left: AtomicU32::new(0), max };
        buckets.set_quota(quota);
        buckets
    }

    /// A different quota starts with full buckets.
    pub(super) fn set_quota(&self, quota: Option<Quota>) {
        let mut of = self.of.write();
        if of.as_ref().map(|(current, _)| *current) != quota {
            *of = quota.map(|quota| (quota, RateLimiter::dashmap(quota)));
        }
    }

    /// Takes `count` tokens from the bucket of `key`, at most a full bucket.
    ///
    /// # Errors
    /// The time until there are enough tokens. Nothing was taken.
    pub(super) fn charge(&self, key: u64, count: usize) -> Result<(), Duration> {
        let Some(count) = NonZeroU32::new(u32::try_from(count).unwrap_or(u32::MAX)) else { return Ok(()) };
        let checked = match &*self.of.read() {
            Some((quota, of)) => of.check_key_n(&key, count.min(quota.burst_size())),
            None => return Ok(()),
        };
        if self.charges.fetch_add(1, Ordering::Relaxed) % SWEEP_CHECK_INTERVAL == SWEEP_CHECK_INTERVAL - 1 {
            self.sweep();
        }
        match checked {
            Ok(Err(until)) => Err(until.wait_time_from(DefaultClock::default().now())),
            // `count` never exceeds a full bucket, so the other error cannot happen.
            Ok(Ok(())) | Err(_) => Ok(()),
        }
    }

    /// Takes `count` tokens from the bucket of `key`, or all of them if there are fewer.
    pub(super) fn take(&self, key: u64, count: usize) {
        let (mut owed, mut part) = (count, count);
        while owed > 0 && part > 0 {
            match self.charge(key, part.min(owed)) {
                Ok(()) => owed -= part.min(owed),
                Err(_) => part /= 2,
            }
        }
    }

    /// Drops full buckets once they may be half of all. If too many are left, drops all.
    fn sweep(&self) {
        let guard = self.of.read();
        let Some((_, of)) = &*guard else { return };
        let floor = SWEEP_MIN.max(self.left.load(Ordering::Relaxed) as usize * 2).min(self.max);
        if of.len() < floor {
            return;
        }
        of.retain_recent();
        of.shrink_to_fit();
        let left = of.len();
        drop(guard);
        if left >= self.max {
            tracing::warn!(buckets = left, "too many active users or addresses; resetting all rate limit buckets");
            if let Some((quota, of)) = &mut *self.of.write() {
                *of = RateLimiter::dashmap(*quota);
            }
        }
        self.left.store(u32::try_from(left).unwrap_or(u32::MAX), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_buckets_is_bounded() {
        const MAX: usize = 5_000;
        let buckets = Buckets::new(quota(1, 1_000_000), MAX);
        for key in 0..10 * MAX as u64 {
            // No bucket is full again during the test.
            buckets.charge(key, 1_000).unwrap();
            assert!(buckets.of.read().as_ref().unwrap().1.len() <= MAX + SWEEP_CHECK_INTERVAL as usize);
        }
    }

    #[test]
    fn a_reload_refills_buckets_only_if_their_quota_changes() {
        let hourly = |count| NonZeroU32::new(count).map(Quota::per_hour);
        let buckets = Buckets::new(None, BUCKETS_MAX);
        for (count, allowed) in [(2, 2), (2, 0), (3, 3), (0, 10)] {
            buckets.set_quota(hourly(count));
            assert_eq!((0..10).filter(|_| buckets.charge(1, 1).is_ok()).count(), allowed);
        }
    }

    #[test]
    fn full_buckets_are_forgotten() {
        let buckets = Buckets::new(quota(1_000_000, 1), BUCKETS_MAX);
        for key in 0..20 * SWEEP_MIN as u64 {
            let _ = buckets.charge(key, 1);
        }
        let kept = buckets.of.read().as_ref().unwrap().1.len();
        assert!(kept <= 2 * SWEEP_MIN + SWEEP_CHECK_INTERVAL as usize, "{kept}");
    }
}
