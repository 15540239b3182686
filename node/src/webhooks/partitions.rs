//! How the tasks of a webhook reach the state that partitions store for it.

use super::context::Context;
use crate::requests::webhooks::UpdateWebhook;
use rollcall_presence::{PartitionId, webhook::WebhookUpdate};
use std::time::Duration;

/// The partition that schedules the resets of all partitions.
pub(super) const FIRST: PartitionId = PartitionId(0);
/// How often a waiting task checks whether it has work.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// Requests to other partitions that one task has in flight, well below the limit of a peer link.
pub(super) const UPDATE_CONCURRENCY: usize = 64;

/// Stores an update in a partition, wherever its home is. Returns the number of its pending reset or 0, and `None` on failure.
pub(super) async fn update(
    context: &Context,
    partition: PartitionId,
    webhook: &str,
    update: WebhookUpdate,
) -> Option<u64> {
    context.homes.request_partition(partition, UpdateWebhook { webhook: webhook.into(), update }).await.ok()
}
