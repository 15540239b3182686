//! Token buckets of one kind, from `governor`, with a bucket for each key.
//!
//! Memory is bounded: full buckets are dropped. If [`BUCKETS_MAX`] are in use, all are dropped, which gives every client a full bucket.

use governor::{
    Quota, RateLimiter,
    clock::{Clock, DefaultClock},
    middleware::NoOpMiddleware,
    nanos::Nanos,
    state::{
        StateStore,
        keyed::{DashMapStateStore, ShrinkableKeyedStateStore},
    },
};
use parking_lot::RwLock;
use std::{
    convert::Infallible,
    num::NonZeroU32,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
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

/// For each key, the time at which its bucket is full again. `governor` cannot overdraw a bucket, so its limiter shares these times.
#[derive(Clone, Default)]
struct FullTimes(Arc<DashMapStateStore<u64>>);

impl StateStore for FullTimes {
    type Key = u64;

    fn measure_and_replace<T, F, E>(&self, key: &u64, replace: F) -> Result<T, E>
    where
        F: Fn(Option<Nanos>) -> Result<(T, Nanos), E>,
    {
        self.0.measure_and_replace(key, replace)
    }
}

impl ShrinkableKeyedStateStore<u64> for FullTimes {
    fn retain_recent(&self, drop_below: Nanos) {
        self.0.retain_recent(drop_below);
    }

    fn shrink_to_fit(&self) {
        self.0.shrink_to_fit();
    }

    fn len(&self) -> usize {
        self.0.len()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The buckets under one quota.
struct Limited {
    quota: Quota,
    limiter: RateLimiter<u64, FullTimes, DefaultClock, NoOpMiddleware>,
    full_at: FullTimes,
}

impl Limited {
    fn new(quota: Quota) -> Self {
        let full_at = FullTimes::default();
        Self { quota, limiter: RateLimiter::new(quota, full_at.clone(), DefaultClock::default()), full_at }
    }
}

/// The buckets of one kind.
pub(super) struct Buckets {
    /// `None` if there is no limit.
    of: RwLock<Option<Limited>>,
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
        if of.as_ref().map(|of| of.quota) != quota {
            *of = quota.map(Limited::new);
        }
    }

    /// Takes `count` tokens from the bucket of `key`, at most a full bucket.
    ///
    /// # Errors
    /// The time until there are enough tokens. Nothing was taken.
    pub(super) fn charge(&self, key: u64, count: usize) -> Result<(), Duration> {
        let Some(count) = NonZeroU32::new(u32::try_from(count).unwrap_or(u32::MAX)) else { return Ok(()) };
        let checked = match &*self.of.read() {
            Some(of) => of.limiter.check_key_n(&key, count.min(of.quota.burst_size())),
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

    /// Takes `count` tokens from the bucket of `key`, even if it has fewer. Charges then fail until the refill has made up for that.
    pub(super) fn overdraw(&self, key: u64, count: usize) {
        // Whether or not this succeeds, the bucket is not full afterward, so its time is in the future and can be postponed.
        let owed = if self.charge(key, count.min(1)).is_ok() { count.saturating_sub(1) } else { count };
        if let Some(of) = self.of.read().as_ref().filter(|_| owed > 0) {
            let refill = of.quota.replenish_interval() * u32::try_from(owed).unwrap_or(u32::MAX);
            let postpone = |at: Option<Nanos>| Ok::<_, Infallible>(((), at.unwrap_or_default() + refill));
            let Ok(()) = of.full_at.measure_and_replace(&key, postpone);
        }
    }

    /// Drops full buckets once they may be half of all. If too many are left, drops all.
    fn sweep(&self) {
        let guard = self.of.read();
        let Some(Limited { limiter: of, .. }) = &*guard else { return };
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
            if let Some(of) = &mut *self.of.write() {
                *of = Limited::new(of.quota);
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
            assert!(buckets.of.read().as_ref().unwrap().limiter.len() <= MAX + SWEEP_CHECK_INTERVAL as usize);
        }
    }

    #[test]
    fn an_overdrawn_bucket_rejects_charges_until_every_token_is_refilled() {
        const HOUR: Duration = Duration::from_secs(3_600);
        let ten = NonZeroU32::new(10).unwrap();
        let buckets = Buckets::new(Some(Quota::per_hour(NonZeroU32::MIN).allow_burst(ten)), BUCKETS_MAX);
        let wait_hours = || buckets.charge(1, 1).err().map(|wait| wait.div_duration_f64(HOUR).ceil());
        buckets.overdraw(1, 9);
        assert_eq!(wait_hours(), None);
        buckets.overdraw(1, 30);
        assert_eq!(wait_hours(), Some(31.0));
        buckets.overdraw(1, 5);
        assert_eq!(wait_hours(), Some(36.0));
        assert_eq!(buckets.charge(1, 0), Ok(()));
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
        let kept = buckets.of.read().as_ref().unwrap().limiter.len();
        assert!(kept <= 2 * SWEEP_MIN + SWEEP_CHECK_INTERVAL as usize, "{kept}");
    }
}
