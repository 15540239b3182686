//! Decides whether one series of latencies has stood out from others for long enough.

use crate::base::{
    limits::{HEALTH_WINDOW, SLOW_AFTER, SLOW_FACTOR, SLOW_PERCENTILE, STILL_SLOW_FACTOR},
    samples::Samples,
};
use std::time::Duration;
use tokio::time::Instant;

/// The round trips to one peer, or the syncs of this node.
#[derive(Debug, Default)]
pub(super) struct LatencySeries {
    pub(super) samples: Samples,
    /// Since when it has stood out without a break.
    since: Option<Instant>,
    /// While it is an outlier: its last slow sample, and its latency then.
    confirmed: Option<(Instant, Duration)>,
}

impl LatencySeries {
    pub(super) fn latency(&self) -> Option<Duration> {
        self.samples.percentile(SLOW_PERCENTILE)
    }

    /// Returns the latency if the series is an outlier. It becomes one once slow samples span [`SLOW_AFTER`], and stays one until a
    /// whole window has none. A `floor` of zero turns this off.
    pub(super) fn compare(&mut self, others: Option<Duration>, floor: Duration, now: Instant) -> Option<Duration> {
        let factor = if self.confirmed.is_some() { STILL_SLOW_FACTOR } else { SLOW_FACTOR };
        let limit = others.filter(|_| !floor.is_zero()).map(|others| others.saturating_mul(factor).max(floor));
        let slow =
            limit.and_then(|limit| self.samples.last_above(limit).zip(self.latency().filter(|own| *own > limit)));
        match slow {
            None => self.since = None,
            Some((at, _)) => {
                if at - *self.since.get_or_insert(at) >= SLOW_AFTER || self.confirmed.is_some() {
                    self.confirmed = slow;
                }
            }
        }
        self.confirmed.take_if(|(at, _)| now - *at > HEALTH_WINDOW);
        self.confirmed.map(|(_, latency)| latency)
    }
}
