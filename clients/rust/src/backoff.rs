//! Reconnect backoff.
//!
//! Implements the protocol's rule for when the server suggests no delay: a random delay of up to 5 s, with the limit doubling after
//! each failure, up to 60 s. The caller provides the randomness as a fraction, so the rule is a pure function.

use std::time::Duration;

/// The limit of the first delay, in ms.
const FIRST_MAX_MS: u64 = 5_000;
/// The limit of every delay, in ms.
const LAST_MAX_MS: u64 = 60_000;

/// Exponential backoff with full jitter. Counts the failed attempts since the last successful connection.
#[derive(Debug, Default)]
pub struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Resets the backoff after a successful connection.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// Returns the next delay. `fraction` is a random number from 0 to 1.
    pub fn next(&mut self, fraction: f64) -> Duration {
        let longest_ms = FIRST_MAX_MS.saturating_mul(1 << self.failures.min(8)).min(LAST_MAX_MS);
        self.failures = self.failures.saturating_add(1);
        Duration::from_millis(longest_ms).mul_f64(fraction.clamp(0.0, 1.0))
    }
}

/// A random fraction from 0 up to 1.
#[must_use]
pub fn fraction() -> f64 {
    rand::random()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_minute_and_can_be_reset() {
        let mut backoff = Backoff::default();
        let longest: Vec<u64> = (0..6).map(|_| backoff.next(1.0).as_secs()).collect();
        assert_eq!(longest, [5, 10, 20, 40, 60, 60]);
        backoff.reset();
        assert_eq!(backoff.next(0.5), Duration::from_millis(2_500));
        assert_eq!(backoff.next(0.0), Duration::ZERO);
    }
}
