//! Counts how often a partition's actor fails, and decides when it is not started again immediately.

use super::messages::SupervisorMsg;
use crate::bounds::{FAILURES_MAX, FAILURES_WITHIN_MS};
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
    pub(crate) is_given_up: AtomicBool,
    /// The supervisor that restarts it.
    pub(crate) above: OnceLock<ActorRef<SupervisorMsg>>,
}

impl Failures {
    /// Counts a failure. Returns whether the actor should be restarted.
    pub(crate) fn another(&self, now: u64) -> bool {
        let mut failed = self.failed.lock();
        failed.retain(|at| now.saturating_sub(*at) < FAILURES_WITHIN_MS);
        failed.push(now);
        let goes_on = failed.len() < FAILURES_MAX;
        self.is_given_up.store(!goes_on, Ordering::Release);
        goes_on
    }

    pub(crate) fn is_given_up(&self) -> bool {
        self.is_given_up.load(Ordering::Acquire)
    }

    /// Whether the partition was suspended, and the suspension is over.
    pub(crate) fn has_rested(&self, now: u64) -> bool {
        self.is_given_up() && self.failed.lock().last().is_none_or(|at| now.saturating_sub(*at) >= FAILURES_WITHIN_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_actor_that_fails_thrice_within_a_minute_rests_for_one() {
        let failures = Failures::default();
        assert!(failures.another(0) && failures.another(30_000));
        assert!(failures.another(60_000), "the first one was a minute ago");
        assert!(!failures.has_rested(120_000), "it was never given up");
        assert!(!failures.another(80_000) && failures.is_given_up());
        assert!(!failures.has_rested(139_999) && failures.has_rested(140_000));
        failures.is_given_up.store(false, Ordering::Release);
        assert!(failures.another(140_000), "the count begins anew");
    }
}
