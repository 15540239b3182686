//! Recent latencies and their percentiles.

use std::{collections::VecDeque, time::Duration};
use tokio::time::Instant;

/// Latencies with the times at which they were recorded, oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Samples(VecDeque<(Instant, Duration)>);

impl Samples {
    pub(crate) fn push(&mut self, latency: Duration, now: Instant) {
        self.0.push_back((now, latency));
    }

    /// Drops the samples that are older than `age`.
    pub(crate) fn expire(&mut self, age: Duration, now: Instant) {
        while self.0.pop_front_if(|(at, _)| now - *at > age).is_some() {}
    }

    pub(crate) fn keep_newest(&mut self, count: usize) {
        self.0.drain(..self.0.len().saturating_sub(count));
    }

    pub(crate) fn percentile(&self, percent: usize) -> Option<Duration> {
        percentile(self.0.iter().map(|(_, latency)| *latency), percent)
    }

    /// When a latency above `limit` was last recorded.
    pub(crate) fn last_above(&self, limit: Duration) -> Option<Instant> {
        self.0.iter().rfind(|(_, latency)| *latency > limit).map(|(at, _)| *at)
    }
}

/// The nearest-rank percentile. The median of two values is the smaller one.
pub(crate) fn percentile(values: impl Iterator<Item = Duration>, percent: usize) -> Option<Duration> {
    let mut values: Vec<Duration> = values.collect();
    let rank = (values.len() * percent).div_ceil(100).checked_sub(1)?;
    Some(*values.select_nth_unstable(rank).1)
}
