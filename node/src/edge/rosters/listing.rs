//! Asks a partition for the members of the groups that this node follows.

use super::directory::GroupDirectory;
use crate::{base::limits::HOME_POLL_MS, requests::watches::SubscribeGroups, routing::homes::Homes};
use rollcall_presence::PartitionId;
use std::time::Duration;
use tokio::{task::yield_now, time::sleep};

/// Sends the requests of one partition, forever. A request that fails is repeated.
pub(crate) async fn list_groups(homes: &Homes, directory: &GroupDirectory, partition: PartitionId) {
    loop {
        let Some(request) = directory.next_request(partition) else {
            directory.until_queued(partition).await;
            continue;
        };
        let subscribe = SubscribeGroups { instance: homes.peers().this().clone(), questions: request.questions() };
        let pages = homes.request_partition(partition, subscribe).await.unwrap_or_default();
        let has_failed = pages.is_empty();
        directory.apply_pages(partition, request, pages);
        if has_failed {
            sleep(Duration::from_millis(HOME_POLL_MS)).await;
        } else {
            yield_now().await; // a home on this node may respond without ever suspending this task
        }
    }
}
