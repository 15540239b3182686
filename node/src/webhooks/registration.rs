//! Registers a webhook with every partition, repeatedly. A partition whose home lacks the webhook thus keeps its progress and shows its
//! lag for as long as some node has the webhook.

use super::{
    context::Context,
    partitions::{FIRST, UPDATE_CONCURRENCY, update},
    stream::Stream,
};
use crate::{base::limits::HOME_WAIT_MS, requests::change_feed::ReadRevision};
use futures::{StreamExt as _, future::join_all, stream};
use rollcall_config::WebhookEvents;
use rollcall_presence::{PartitionId, webhook::WebhookUpdate};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// How often a registration is repeated.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long each step may delay the start of a node.
const START_TIMEOUT: Duration = Duration::from_millis(HOME_WAIT_MS);

/// The registration of one webhook by this node.
#[derive(Clone)]
pub(super) struct Registration {
    context: Arc<Context>,
    webhook: String,
    events: WebhookEvents,
    /// Whether the cluster had never stored a user when this node started.
    pub(super) is_new_cluster: bool,
    /// Whether every partition has confirmed a registration.
    is_complete: bool,
}

impl Registration {
    /// Makes the first attempt.
    pub(super) async fn start(context: &Arc<Context>, stream: &Stream) -> Self {
        let is_new_cluster =
            stream.events == WebhookEvents::Presence && timeout(START_TIMEOUT, is_unused(context)).await == Ok(true);
        let mut registration = Self {
            context: context.clone(),
            webhook: stream.name.clone(),
            events: stream.events,
            is_new_cluster,
            is_complete: false,
        };
        // `run` repeats what is unfinished.
        let _ = timeout(START_TIMEOUT, registration.register()).await;
        registration
    }

    pub(super) async fn run(mut self) {
        loop {
            sleep(INTERVAL).await;
            self.register().await;
        }
    }

    async fn register(&mut self) {
        let (context, webhook) = (&*self.context, self.webhook.as_str());
        let mut is_new_cluster = self.is_new_cluster && !self.is_complete;
        if is_new_cluster {
            // The other partitions may pause only for a reset that is certain to come.
            let Some(reset) = update(context, FIRST, webhook, WebhookUpdate::Register { is_new_cluster }).await else {
                return;
            };
            is_new_cluster = reset > 0;
        }
        let partitions: Vec<PartitionId> = context.homes.partitions().iter().map(|home| home.id()).collect();
        // Every new webhook starts with a reset. That of a room webhook is requested by its senders.
        let registration = match self.events {
            WebhookEvents::Presence if !is_new_cluster => WebhookUpdate::RegisterWithReset,
            _ => WebhookUpdate::Register { is_new_cluster },
        };
        let updates = stream::iter(partitions).map(|id| update(context, id, webhook, registration.clone()));
        let responses: Vec<Option<u64>> = updates.buffer_unordered(UPDATE_CONCURRENCY).collect().await;
        self.is_complete |= responses.iter().all(Option::is_some);
    }
}

/// Whether no partition has ever stored a user.
async fn is_unused(context: &Context) -> bool {
    let partitions = context.homes.partitions();
    if partitions.iter().any(|home| home.change_feed.revision().is_ok_and(|revision| revision > 0)) {
        return false;
    }
    let revisions =
        join_all(partitions.iter().map(|home| context.homes.request_partition(home.id(), ReadRevision))).await;
    revisions.iter().all(|revision| *revision == Ok(0))
}
