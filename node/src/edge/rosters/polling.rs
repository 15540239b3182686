//! Polls the member feed of every partition, for as long as this node follows something there.

use super::{directory::GroupDirectory, member::Times};
use crate::{base::limits::HOME_POLL_MS, routing::homes::Homes, time::clock::Clock, wire::call};
use rollcall_presence::PartitionId;
use std::time::Duration;
use tokio::time::sleep;

/// Polls one partition forever.
pub(crate) async fn poll_members(homes: &Homes, directory: &GroupDirectory, clock: &dyn Clock, partition: PartitionId) {
    loop {
        let Some(request) = directory.next_poll(partition) else {
            directory.job_queued(partition).await;
            continue;
        };
        let (sent, only_waits) = (Times::now(clock), request.jobs.is_empty() && request.wait_ms > 0);
        // A new job replaces a poll that only waits. Its changes come with the next one, because the cursor has not moved.
        let reply = tokio::select! {
            biased;
            reply = homes.request_partition(partition, call::member_feed(request)) => reply,
            () = directory.job_queued(partition), if only_waits => continue,
        };
        match reply {
            Ok(reply) => directory.apply(partition, sent, reply),
            Err(_) => sleep(Duration::from_millis(HOME_POLL_MS)).await,
        }
        // A home on this node may respond without ever suspending this task.
        tokio::task::yield_now().await;
    }
}
