//! Reads the member feed of a partition, for as long as this node follows something there.
//!
//! A poll without jobs waits at the home until a member changes, and [`CursorChecks`] renews the lease meanwhile. If that fails, a short
//! poll follows, which finds a new home or a way around a broken link.

use super::{
    cursor_checks::{CursorChecks, WaitingPoll},
    directory::GroupDirectory,
};
use crate::{
    base::limits::{FEED_LONG_WAIT_MS, FEED_WAIT_MS, HOME_ATTEMPT_MS, HOME_POLL_MS},
    edge::outboxes::group_member::Times,
    routing::homes::Homes,
    time::clock::Clock,
    wire::member_feed::{FeedReply, FeedRequest},
};
use rollcall_presence::PartitionId;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// The reader of one partition's feed.
pub(crate) struct Poller<'a> {
    pub(crate) homes: &'a Homes,
    pub(crate) directory: &'a GroupDirectory,
    pub(crate) checks: &'a CursorChecks,
    pub(crate) clock: &'a dyn Clock,
    pub(crate) partition: PartitionId,
}

impl Poller<'_> {
    /// Polls forever.
    pub(crate) async fn run(self) {
        let Self { homes, directory, partition, .. } = self;
        // When the last poll began, if it was a long one that failed.
        let mut failed: Option<Instant> = None;
        loop {
            let Some(mut request) = directory.next_poll(partition) else {
                directory.job_queued(partition).await;
                continue;
            };
            let waited_ms = failed.take().map(|began| began.elapsed().as_millis() as u64);
            request.wait_ms = request.wait_ms.saturating_sub(waited_ms.unwrap_or(0));
            let (sent, only_waits) = (Times::now(self.clock), request.jobs.is_empty() && request.wait_ms > 0);
            let poll = async {
                if only_waits && waited_ms.is_none() {
                    let began = Instant::now();
                    match self.long_poll(request).await {
                        None => failed = Some(began),
                        reply => directory.apply(partition, sent, reply),
                    }
                } else {
                    match homes.request_partition(partition, request).await {
                        Ok(reply) => directory.apply(partition, sent, reply),
                        Err(_) => sleep(Duration::from_millis(HOME_POLL_MS)).await,
                    }
                }
            };
            // A new job replaces a poll that only waits. Its changes come with the next one, because the cursor has not moved.
            tokio::select! {
                biased;
                () = poll => {}
                () = directory.job_queued(partition), if only_waits => continue,
            }
            // A home on this node may respond without ever suspending this task.
            tokio::task::yield_now().await;
        }
    }

    /// Waits for a change, for as long as the home confirms that there is none.
    async fn long_poll(&self, request: FeedRequest) -> Option<FeedReply> {
        let (partition, cursor, (result, mut results)) =
            (self.partition, request.cursor.clone()?, watch::channel(None));
        let (home, needs_lease) = (cursor.leader_term.instance.node.clone(), request.wait_ms <= FEED_WAIT_MS);
        self.checks.add(partition, WaitingPoll { home, cursor, needs_lease, result });
        let confirming = async {
            while results.changed().await.is_ok() {
                let sent = *results.borrow_and_update();
                if !sent.is_some_and(|sent| self.directory.confirm(partition, sent)) {
                    break;
                }
            }
        };
        let request = FeedRequest { wait_ms: FEED_LONG_WAIT_MS, ..request };
        let deadline = Duration::from_millis(FEED_LONG_WAIT_MS + HOME_ATTEMPT_MS);
        tokio::select! {
            biased;
            reply = self.homes.request_once(partition, request, deadline) => reply.flatten(),
            () = confirming => None,
        }
    }
}
