//! Counts how often a partition's actor fails, and decides when it is not started again immediately.

use super::messages::SupervisorMsg;
use crate::limits::{FAILURES_MAX, FAILURES_WITHIN_MS};
use parking_lot::Mutex;
use ractor::ActorRef;
use std::sync::{
    OnceLock,
    atomic::{AtomicBool, Ordering},
};

/// The recent failures of a partition's actor, and whether the partition was suspended because of them.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    /// When it failed within the last minute, by the monotonic clock, ms.
    failed: Mutex<Vec<u64>>,
    pub(crate) is_suspended: AtomicBool,
    /// The supervisor that restarts it.
    pub(crate) supervisor: OnceLock<ActorRef<SupervisorMsg>>,
}

impl Failures {
    /// Counts a failure. Returns whether the actor should be restarted.
    pub(crate) fn record_failure(&self, now: u64) -> bool {
        let mut failed = self.failed.lock();
        failed.retain(|at| now.saturating_sub(*at) < FAILURES_WITHIN_MS);
        failed.push(now);
        let should_restart = failed.len() < FAILURES_MAX;
        self.is_suspended.store(!should_restart, Ordering::Release);
        should_restart
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Acquire)
    }

    /// Whether the partition was suspended, and the suspension is over.
    pub(crate) fn is_suspension_over(&self, now: u64) -> bool {
        self.is_suspended() && self.failed.lock().last().is_none_or(|at| now.saturating_sub(*at) >= FAILURES_WITHIN_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_actor_that_fails_thrice_within_a_minute_rests_for_one() {
        let failures = Failures::default();
        assert!(failures.record_failure(0) && failures.record_failure(30_000));
        assert!(failures.record_failure(60_000), "the first one was a minute ago");
        assert!(!failures.is_suspension_over(120_000), "it was never given up");
        assert!(!failures.record_failure(80_000) && failures.is_suspended());
        assert!(!failures.is_suspension_over(139_999) && failures.is_suspension_over(140_000));
        failures.is_suspended.store(false, Ordering::Release);
        assert!(failures.record_failure(140_000), "the count begins anew");
    }
}
