//! Commit latency, from proposal to outcome, as a histogram with buckets that are a fifth apart.

use parking_lot::Mutex;
use rollcall_api::stats::DurationHistogram;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Four for each doubling, from a microsecond to an hour.
const BUCKETS: usize = 128;
/// The doublings that are exported as histogram buckets: from half a millisecond to eight seconds.
const EXPORTED_DOUBLINGS: std::ops::RangeInclusive<usize> = 9..=23;

/// The times since the start of the process. Recording one costs two atomic additions.
#[derive(Debug)]
pub(crate) struct CommitLatency {
    counts: [AtomicU64; BUCKETS],
    sum_us: AtomicU64,
    /// The counts when times were last taken.
    taken: Mutex<[u64; BUCKETS]>,
}

/// The p50 and p99 commit latency, µs. `None` if there was no command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CommitPercentiles {
    /// The p50 latency.
    pub p50_us: Option<u64>,
    /// The p99 latency.
    pub p99_us: Option<u64>,
}

impl CommitLatency {
    pub(crate) const fn new() -> Self {
        let counts = [const { AtomicU64::new(0) }; BUCKETS];
        Self { counts, sum_us: AtomicU64::new(0), taken: Mutex::new([0; BUCKETS]) }
    }

    pub(crate) fn record(&self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).max(1);
        let doubling = us.ilog2() as usize;
        let quarter = if doubling < 2 { 0 } else { (us >> (doubling - 2)) as usize & 3 };
        self.counts[(doubling * 4 + quarter).min(BUCKETS - 1)].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(us, Ordering::Relaxed);
    }

    fn counts(&self) -> [u64; BUCKETS] {
        std::array::from_fn(|bucket| self.counts[bucket].load(Ordering::Relaxed))
    }

    /// Sums up the times since the last call.
    pub(crate) fn take(&self) -> CommitPercentiles {
        let mut taken = self.taken.lock();
        let now = self.counts();
        let counts: Vec<u64> = now.iter().zip(&*taken).map(|(now, taken)| now - taken).collect();
        *taken = now;
        drop(taken);
        let all: u64 = counts.iter().sum();
        let percentile = |percent: u64| {
            let mut left = (all * percent).div_ceil(100);
            let bucket = counts.iter().position(|count| {
                left = left.saturating_sub(*count);
                left == 0
            })?;
            (all > 0).then(|| upper_bound_us(bucket))
        };
        CommitPercentiles { p50_us: percentile(50), p99_us: percentile(99) }
    }

    /// All times since the start, for the metrics.
    pub(crate) fn all(&self) -> DurationHistogram {
        let counts = self.counts();
        let mut begin = 0;
        let within = EXPORTED_DOUBLINGS.map(|doubling| {
            let end = doubling * 4;
            let count = counts[std::mem::replace(&mut begin, end)..end].iter().sum();
            (1 << doubling, count)
        });
        let buckets = within.collect();
        let overflow = counts[begin..].iter().sum();
        DurationHistogram { buckets, overflow, sum_us: self.sum_us.load(Ordering::Relaxed) }
    }
}

fn upper_bound_us(bucket: usize) -> u64 {
    ((5 + bucket as u64 % 4) << (bucket / 4)).div_ceil(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_right_to_a_fifth() {
        let times = CommitLatency::new();
        assert_eq!(times.take(), CommitPercentiles::default());
        (1..=1_000).for_each(|ms| times.record(Duration::from_millis(ms)));
        let CommitPercentiles { p50_us: Some(half), p99_us: Some(most) } = times.take() else { panic!("times") };
        assert!((500_000..=625_000).contains(&half), "{half}");
        assert!((990_000..=1_240_000).contains(&most), "{most}");
        assert_eq!(times.take(), CommitPercentiles::default(), "they were taken");
        let DurationHistogram { buckets, overflow, sum_us } = times.all();
        let up_to = |us: u64| buckets.iter().filter(|(bound, _)| *bound <= us).map(|(_, count)| count).sum::<u64>();
        assert_eq!((up_to(1 << 14), up_to(1 << 19), overflow, sum_us), (16, 524, 0, 500_500_000), "none is forgotten");
        times.record(Duration::ZERO);
        times.record(Duration::MAX);
        assert!(times.take().p50_us.is_some());
    }
}
