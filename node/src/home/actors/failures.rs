//! Counts how often a partition's actor fails, and decides when it is not started again immediately.

use crate::base::limits::{FAILURES_MAX, FAILURES_WITHIN_MS};

/// When a partition's actor failed within the last minute, by the monotonic clock, ms.
#[derive(Debug, Default)]
pub(super) struct Failures(Vec<u64>);

impl Failures {
    /// Counts a failure. Returns whether the actor should be restarted.
    pub(super) fn record_failure(&mut self, now: u64) -> bool {
        self.0.retain(|at| now.saturating_sub(*at) < FAILURES_WITHIN_MS);
        self.0.push(now);
        self.0.len() < FAILURES_MAX
    }

    /// Whether the pause after the last failure is over.
    pub(super) fn is_pause_over(&self, now: u64) -> bool {
        self.0.last().is_none_or(|at| now.saturating_sub(*at) >= FAILURES_WITHIN_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_actor_that_fails_three_times_within_a_minute_is_paused_for_a_minute() {
        let mut failures = Failures::default();
        assert!(failures.record_failure(0) && failures.record_failure(30_000));
        assert!(failures.record_failure(60_000), "the first one was a minute ago");
        assert!(!failures.record_failure(80_000));
        assert!(!failures.is_pause_over(139_999) && failures.is_pause_over(140_000));
        assert!(failures.record_failure(140_000), "the count begins anew");
    }
}
