//! Decides when a wait that normally ends within seconds is logged.

use crate::base::limits::LONG_WAIT_MS;
use std::time::Duration;
use tokio::time::Instant;

/// A wait in progress. It is logged after [`LONG_WAIT_MS`], and again whenever its length has doubled.
#[derive(Debug, Clone, Copy)]
pub(super) struct LongWait {
    since: Instant,
    log_after: Duration,
}

impl LongWait {
    /// A wait that begins now.
    pub(super) fn begin() -> Self {
        Self { since: Instant::now(), log_after: Duration::from_millis(LONG_WAIT_MS) }
    }

    /// The length of the wait in seconds, if a log entry is due.
    pub(super) fn take_due(&mut self) -> Option<u64> {
        let waited = self.since.elapsed();
        (waited >= self.log_after).then(|| {
            self.log_after = waited * 2;
            waited.as_secs()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_is_logged_whenever_its_length_has_doubled() {
        let (mut wait, mut logged) = (LongWait::begin(), Vec::new());
        for _ in 0..60 {
            tokio::time::advance(Duration::from_secs(1)).await;
            logged.extend(wait.take_due());
        }
        assert_eq!(logged, [10, 20, 40]);
    }
}
