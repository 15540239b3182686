//! The histogram of a route's response times. Unlike the library's histogram, its buckets can be read, and recording takes no lock.

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, TypedMetric},
};
use std::{
    array, fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// Upper bounds of the exported buckets, µs: from a read in memory to the longest wait for a quorum.
const EXPORTED_BOUNDS_US: [u64; 12] =
    [500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 2_500_000, 10_000_000];
/// Each exported bucket is counted in this many equal parts, so that a percentile is close to the true value.
const PARTS: usize = 10;
/// The number of parts. One more counter holds the times above the last bound.
const BOUNDED: usize = EXPORTED_BOUNDS_US.len() * PARTS;

/// The upper bound of each part, µs.
static BOUNDS_US: [u64; BOUNDED] = {
    let (mut bounds, mut at) = ([0; BOUNDED], 0);
    while at < BOUNDED {
        let lower = if at < PARTS { 0 } else { EXPORTED_BOUNDS_US[at / PARTS - 1] };
        bounds[at] = lower + (EXPORTED_BOUNDS_US[at / PARTS] - lower) * (at % PARTS + 1) as u64 / PARTS as u64;
        at += 1;
    }
    bounds
};

/// A histogram of response times. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct LatencyHistogram(Arc<Counters>);

#[derive(Debug)]
struct Counters {
    parts: [AtomicU64; BOUNDED + 1],
    sum_us: AtomicU64,
}

impl Default for LatencyHistogram {
    fn default() -> Self {
        Self(Arc::new(Counters { parts: array::from_fn(|_| AtomicU64::new(0)), sum_us: AtomicU64::new(0) }))
    }
}

impl LatencyHistogram {
    pub(super) fn record(&self, elapsed: Duration) {
        let us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        self.0.parts[BOUNDS_US.partition_point(|bound| *bound < us)].fetch_add(1, Ordering::Relaxed);
        self.0.sum_us.fetch_add(us, Ordering::Relaxed);
    }

    pub(super) fn counts(&self) -> LatencyCounts {
        LatencyCounts(array::from_fn(|at| self.0.parts[at].load(Ordering::Relaxed)))
    }
}

impl TypedMetric for LatencyHistogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for LatencyHistogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let (counts, seconds) = (self.counts(), |us: u64| us as f64 / 1e6);
        let bounds = EXPORTED_BOUNDS_US.into_iter().map(seconds).chain([f64::INFINITY]);
        let buckets: Vec<(f64, u64)> = bounds.zip(counts.0.chunks(PARTS).map(|parts| parts.iter().sum())).collect();
        let sum = seconds(self.0.sum_us.load(Ordering::Relaxed));
        encoder.encode_histogram::<NoLabelSet>(sum, counts.total(), &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}

/// The counts of one or more histograms at one moment.
#[derive(Debug, Clone)]
pub(super) struct LatencyCounts([u64; BOUNDED + 1]);

impl Default for LatencyCounts {
    fn default() -> Self {
        Self([0; BOUNDED + 1])
    }
}

impl LatencyCounts {
    pub(super) fn plus(&self, other: &Self) -> Self {
        Self(array::from_fn(|at| self.0[at] + other.0[at]))
    }

    pub(super) fn since(&self, earlier: &Self) -> Self {
        Self(array::from_fn(|at| self.0[at].saturating_sub(earlier.0[at])))
    }

    pub(super) fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The upper bound of the part that holds the 99th percentile, µs, and at most the last bound. `None` if nothing was counted.
    pub(super) fn p99_us(&self) -> Option<u64> {
        let (rank, mut seen) = ((self.total() * 99).div_ceil(100).max(1), 0);
        let part = self.0.iter().position(|count| {
            seen += count;
            seen >= rank
        })?;
        Some(BOUNDS_US[part.min(BOUNDED - 1)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::{encoding::prometheus_text, metrics::histogram::Histogram, registry::Registry};

    #[test]
    fn the_p99_ignores_the_slowest_percent_and_earlier_times() {
        let histogram = LatencyHistogram::default();
        assert_eq!(histogram.counts().p99_us(), None);
        (0..99).for_each(|_| histogram.record(Duration::from_micros(2_900)));
        histogram.record(Duration::from_secs(2));
        let earlier = histogram.counts();
        assert_eq!(earlier.p99_us(), Some(3_000));
        histogram.record(Duration::from_secs(60));
        assert_eq!(histogram.counts().since(&earlier).p99_us(), Some(10_000_000));
    }

    #[test]
    fn it_is_exported_like_the_histogram_of_the_library() {
        let own = LatencyHistogram::default();
        let library = Histogram::new([0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0]);
        // These times add up without rounding errors.
        for elapsed in [0, 15_625, 250_000, 265_625, 10_000_000, 11_000_000].map(Duration::from_micros) {
            own.record(elapsed);
            library.observe(elapsed.as_secs_f64());
        }
        let [mut with_own, mut with_library] = [Registry::default(), Registry::default()];
        with_own.register("latency", "Latency", own);
        with_library.register("latency", "Latency", library);
        let [own, library] = [with_own, with_library].map(|registry| {
            let mut text = String::new();
            prometheus_text::encode(&mut text, &registry).unwrap();
            text
        });
        assert_eq!(own, library);
    }
}
