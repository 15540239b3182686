//! The current time, as the median of the clocks of a majority shows it.
//!
//! The placement leader responds to each heartbeat with the median time. Between responses this node adds what its monotonic clock has
//! measured, so setting the wall clock has no effect. The current time is never behind what the leader said. It may be ahead by as long as
//! the request traveled. After a jump of this node's wall clock against the monotonic one the current time is unknown until the next
//! response, because the machine may have been suspended.

use crate::options::{WallClock, unix_ms};
use parking_lot::Mutex;
use rollcall_presence::{UnixMs, ledger::is_ahead};
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The number of responses that are kept. The latest time among them counts, because a delayed heartbeat makes a clock look slow.
const ANSWERS: usize = 3;
/// How far this node's wall clock may move against the monotonic one before that counts as a jump, ms. Slewing takes hours for that much.
pub(crate) const LEAP_MS: u64 = 1_000;

/// How long the wall clock of a node without peers must run steadily after a jump before it is trusted, ms. A clock that was set wrong is
/// often corrected within seconds.
const STEADY_MS: u64 = 25_000;

/// Earliest time that a clock shows after it was set, ms since the epoch: the year 2020. A machine without a clock battery starts years
/// earlier, and its clock must not put the time back.
const SET_MIN_MS: UnixMs = 1_577_836_800_000;

/// The difference between a clock and this node's monotonic clock, ms.
type Offset = i64;

/// A response of the placement leader about the median clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClockAnswer {
    middle: Offset,
    /// This node's wall clock when it sent the request.
    own: Offset,
}

/// The latest responses, oldest first.
#[derive(Debug, Default)]
struct ClockAnswers(VecDeque<ClockAnswer>);

impl ClockAnswers {
    fn take(&mut self, told: ClockAnswer) {
        if self.0.len() >= ANSWERS {
            self.0.pop_front();
        }
        self.0.push_back(told);
    }

    /// The median clock, from the responses since the last jump of this node's wall clock, which shows `own` now.
    fn middle(&self, own: Offset) -> Option<Offset> {
        self.0.iter().filter(|told| told.own.abs_diff(own) <= LEAP_MS).map(|told| told.middle).max()
    }
}

/// The current time, for everything on this node that depends on it.
pub(crate) struct ClusterTime {
    started: Instant,
    wall_clock: WallClock,
    answers: Mutex<ClockAnswers>,
    /// The offset of this node's wall clock after its last jump, and when that was noticed.
    leapt: Mutex<(Offset, Option<Instant>)>,
}

impl Default for ClusterTime {
    fn default() -> Self {
        Self::new(Arc::new(unix_ms))
    }
}

impl ClusterTime {
    /// Without a response yet: only `wall_clock` is known.
    #[must_use]
    pub(crate) fn new(wall_clock: WallClock) -> Self {
        let leapt = Mutex::new((offset(wall_clock(), Duration::ZERO), None));
        Self { started: Instant::now(), wall_clock, answers: Mutex::default(), leapt }
    }

    /// This node's wall clock against its monotonic one. Callers read it when they request the median time.
    pub(crate) fn own(&self) -> Offset {
        offset((self.wall_clock)(), self.started.elapsed())
    }

    /// Whether the wall clock, which has the offset `own`, has run steadily for a while. A node without peers relies on that.
    pub(crate) fn is_steady(&self, own: Offset) -> bool {
        let mut leapt = self.leapt.lock();
        if leapt.0.abs_diff(own) > LEAP_MS {
            *leapt = (own, Some(Instant::now()));
        }
        leapt.1.is_none_or(|at| at.elapsed() >= Duration::from_millis(STEADY_MS))
    }

    /// The median clock showed `middle` at some time after `asked_at`, when this node's own clock had the offset `own`.
    pub(crate) fn told(&self, own: Offset, asked_at: Instant, middle: UnixMs) {
        if middle < SET_MIN_MS {
            return;
        }
        let middle = offset(middle, asked_at.saturating_duration_since(self.started));
        self.answers.lock().take(ClockAnswer { middle, own });
    }

    /// What the median clock shows now, if that is known.
    pub(crate) fn middle(&self) -> Option<UnixMs> {
        self.middle_at((self.wall_clock)(), self.started.elapsed())
    }

    /// The same, when this node's wall clock shows `own`, and `passed` since the start.
    fn middle_at(&self, own: UnixMs, passed: Duration) -> Option<UnixMs> {
        let middle = self.answers.lock().middle(offset(own, passed))?;
        Some(millis(passed).saturating_add_signed(middle))
    }

    /// The current time, for uses that cannot tolerate even a brief error. Right after this node's clock has jumped, the median clock is
    /// unknown: until then the time advances steadily from what it showed before.
    pub(crate) fn even_unix_ms(&self) -> UnixMs {
        let (own, passed) = ((self.wall_clock)(), self.started.elapsed());
        let middle = self.middle_at(own, passed);
        if middle.is_none()
            && !self.is_steady(offset(own, passed))
            && let Some(told) = self.answers.lock().0.back()
        {
            return millis(passed).saturating_add_signed(told.middle);
        }
        present(own, middle)
    }

    /// The current time: this node's wall clock, unless it is known to be wrong.
    pub(crate) fn unix_ms(&self) -> UnixMs {
        let own = (self.wall_clock)();
        present(own, self.middle_at(own, self.started.elapsed()))
    }
}

/// The current time, when this node's wall clock shows `own`, and `middle` is what the median shows, if that is known.
fn present(own: UnixMs, middle: Option<UnixMs>) -> UnixMs {
    middle.filter(|middle| is_ahead(own, *middle) || is_ahead(*middle, own)).unwrap_or(own)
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
    async fn a_clock_that_leaps_ahead_is_not_believed_once_the_others_were_heard() {
        let (present, clock) = node();
        assert_eq!((present.middle(), present.unix_ms()), (None, EPOCH_MS), "nobody was asked yet");
        present.told(present.own(), Instant::now(), EPOCH_MS);
        clock.store(EPOCH_MS + HOUR_MS, Ordering::Relaxed);
        assert_eq!(present.middle(), None, "the machine may have stood still for an hour");
        present.told(present.own(), Instant::now(), EPOCH_MS);
        tokio::time::advance(Duration::from_secs(7)).await;
        assert_eq!((present.middle(), present.unix_ms()), (Some(EPOCH_MS + 7_000), EPOCH_MS + 7_000));
        clock.store(EPOCH_MS, Ordering::Relaxed);
        assert_eq!(present.unix_ms(), EPOCH_MS + 7_000, "put right, it is believed at once");
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_leaps_alone_is_believed_only_once_it_has_stayed() {
        let (present, clock) = node();
        assert!(present.is_steady(present.own()));
        present.told(present.own(), Instant::now(), EPOCH_MS);
        clock.store(EPOCH_MS - HOUR_MS, Ordering::Relaxed);
        assert!(!present.is_steady(present.own()), "set back");
        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(!present.is_steady(present.own()));
        clock.store(EPOCH_MS, Ordering::Relaxed);
        assert!(!present.is_steady(present.own()), "that was a leap, too");
        assert_eq!(present.middle(), Some(EPOCH_MS + 10_000), "what was known before is known again");
        tokio::time::advance(Duration::from_millis(STEADY_MS)).await;
        assert!(present.is_steady(present.own()));
    }

    #[tokio::test(start_paused = true)]
    async fn clocks_that_were_never_set_do_not_tell_the_time() {
        let (present, _) = node();
        present.told(present.own(), Instant::now(), HOUR_MS);
        assert_eq!(present.middle(), None, "of 1970");
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_was_long_on_its_way_does_not_put_time_back() {
        let (present, _) = node();
        present.told(present.own(), Instant::now(), EPOCH_MS);
        present.told(present.own(), Instant::now(), EPOCH_MS - 5_000);
        assert_eq!(present.middle(), Some(EPOCH_MS));
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_difference_leaves_the_own_clock_in_force() {
        let (present, clock) = node();
        clock.store(EPOCH_MS + 1_500, Ordering::Relaxed);
        present.told(present.own(), Instant::now(), EPOCH_MS);
        assert_eq!(present.unix_ms(), EPOCH_MS + 1_500);
    }
}
