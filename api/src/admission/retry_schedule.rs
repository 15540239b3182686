//! Spreads rejected clients over the time that they will take to connect, at the measured rate of openings. A rejected client takes no
//! memory here.

use std::{ops::RangeInclusive, time::Duration};
use tokio::time::Instant;

/// The wait of a rejected client. The openings in flight take the least, and the most is the longest backoff of a client.
pub(super) const DELAY: RangeInclusive<Duration> = Duration::from_millis(500)..=Duration::from_secs(60);
/// The assumed time between two openings before any was measured.
const INITIAL_INTERVAL: Duration = Duration::from_millis(1);
/// The longest that is assumed: a short stall must not send all clients away for a minute.
const INTERVAL_MAX: Duration = Duration::from_millis(20);
/// How long openings are counted before the rate is updated.
const WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct RetrySchedule {
    interval: Duration,
    counted_from: Instant,
    counted: u32,
    /// The latest time given to a resume, and to any client. A resume does not wait for new sessions.
    last_resume: Instant,
    last: Instant,
}

impl RetrySchedule {
    pub(crate) fn new(now: Instant) -> Self {
        Self { interval: INITIAL_INTERVAL, counted_from: now, counted: 0, last_resume: now, last: now }
    }

    /// Starts a measurement. Idle time says nothing about the rate.
    pub(super) fn restart(&mut self, now: Instant) {
        (self.counted_from, self.counted) = (now, 0);
    }

    /// Counts an opening that has ended.
    pub(crate) fn count(&mut self, now: Instant) {
        self.counted += 1;
        let took = now - self.counted_from;
        if took >= WINDOW {
            self.interval = (self.interval + (took / self.counted).min(INTERVAL_MAX)) / 2;
            self.restart(now);
        }
    }

    /// How long the next rejected client should wait.
    pub(crate) fn next(&mut self, is_resume: bool, now: Instant) -> Duration {
        let after = |last: Instant| (last + self.interval).clamp(now + *DELAY.start(), now + *DELAY.end());
        self.last = after(self.last);
        if !is_resume {
            return self.last - now;
        }
        self.last_resume = after(self.last_resume);
        self.last_resume - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_return_in_order_within_a_minute_and_resumes_first() {
        let now = Instant::now();
        let mut schedule = RetrySchedule::new(now);
        let delays: Vec<u128> = (0..100_000).map(|_| schedule.next(false, now).as_millis()).collect();
        assert!(delays.is_sorted());
        assert_eq!((delays[0], delays[9_999], delays[99_999]), (500, 10_499, 60_000));
        assert_eq!(schedule.next(true, now), *DELAY.start());
        assert_eq!(schedule.next(false, now + *DELAY.end()), *DELAY.start());
    }

    #[test]
    fn the_delays_follow_the_measured_rate() {
        let now = Instant::now();
        let mut schedule = RetrySchedule::new(now);
        (1..=1_000).for_each(|n| schedule.count(now + Duration::from_millis(10 * n)));
        let delays: Vec<Duration> = (0..=100).map(|_| schedule.next(true, now)).collect();
        assert!((900..=1_000).contains(&(delays[100] - delays[0]).as_millis()), "{delays:?}");
    }
}
