//! Tracks when a replica last heard from its leader, and what has happened since.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// When a replica last accepted an append of its leader.
#[derive(Debug)]
pub(crate) struct LastAppend {
    origin: Instant,
    /// Milliseconds since `origin`, plus one; 0 before the first.
    at_ms: AtomicU64,
    /// What `at_ms` was when the link to the leader's node was last found lost.
    lost_after: AtomicU64,
    /// What `at_ms` was when another replica's pre-vote was rejected, until this one has taken its turn for that.
    rejected_after: AtomicU64,
}

impl LastAppend {
    /// Creates the record before any append was accepted.
    #[must_use]
    pub(crate) fn none() -> Self {
        Self {
            origin: Instant::now(),
            at_ms: AtomicU64::new(0),
            lost_after: AtomicU64::new(0),
            rejected_after: AtomicU64::new(0),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records that an append was accepted.
    pub(crate) fn accepted(&self) {
        self.at_ms.store(self.now_ms() + 1, Ordering::Relaxed);
    }

    /// Whether an append was accepted less than `time` ago.
    pub(crate) fn is_within(&self, time: Duration) -> bool {
        let at_ms = self.at_ms.load(Ordering::Relaxed);
        at_ms > 0 && u128::from((self.now_ms() + 1).saturating_sub(at_ms)) < time.as_millis()
    }

    /// How long ago the last append was accepted.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        let at_ms = self.at_ms.load(Ordering::Relaxed);
        (at_ms > 0).then(|| Duration::from_millis((self.now_ms() + 1).saturating_sub(at_ms)))
    }

    /// Records that another replica's pre-vote was rejected.
    pub(crate) fn record_rejection(&self) {
        self.rejected_after.store(self.at_ms.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Whether another replica's pre-vote was rejected since the last append; `true` once for each.
    pub(crate) fn take_rejection(&self) -> bool {
        let at_ms = self.at_ms.load(Ordering::Relaxed);
        at_ms > 0 && self.rejected_after.swap(0, Ordering::Relaxed) == at_ms
    }

    /// Whether the link to the leader's node was lost since the last append. `is_linked` says whether there is a link now: the node may
    /// have been restarted meanwhile.
    pub(crate) fn has_lost_leader(&self, is_linked: bool) -> bool {
        let at_ms = self.at_ms.load(Ordering::Relaxed);
        if !is_linked {
            self.lost_after.store(at_ms, Ordering::Relaxed);
        }
        at_ms > 0 && self.lost_after.load(Ordering::Relaxed) == at_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_append_is_recent_only_within_the_given_duration() {
        let last = LastAppend::none();
        let recently = Duration::from_millis(300);
        assert!(!last.is_within(recently), "there was none");
        last.accepted();
        tokio::time::advance(Duration::from_millis(299)).await;
        assert!(last.is_within(recently));
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!last.is_within(recently));
        last.accepted();
        assert!(last.is_within(recently));
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_counts_as_lost_until_its_next_append() {
        let last = LastAppend::none();
        assert!(!last.has_lost_leader(false), "there was none");
        last.accepted();
        assert!(!last.has_lost_leader(true));
        assert!(last.has_lost_leader(false));
        assert!(last.has_lost_leader(true), "its node was restarted, and leads no more");
        tokio::time::advance(Duration::from_millis(1)).await;
        last.accepted();
        assert!(!last.has_lost_leader(true));
        last.record_rejection();
        assert!(last.take_rejection() && !last.take_rejection(), "once");
    }
}
