//! Limits how many connections are opened at once, and gives rejected clients a time to retry.
//!
//! The queue is virtual: a rejected client takes no memory here, and only learns when its turn is. Turns are spaced by the measured rate
//! of openings, so that a crowd of clients comes back in the order in which they were rejected. [`TurnQueue`] is pure: the time is passed
//! in.

use parking_lot::Mutex;
use rollcall_api::service::ServiceError;
use std::{sync::Arc, time::Instant};

/// The shortest wait of a rejected client, ms: the openings in flight have ended by then.
const DELAY_MIN_MS: u64 = 500;
/// The longest wait, ms. Clients beyond that all come at the end of it, and some are rejected again.
const DELAY_MAX_MS: u64 = 60_000;
/// The assumed rate before anything was measured, openings a second.
const INITIAL_RATE_PER_S: u64 = 1_000;
/// The lowest rate that is assumed, openings a second: a short stall must not send all clients away for a minute.
const RATE_MIN_PER_S: u64 = 50;
/// How long openings are counted before the rate is updated, ms.
const RATE_WINDOW_MS: u64 = 250;

/// Gives out turns according to the rate of openings. Times are milliseconds of any clock that does not go back.
#[derive(Debug)]
pub(crate) struct TurnQueue {
    max: u32,
    in_flight: u32,
    rate_per_s: u64,
    counted_from_ms: u64,
    counted: u64,
    /// The time of the last turn given out, in µs, since turns may be less than 1 ms apart.
    last_turn_us: u64,
}

impl TurnQueue {
    /// A queue for `max` openings at once.
    #[must_use]
    pub(crate) fn new(max: u32) -> Self {
        Self { max, in_flight: 0, rate_per_s: INITIAL_RATE_PER_S, counted_from_ms: 0, counted: 0, last_turn_us: 0 }
    }

    /// Begins an opening.
    ///
    /// # Errors
    /// When the client's turn is, in ms from `now_ms`.
    pub(crate) fn enter(&mut self, now_ms: u64) -> Result<(), u64> {
        if self.in_flight >= self.max {
            return Err(self.turn(now_ms));
        }
        if self.in_flight == 0 {
            // No opening was in flight, so the time before says nothing about the rate.
            (self.counted_from_ms, self.counted) = (now_ms, 0);
        }
        self.in_flight += 1;
        Ok(())
    }

    /// Ends an opening, successful or not.
    pub(crate) fn leave(&mut self, now_ms: u64) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.counted += 1;
        let took_ms = now_ms.saturating_sub(self.counted_from_ms);
        if took_ms >= RATE_WINDOW_MS {
            let measured = (self.counted * 1_000 / took_ms).max(RATE_MIN_PER_S);
            self.rate_per_s = (self.rate_per_s + measured) / 2;
            (self.counted_from_ms, self.counted) = (now_ms, 0);
        }
    }

    /// Gives out the next turn, in ms from now.
    fn turn(&mut self, now_ms: u64) -> u64 {
        let (now_us, interval_us) = (now_ms * 1_000, 1_000_000 / self.rate_per_s.max(1));
        let soonest_us = now_us + DELAY_MIN_MS * 1_000;
        let latest_us = now_us + DELAY_MAX_MS * 1_000;
        self.last_turn_us = (self.last_turn_us + interval_us).clamp(soonest_us, latest_us);
        (self.last_turn_us - now_us).div_ceil(1_000)
    }
}

/// The connections that are being opened on this node.
#[derive(Debug)]
pub struct ConnectQueue {
    queue: Mutex<TurnQueue>,
    started: Instant,
}

impl ConnectQueue {
    /// Allows at most `max` openings at once.
    #[must_use]
    pub fn new(max: u32) -> Arc<Self> {
        Arc::new(Self { queue: Mutex::new(TurnQueue::new(max)), started: Instant::now() })
    }

    /// Begins an opening. It ends when the returned value is dropped.
    ///
    /// # Errors
    /// `Unavailable`, with the time until the client's turn.
    pub fn begin(self: &Arc<Self>) -> Result<ConnectPermit, ServiceError> {
        match self.queue.lock().enter(self.now_ms()) {
            Ok(()) => Ok(ConnectPermit(self.clone())),
            Err(after_ms) => {
                let reason = "too many connections are being opened; retry after the indicated delay";
                Err(ServiceError::Unavailable { why: reason, after_ms })
            }
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// A connection that is being opened. If it watches its user's contacts, that includes subscribing to them.
#[derive(Debug)]
pub struct ConnectPermit(Arc<ConnectQueue>);

impl Drop for ConnectPermit {
    fn drop(&mut self) {
        self.0.queue.lock().leave(self.0.now_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_herd_comes_back_one_after_another_in_the_order_it_was_refused() {
        let mut queue = TurnQueue::new(10);
        assert!((0..10).all(|_| queue.enter(0).is_ok()));
        let turns: Vec<u64> = (0..10_000).map(|_| queue.enter(0).unwrap_err()).collect();
        assert!(turns.is_sorted());
        assert_eq!(turns[0], DELAY_MIN_MS);
        // The rate before any measurement is 1,000 a second.
        assert_eq!(turns[9_999], DELAY_MIN_MS + 9_999);
    }

    #[test]
    fn turns_follow_the_measured_pace() {
        let mut busy = TurnQueue::new(2);
        busy.enter(0).unwrap();
        for n in 0..1_000u64 {
            busy.enter(n * 10).unwrap();
            busy.leave(n * 10 + 10);
        }
        busy.enter(10_000).unwrap();
        let first = busy.enter(10_000).unwrap_err();
        let later = (0..100).map(|_| busy.enter(10_000).unwrap_err()).last().unwrap();
        // At 100 openings a second, a hundred turns take a second.
        assert!((900..=1_100).contains(&(later - first)), "{first} to {later}");
    }

    #[test]
    fn nobody_is_told_to_wait_for_more_than_a_minute_and_turns_that_passed_are_forgotten() {
        let mut queue = TurnQueue::new(1);
        queue.enter(0).unwrap();
        let last = (0..200_000).map(|_| queue.enter(0).unwrap_err()).last().unwrap();
        assert_eq!(last, DELAY_MAX_MS);
        assert_eq!(queue.enter(DELAY_MAX_MS).unwrap_err(), DELAY_MIN_MS);
        queue.leave(DELAY_MAX_MS);
        assert!(queue.enter(DELAY_MAX_MS).is_ok());
    }
}
