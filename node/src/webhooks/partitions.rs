//! How the tasks of a webhook reach the state that partitions store for it.

use crate::{
    messages::change_feed::{ChangesReply, ChangesRequest},
    node::Node,
};
use rollcall_presence::{
    PartitionId,
    webhook::{PROTOCOL_WITH_WEBHOOK_STATE, WebhookUpdate},
};
use std::time::Duration;

/// The partition that schedules the resets of all partitions.
pub(super) const FIRST: PartitionId = PartitionId(0);
/// How often a waiting task checks whether it has work.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// Requests to other partitions that one task has in flight, well below the limit of a peer link.
pub(super) const UPDATE_CONCURRENCY: usize = 64;

/// Whether every member can store the state of webhooks.
pub(super) fn stores_state(node: &Node) -> bool {
    node.homes.peers().protocol_version() >= PROTOCOL_WITH_WEBHOOK_STATE
}

/// Stores an update in a partition, wherever its home is. Returns the number of its pending reset or 0, and `None` on failure.
pub(super) async fn update(node: &Node, partition: PartitionId, webhook: &str, update: WebhookUpdate) -> Option<u64> {
    match node.homes.request_changes(partition, ChangesRequest::UpdateWebhook { webhook: webhook.into(), update }).await
    {
        Ok(ChangesReply::At(reset)) => Some(reset),
        _ => None,
    }
}
