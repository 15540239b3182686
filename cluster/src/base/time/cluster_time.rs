//! The cluster time: the median of the clocks of a majority of the members.
//!
//! The placement leader responds to each heartbeat with the median time. Between responses this node adds what its monotonic clock has
//! measured, so setting the wall clock has no effect. The current time is never behind the time that the leader reported. It may be ahead
//! by up to the latency of the request. After a jump of this node's wall clock against the monotonic one the current time is unknown until
//! the next response, because the machine may have been suspended.

use super::wall_clock::{WallClock, unix_ms};
use parking_lot::Mutex;
use rollcall_presence::{UnixMs, ledger::is_ahead};
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The number of responses that are kept. The latest time among them counts, because a delayed heartbeat makes a clock look slow.
const SAMPLES: usize = 3;
/// How far this node's wall clock may move against the monotonic one before that counts as a jump, ms. Slewing takes hours for that much.
pub(crate) const JUMP_MS: u64 = 1_000;

/// How long the wall clock of a node without peers must run steadily after a jump before it is trusted, ms. A clock that was set wrong is
/// often corrected within seconds.
const STEADY_MS: u64 = 25_000;

/// Earliest time that a clock shows after it was set, ms since the epoch: the year 2020. A machine without a clock battery starts years
/// earlier, and its clock must not put the time back.
const VALID_MIN_MS: UnixMs = 1_577_836_800_000;

/// The difference between a clock and this node's monotonic clock, ms.
type Offset = i64;

/// A response of the placement leader about the median clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClockSample {
    median: Offset,
    /// This node's wall clock when it sent the request.
    local: Offset,
}

/// The latest responses, oldest first.
#[derive(Debug, Default)]
struct ClockSamples(VecDeque<ClockSample>);

impl ClockSamples {
    fn push(&mut self, sample: ClockSample) {
        if self.0.len() >= SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    /// The median clock, from the responses since the last jump of this node's wall clock, which shows `local` now.
    fn median(&self, local: Offset) -> Option<Offset> {
        self.0.iter().filter(|sample| sample.local.abs_diff(local) <= JUMP_MS).map(|sample| sample.median).max()
    }
}

/// The current time, for everything on this node that depends on it.
pub(crate) struct ClusterTime {
    started: Instant,
    wall_clock: WallClock,
    samples: Mutex<ClockSamples>,
    /// The offset of this node's wall clock after its last jump, and when that was noticed.
    last_jump: Mutex<(Offset, Option<Instant>)>,
}

impl Default for ClusterTime {
    fn default() -> Self {
        Self::new(Arc::new(unix_ms))
    }
}

impl ClusterTime {
    /// Creates the cluster time. Until the first response, only `wall_clock` is known.
    #[must_use]
    pub(crate) fn new(wall_clock: WallClock) -> Self {
        let last_jump = Mutex::new((offset(wall_clock(), Duration::ZERO), None));
        Self { started: Instant::now(), wall_clock, samples: Mutex::default(), last_jump }
    }

    /// This node's wall clock against its monotonic one. Callers read it when they request the median time.
    pub(crate) fn local(&self) -> Offset {
        offset((self.wall_clock)(), self.started.elapsed())
    }

    /// Whether the wall clock, which has the offset `local`, has run steadily for a while. A node without peers relies on that.
    pub(crate) fn is_steady(&self, local: Offset) -> bool {
        let mut last_jump = self.last_jump.lock();
        if last_jump.0.abs_diff(local) > JUMP_MS {
            *last_jump = (local, Some(Instant::now()));
        }
        last_jump.1.is_none_or(|at| at.elapsed() >= Duration::from_millis(STEADY_MS))
    }

    /// The median clock showed `median` at some time after `sent_at`, when this node's own clock had the offset `local`.
    pub(crate) fn sample(&self, local: Offset, sent_at: Instant, median: UnixMs) {
        if median < VALID_MIN_MS {
            return;
        }
        let median = offset(median, sent_at.saturating_duration_since(self.started));
        self.samples.lock().push(ClockSample { median, local });
    }

    /// The current median time, if known.
    pub(crate) fn median(&self) -> Option<UnixMs> {
        self.median_at((self.wall_clock)(), self.started.elapsed())
    }

    /// The same, when this node's wall clock shows `local`, and `elapsed` since the start.
    fn median_at(&self, local: UnixMs, elapsed: Duration) -> Option<UnixMs> {
        let median = self.samples.lock().median(offset(local, elapsed))?;
        Some(millis(elapsed).saturating_add_signed(median))
    }

    /// The current time, for uses that cannot tolerate even a brief error. Right after this node's clock has jumped, the median clock is
    /// unknown: until then the time advances steadily from what it showed before.
    pub(crate) fn steady_unix_ms(&self) -> UnixMs {
        let (local, elapsed) = ((self.wall_clock)(), self.started.elapsed());
        let median = self.median_at(local, elapsed);
        if median.is_none()
            && !self.is_steady(offset(local, elapsed))
            && let Some(sample) = self.samples.lock().0.back()
        {
            return millis(elapsed).saturating_add_signed(sample.median);
        }
        corrected(local, median)
    }

    /// The current time: this node's wall clock, unless it is known to be wrong.
    pub(crate) fn unix_ms(&self) -> UnixMs {
        let local = (self.wall_clock)();
        corrected(local, self.median_at(local, self.started.elapsed()))
    }
}

/// The current time, when this node's wall clock shows `local`, and `median` is what the median shows, if that is known.
fn corrected(local: UnixMs, median: Option<UnixMs>) -> UnixMs {
    median.filter(|median| is_ahead(local, *median) || is_ahead(*median, local)).unwrap_or(local)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn offset(unix_ms: UnixMs, monotonic: Duration) -> Offset {
    i64::try_from(i128::from(unix_ms) - i128::from(millis(monotonic))).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    const EPOCH_MS: u64 = 1_700_000_000_000;
    const HOUR_MS: u64 = 3_600_000;

    /// A node whose wall clock is set by the test, next to the monotonic clock of a paused runtime.
    fn node() -> (ClusterTime, Arc<AtomicU64>) {
        let set = Arc::new(AtomicU64::new(EPOCH_MS));
        let (shown, started) = (Arc::clone(&set), Instant::now());
        let clock = move || shown.load(Ordering::Relaxed) + millis(started.elapsed());
        (ClusterTime::new(Arc::new(clock)), set)
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_jumps_ahead_is_not_trusted_once_the_other_clocks_are_sampled() {
        let (corrected, clock) = node();
        assert_eq!((corrected.median(), corrected.unix_ms()), (None, EPOCH_MS), "nobody was asked yet");
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS);
        clock.store(EPOCH_MS + HOUR_MS, Ordering::Relaxed);
        assert_eq!(corrected.median(), None, "the machine may have stood still for an hour");
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS);
        tokio::time::advance(Duration::from_secs(7)).await;
        assert_eq!((corrected.median(), corrected.unix_ms()), (Some(EPOCH_MS + 7_000), EPOCH_MS + 7_000));
        clock.store(EPOCH_MS, Ordering::Relaxed);
        assert_eq!(corrected.unix_ms(), EPOCH_MS + 7_000, "put right, it is believed at once");
    }

    #[tokio::test(start_paused = true)]
    async fn a_local_clock_that_jumps_is_trusted_only_once_it_has_been_steady() {
        let (corrected, clock) = node();
        assert!(corrected.is_steady(corrected.local()));
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS);
        clock.store(EPOCH_MS - HOUR_MS, Ordering::Relaxed);
        assert!(!corrected.is_steady(corrected.local()), "set back");
        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(!corrected.is_steady(corrected.local()));
        clock.store(EPOCH_MS, Ordering::Relaxed);
        assert!(!corrected.is_steady(corrected.local()), "that was a leap, too");
        assert_eq!(corrected.median(), Some(EPOCH_MS + 10_000), "what was known before is known again");
        tokio::time::advance(Duration::from_millis(STEADY_MS)).await;
        assert!(corrected.is_steady(corrected.local()));
    }

    #[tokio::test(start_paused = true)]
    async fn clocks_that_were_never_set_are_ignored() {
        let (corrected, _) = node();
        corrected.sample(corrected.local(), Instant::now(), HOUR_MS);
        assert_eq!(corrected.median(), None, "of 1970");
    }

    #[tokio::test(start_paused = true)]
    async fn a_delayed_response_does_not_set_the_time_back() {
        let (corrected, _) = node();
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS);
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS - 5_000);
        assert_eq!(corrected.median(), Some(EPOCH_MS));
    }

    #[tokio::test(start_paused = true)]
    async fn the_local_clock_is_used_if_the_skew_is_small() {
        let (corrected, clock) = node();
        clock.store(EPOCH_MS + 1_500, Ordering::Relaxed);
        corrected.sample(corrected.local(), Instant::now(), EPOCH_MS);
        assert_eq!(corrected.unix_ms(), EPOCH_MS + 1_500);
    }
}
