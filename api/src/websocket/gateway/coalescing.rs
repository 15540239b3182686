//! Decides when a gateway's woken streams are served.
//!
//! Collecting changes lets one entry name all streams that get the same change, and one write carry several changes. A gateway whose task
//! keeps up is served at once.

use super::{
    limits::{COALESCE, ROUND_SPACING},
    wakeups::Wakeups,
};
use crate::base::backlog::BacklogDetector;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep_until};

/// The pauses between the rounds of deliveries to one gateway.
pub(super) struct Coalescing {
    flush_interval: Duration,
    backlog: BacklogDetector,
    /// The earliest start of the next round.
    not_before: Instant,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Coalescing {
    /// No pause is longer than `flush_interval`.
    pub(super) fn new(flush_interval: Duration) -> Self {
        Self { flush_interval, backlog: BacklogDetector::default(), not_before: Instant::now(), pause: None }
    }

    /// Waits until a round is due, and returns the number of its streams.
    pub(super) fn poll_round(&mut self, wakeups: &Wakeups, cx: &mut Context<'_>) -> Poll<usize> {
        let (woken, since) = ready!(wakeups.poll_woken(cx));
        if self.pause.is_none() {
            let now = Instant::now();
            let is_behind = self.backlog.is_behind(since);
            let start = if is_behind { now + COALESCE.min(self.flush_interval) } else { self.not_before };
            self.pause = (start > now).then(|| Box::pin(sleep_until(start)));
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
        }
        (self.pause, self.not_before) = (None, Instant::now() + ROUND_SPACING.min(self.flush_interval));
        Poll::Ready(woken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::poll_fn, sync::Arc};
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn changes_are_collected_only_while_the_task_is_behind() {
        let (wakeups, interval) = (Arc::<Wakeups>::default(), Duration::from_millis(20));
        let mut coalescing = Coalescing::new(interval);
        let mut pause_after = async |delay| {
            wakeups.waker(1).wake();
            advance(delay).await;
            let began = Instant::now();
            assert_eq!(poll_fn(|cx| coalescing.poll_round(&wakeups, cx)).await, 1);
            wakeups.pop();
            began.elapsed()
        };
        assert_eq!(pause_after(Duration::ZERO).await, Duration::ZERO);
        assert_eq!(pause_after(Duration::ZERO).await, ROUND_SPACING);
        assert_eq!(pause_after(ROUND_SPACING).await, Duration::ZERO);
        assert_eq!(pause_after(interval).await, COALESCE);
        assert_eq!(pause_after(ROUND_SPACING).await, COALESCE, "one short delay does not end it");
        advance(Duration::from_secs(1)).await;
        assert_eq!(pause_after(Duration::ZERO).await, Duration::ZERO);
    }
}
