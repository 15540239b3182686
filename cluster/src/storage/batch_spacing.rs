//! Decides when the WAL's next batch may start.
//!
//! A pause between batches lets more appends share a sync, and the messages that follow from it. That helps a busy node and a disk with
//! few IOPS. Elsewhere it only adds latency. See docs/decisions/0049-commit-latency.md.

use crate::base::limits::BATCH_SPACING_MS;
use std::time::{Duration, Instant};

/// Batches are spaced above this [load](BatchSpacing::load), at which one sync per append could not keep up.
const LOAD_MAX: f64 = 1.0;
/// Time constant of the load's moving average: 50 spaced batches, so that a burst of a few appends does not count.
const LOAD_WINDOW: Duration = Duration::from_millis(100);
/// A longer batch is a stall. The socket writers count as behind after the same delay.
const STALL: Duration = Duration::from_millis(10);
/// Stalls may take one part in this many of the time, which leaves the p99 latency alone.
const TIME_PER_STALL: u32 = 200;
/// Stalls of this total length are tolerated at once, because every disk has a few.
const STALL_BURST: Duration = Duration::from_millis(150);
/// A longer stall counts as this long, so that one outage of the disk does not space batches for hours. Quotas are given per second.
const STALL_COUNTED_MAX: Duration = Duration::from_secs(1);

/// The recent load and stalls of the WAL.
#[derive(Debug)]
pub(super) struct BatchSpacing {
    /// Appends per second times the duration of a batch, as a moving average. It estimates the share of the time for which the disk would
    /// be busy with one sync per append.
    load: f64,
    /// The stalls of unspaced batches, as a leaky bucket. A throttled disk syncs quickly until its quota is used up, and then stalls, so the
    /// load does not show its limit.
    stalled: Duration,
    last_end: Instant,
    is_spaced: bool,
}

impl BatchSpacing {
    pub(super) const fn new(now: Instant) -> Self {
        Self { load: 0.0, stalled: Duration::ZERO, last_end: now, is_spaced: false }
    }

    /// Records a batch, and returns the earliest start of the next one.
    ///
    /// `must_pause` is set after a batch that started with bulk work, which is due again at once and would keep the disk busy, and while
    /// the node is short of CPU time.
    pub(super) fn record(&mut self, began: Instant, ended: Instant, appends: usize, must_pause: bool) -> Instant {
        let (took, elapsed) = (ended - began, ended - self.last_end);
        self.last_end = ended;
        self.load *= (-elapsed.div_duration_f64(LOAD_WINDOW)).exp();
        self.load += appends as f64 * took.div_duration_f64(LOAD_WINDOW);
        self.stalled = self.stalled.saturating_sub(elapsed / TIME_PER_STALL);
        if took > STALL && !self.is_spaced {
            self.stalled += took.min(STALL_COUNTED_MAX);
        }
        self.is_spaced = must_pause || self.load > LOAD_MAX || self.stalled > STALL_BURST;
        if self.is_spaced { began + Duration::from_millis(BATCH_SPACING_MS) } else { began }
    }
}

#[cfg(test)]
#[path = "batch_spacing_tests.rs"]
mod tests;
