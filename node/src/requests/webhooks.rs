//! The requests about the state that a partition stores for a webhook.

use super::request::{HomeRequest, StoreRead};
use crate::{home::partition::HomePartition, wire::error::HomeError};
use rollcall_presence::{
    NodeName, message_codec,
    occupancy::NamedRooms,
    webhook::{WebhookState, WebhookUpdate},
};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct ReadWebhook {
    pub webhook: String,
}
message_codec!(ReadWebhook { webhook });

impl StoreRead for ReadWebhook {
    /// The state, and the rooms that the partition records for the webhook.
    type Reply = (WebhookState, NamedRooms);

    fn read(&self, home: &HomePartition, _: bool) -> Result<Self::Reply, HomeError> {
        let rooms = home.webhooks.occupancy()?.subscriptions.remove(&self.webhook).unwrap_or_default().rooms;
        Ok((home.webhooks.webhook_state(&self.webhook)?, rooms))
    }
}

/// Stores an update of a webhook.
#[derive(Debug, Clone)]
pub struct UpdateWebhook {
    pub webhook: String,
    pub update: WebhookUpdate,
}
message_codec!(UpdateWebhook { webhook, update });

impl HomeRequest for UpdateWebhook {
    /// The number of the pending reset, or 0.
    type Reply = u64;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<u64, HomeError> {
        home.confirm_lease().await?;
        home.webhooks.serve_webhook_update(&self.webhook, self.update).await
    }
}

/// For the home of the first partition: `node` offers to send a webhook's pending reset.
#[derive(Debug, Clone)]
pub struct ClaimReset {
    pub webhook: String,
    pub node: NodeName,
}
message_codec!(ClaimReset { webhook, node });

impl HomeRequest for ClaimReset {
    /// The number of that reset, or 0 if there is none or another node sends it.
    type Reply = u64;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<u64, HomeError> {
        home.confirm_lease().await?;
        home.webhooks.claim_reset(self.webhook, self.node)
    }
}
