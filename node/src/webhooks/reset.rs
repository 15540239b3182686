//! Sends the resets that the first partition has scheduled, and then has every partition list its users again.
//!
//! Every node with the webhook offers to do so, and the home of the first partition picks one. A reset stays scheduled until all listings
//! are, so another node repeats it if this one fails in between.

use super::{
    FIRST, TICK, UPDATE_CONCURRENCY,
    attempt::Response,
    backoff::Backoff,
    receiver::{Receiver, RequestLog, random},
    stores_state, update,
};
use crate::{
    messages::change_feed::{ChangesReply, ChangesRequest},
    node::Node,
};
use futures::{StreamExt as _, stream};
use rollcall_api::warnings::WarningCode;
use rollcall_presence::{PartitionId, webhook::WebhookUpdate};
use std::sync::Arc;

/// For how many ticks a reset waits while more are requested. A restore requests many, and one reset should cover them.
const DEBOUNCE_MAX_TICKS: u32 = 30;
/// After how many rejections of a reset a warning is raised. A single one may be a passing fault.
const WARN_AFTER_REJECTIONS: u32 = 2;

/// The resets of one webhook.
#[derive(Clone)]
pub(super) struct ResetSender {
    node: Arc<Node>,
    receiver: Arc<Receiver>,
    /// The number of the reset that was last seen pending, and for how many ticks it has kept rising.
    seen: u64,
    debounced_ticks: u32,
    /// The reset that the receiver has accepted, and the partitions that have yet to schedule their listing.
    accepted: Option<u64>,
    unlisted: Vec<PartitionId>,
    /// How often the receiver has rejected the pending reset.
    rejections: u32,
    backoff: Backoff,
    log: RequestLog,
}

impl ResetSender {
    /// The first reset of a new cluster is sent without delay.
    pub(super) fn new(node: &Arc<Node>, receiver: &Arc<Receiver>, is_new_cluster: bool) -> Self {
        Self {
            node: node.clone(),
            receiver: receiver.clone(),
            seen: u64::from(is_new_cluster),
            debounced_ticks: 0,
            accepted: None,
            unlisted: Vec::new(),
            rejections: 0,
            backoff: Backoff::default(),
            log: RequestLog::default(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            if let Some(reset) = self.claim().await
                && self.accepted != Some(reset)
                && self.is_settled(reset).await
            {
                self.send(reset).await;
            }
            self.schedule_listings().await;
            tokio::time::sleep(TICK).await;
        }
    }

    /// The number of the pending reset, if this node is the one to send it.
    async fn claim(&mut self) -> Option<u64> {
        if !stores_state(&self.node) {
            return None;
        }
        let (webhook, node) = (self.receiver.settings.name.clone(), self.node.homes.peers().this().node.clone());
        match self.node.homes.request_changes(FIRST, ChangesRequest::ClaimReset { webhook, node }).await {
            Ok(ChangesReply::At(reset)) if reset > 0 => Some(reset),
            Ok(_) => {
                // Another node may have taken the reset over.
                self.clear_warning();
                None
            }
            Err(_) => None,
        }
    }

    /// Whether no further reset was requested since the last tick, or the wait for that is over.
    async fn is_settled(&mut self, reset: u64) -> bool {
        if std::mem::replace(&mut self.seen, reset) == reset {
            return true;
        }
        self.log.renew_ids(&*self.node.clock).await;
        self.debounced_ticks += 1;
        self.debounced_ticks > DEBOUNCE_MAX_TICKS
    }

    async fn send(&mut self, reset: u64) {
        let clock = &*self.node.clock;
        if !self.backoff.is_due(self.receiver.moment(clock)) {
            return;
        }
        let response = self.receiver.post(clock, &mut self.log, "presence.reset", "{}").await;
        if response == Response::Accepted {
            self.clear_warning();
            (self.accepted, self.debounced_ticks, self.backoff) = (Some(reset), 0, Backoff::default());
            self.unlisted = self.node.homes.partitions().iter().map(|home| home.id()).collect();
        } else {
            let (webhook, error) = (&self.receiver.settings.name, &self.log.error);
            tracing::warn!(%webhook, %error, "webhook reset failed and will be retried");
            self.backoff.fail(self.receiver.moment(clock), random());
            if matches!(response, Response::Rejected | Response::TooLarge) {
                self.record_rejection();
            }
        }
    }

    fn record_rejection(&mut self) {
        self.rejections = self.rejections.saturating_add(1);
        if self.rejections >= WARN_AFTER_REJECTIONS {
            let (name, error) = (&self.receiver.settings.name, &self.log.error);
            let detail = format!(
                "webhook {name}: the receiver rejects presence.reset ({error}), which blocks all deliveries; make it respond with 2xx"
            );
            self.node.warnings.raise(WarningCode::WebhookRejectsReset, name, detail);
        }
    }

    fn clear_warning(&mut self) {
        self.rejections = 0;
        self.node.warnings.clear(WarningCode::WebhookRejectsReset, &self.receiver.settings.name);
    }

    async fn schedule_listings(&mut self) {
        let Some(reset) = self.accepted else { return };
        let (node, webhook) = (&*self.node, self.receiver.settings.name.as_str());
        let updates = stream::iter(std::mem::take(&mut self.unlisted)).map(|id| async move {
            update(node, id, webhook, WebhookUpdate::ScheduleListing).await.is_none().then_some(id)
        });
        let failed: Vec<Option<PartitionId>> = updates.buffer_unordered(UPDATE_CONCURRENCY).collect().await;
        self.unlisted = failed.into_iter().flatten().collect();
        if self.unlisted.is_empty() && update(node, FIRST, webhook, WebhookUpdate::FinishReset(reset)).await.is_some() {
            self.accepted = None;
        }
    }
}
