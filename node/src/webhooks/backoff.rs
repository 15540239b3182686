//! When to retry after a failure. Pure: times are milliseconds of a monotonic clock, and randomness is passed in.

/// The first delay after a failure, and the longest. See docs/reference/webhooks.md.
pub(super) const FIRST_DELAY_MS: u64 = 5_000;
const DELAY_MAX_MS: u64 = 3_600_000;
/// The longest interval between probes. It limits how long a rejected item can delay others when nothing else is being accepted.
const PROBE_INTERVAL_MAX_MS: u64 = 60_000;

/// The delay after this many consecutive failures: 5 s, doubling to an hour, less a jitter of up to half. Never under 5 s.
pub(super) fn delay_ms(failures: u32, random: u64) -> u64 {
    let longest = (FIRST_DELAY_MS << failures.saturating_sub(1).min(16)).min(DELAY_MAX_MS);
    (longest - random % (longest / 2)).max(FIRST_DELAY_MS)
}

/// What all senders of a node know about their receiver at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Moment {
    pub(super) now: u64,
    /// How many requests it has accepted.
    pub(super) accepted: u64,
    /// Until when requests are paused at the receiver's request.
    pub(super) held_until: u64,
}

/// The retry schedule of one sender.
#[derive(Debug, Clone, Default)]
pub(super) struct Backoff {
    failures: u32,
    earliest: u64,
    due: u64,
    /// [`Moment::accepted`] at the last failure.
    accepted: u64,
    /// Whether the last attempt was an early one.
    was_early: bool,
}

impl Backoff {
    /// Schedules the next attempt. A wait that the receiver requested replaces the doubling delay.
    pub(super) fn fail(&mut self, moment: Moment, random: u64) {
        let Moment { now, accepted, held_until } = moment;
        self.was_early = now < self.due && !self.was_early;
        self.failures = self.failures.saturating_add(1);
        self.accepted = accepted;
        self.earliest = held_until.max(now + FIRST_DELAY_MS);
        self.due = if held_until > now { self.earliest } else { now + delay_ms(self.failures, random) };
    }

    /// Shortens the current delay to the shortest one.
    pub(super) fn retry_soon(&mut self) {
        self.due = self.earliest;
    }

    /// Consecutive failures so far.
    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    /// Whether the receiver has accepted another request since the last failure.
    pub(super) fn is_receiver_up(&self, moment: Moment) -> bool {
        self.failures > 0 && moment.accepted > self.accepted
    }

    /// Whether the shortest delay has passed.
    pub(super) fn may_retry_early(&self, moment: Moment) -> bool {
        moment.now >= self.earliest
    }

    /// Whether to try now. A receiver that is up again ends the wait, but only every other time: it may still reject this sender.
    pub(super) fn is_due(&self, moment: Moment) -> bool {
        moment.now >= self.due || self.may_retry_early(moment) && self.is_receiver_up(moment) && !self.was_early
    }
}

/// Limits how often the senders of a node probe a receiver that accepts nothing.
#[derive(Debug, Default)]
pub(super) struct ProbeLimit {
    interval: u64,
    next: u64,
}

impl ProbeLimit {
    /// Whether one sender may probe now. The interval doubles from 5 s to a minute.
    pub(super) fn try_acquire(&mut self, now: u64) -> bool {
        if now < self.next {
            return false;
        }
        self.interval = (self.interval * 2).clamp(FIRST_DELAY_MS, PROBE_INTERVAL_MAX_MS);
        self.next = now + self.interval;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(now: u64, accepted: u64) -> Moment {
        Moment { now, accepted, held_until: 0 }
    }

    #[test]
    fn delays_double_up_to_an_hour() {
        let delays: Vec<u64> = (1..=12).map(|failures| delay_ms(failures, 0) / 1_000).collect();
        assert_eq!(delays, [5, 10, 20, 40, 80, 160, 320, 640, 1_280, 2_560, 3_600, 3_600]);
        assert_eq!((delay_ms(1, 2_499), delay_ms(3, 9_999), delay_ms(u32::MAX, 0)), (5_000, 10_001, 3_600_000));
    }

    #[test]
    fn every_other_delay_ends_early_when_the_receiver_accepts_something_else() {
        let mut backoff = Backoff { failures: 9, ..Backoff::default() };
        backoff.fail(at(0, 0), 0);
        assert!(!backoff.is_due(at(5_000, 0)) && !backoff.is_due(at(4_999, 1)) && backoff.is_due(at(5_000, 1)));
        backoff.fail(at(5_000, 1), 0);
        assert!(!backoff.is_due(at(3_604_999, 2)) && backoff.is_due(at(3_605_000, 2)));
        backoff.fail(at(3_605_000, 2), 0);
        assert!(backoff.is_due(at(3_610_000, 3)));
    }

    #[test]
    fn a_requested_wait_replaces_the_delay() {
        let mut backoff = Backoff { failures: 9, ..Backoff::default() };
        backoff.fail(Moment { held_until: 30_000, ..at(0, 0) }, 0);
        assert!(!backoff.is_due(at(29_999, 1)) && backoff.is_due(at(30_000, 0)));
    }

    #[test]
    fn probes_slow_down_to_one_a_minute() {
        let mut limit = ProbeLimit::default();
        let seconds: Vec<u64> = (0..200).filter(|second| limit.try_acquire(second * 1_000)).collect();
        assert_eq!(seconds, [0, 5, 15, 35, 75, 135, 195]);
    }
}
