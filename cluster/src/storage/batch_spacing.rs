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
/// How long batches are spaced after a single stall: one accounting period of Linux's I/O throttling.
const HOLD_MIN: Duration = Duration::from_millis(100);
/// The same after repeated stalls. A throttled disk then stalls for about 0.2% of the time, which leaves the p99 latency alone.
const HOLD_MAX: Duration = Duration::from_secs(30);
/// Reaches [`HOLD_MAX`] after five repetitions.
const HOLD_GROWTH: u32 = 4;
/// A stall this soon after the end of a hold counts as its consequence.
const REPEAT_WINDOW: Duration = Duration::from_millis(500);

/// The recent load and stalls of the WAL.
#[derive(Debug)]
pub(super) struct BatchSpacing {
    /// Appends per second times the duration of a batch, as a moving average. This is the share of the time for which the disk would be
    /// busy if each append had its own sync, so it does not fall because batches are spaced.
    load: f64,
    last_end: Instant,
    is_spaced: bool,
    /// The end and the length of the latest hold: a period of spacing after a stall.
    hold: Option<(Instant, Duration)>,
}

impl BatchSpacing {
    pub(super) const fn new(now: Instant) -> Self {
        Self { load: 0.0, last_end: now, is_spaced: false, hold: None }
    }

    /// Records a batch, and returns the earliest start of the next one.
    ///
    /// A batch with bulk work is always followed by a pause. Such work is due again at once, and would keep the disk busy.
    pub(super) fn record(&mut self, began: Instant, ended: Instant, appends: usize, has_bulk: bool) -> Instant {
        let (took, decay) = (ended - began, (-(ended - self.last_end).div_duration_f64(LOAD_WINDOW)).exp());
        self.load = self.load * decay + appends as f64 * took.div_duration_f64(LOAD_WINDOW);
        self.last_end = ended;
        if took > STALL && !self.is_spaced {
            self.start_hold(began, ended);
        }
        self.is_spaced = has_bulk || self.load > LOAD_MAX || self.hold.is_some_and(|(until, _)| ended < until);
        if self.is_spaced { began + Duration::from_millis(BATCH_SPACING_MS) } else { began }
    }

    /// A throttled disk syncs quickly until its quota is used up, and then stalls. The load does not show that limit. Only a stall that
    /// returns whenever the spacing ends does.
    fn start_hold(&mut self, began: Instant, ended: Instant) {
        let length = match self.hold {
            Some((until, length)) if began < until + REPEAT_WINDOW => (length * HOLD_GROWTH).min(HOLD_MAX),
            _ => HOLD_MIN,
        };
        self.hold = Some((ended + length, length));
    }
}

#[cfg(test)]
#[path = "batch_spacing_tests.rs"]
mod tests;
