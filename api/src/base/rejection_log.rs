//! Limits the log lines about rejections that an operator can fix. Any client can cause them, so a flood must not fill the
//! disk.

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use std::{
    fmt,
    num::NonZeroU32,
    sync::atomic::{AtomicU64, Ordering},
};

/// Lines for each minute, and the largest burst: twenty. This shows several causes at once and cannot fill a disk.
const LINES_PER_MINUTE: NonZeroU32 = NonZeroU32::MIN.saturating_add(19);

/// Limits the lines about one kind of rejection.
pub(crate) struct RejectionLog {
    limiter: DefaultDirectRateLimiter,
    left_out: AtomicU64,
}

impl RejectionLog {
    /// Calls `write` with the number of lines that were skipped before this one. If the limit is reached, it skips this line
    /// too.
    pub(crate) fn log(&self, write: impl FnOnce(u64)) {
        match self.limiter.check() {
            Ok(()) => write(self.left_out.swap(0, Ordering::Relaxed)),
            Err(_) => {
                self.left_out.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

impl Default for RejectionLog {
    fn default() -> Self {
        Self { limiter: RateLimiter::direct(Quota::per_minute(LINES_PER_MINUTE)), left_out: AtomicU64::new(0) }
    }
}

impl fmt::Debug for RejectionLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RejectionLog").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_rejections_logs_only_a_few_lines() {
        let log = RejectionLog::default();
        let mut lines = 0;
        for _ in 0..10_000 {
            log.log(|_| lines += 1);
        }
        // The burst of one minute, and a few more lines while the test runs.
        assert!((20..100).contains(&lines), "{lines}");
        assert!(log.left_out.load(Ordering::Relaxed) > 9_000);
    }
}
