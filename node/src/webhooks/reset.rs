//! Sends the resets that the first partition has scheduled, and then has every partition list its users again.
//!
//! Every node with the webhook offers to do so, and the home of the first partition picks one. A reset stays scheduled until all listings
//! are, so another node repeats it if this one fails in between. For rooms, the same node sends `room.synced` once all listings are delivered.

use super::{
    attempt::Response,
    backoff::Backoff,
    context::Context,
    partitions::{FIRST, TICK, UPDATE_CONCURRENCY, update},
    receiver::RequestLog,
    stream::Stream,
};
use crate::{
    base::limits::SYNC_RETRY_MS,
    home::partition::HomePartition,
    requests::webhooks::{ClaimReset, ReadWebhook},
};
use futures::{StreamExt as _, stream};
use rollcall_api::warnings::WarningCode;
use rollcall_config::WebhookEvents;
use rollcall_presence::{
    PartitionId,
    occupancy::NamedRooms,
    webhook::{WebhookState, WebhookUpdate},
};
use std::{sync::Arc, time::Duration};

/// For how many ticks a reset waits while more are requested. A restore requests many, and one reset should cover them.
const DEBOUNCE_MAX_TICKS: u32 = 30;
/// After how many rejections of a reset a warning is raised. A single one may be a passing fault.
const WARN_AFTER_REJECTIONS: u32 = 2;

/// Has the first partition schedule the reset that `home` has requested, which replaces all changes up to `revision`. Returns whether that
/// worked.
pub(super) async fn report(context: &Context, home: &HomePartition, stream: &str, request: u64, revision: u64) -> bool {
    let is_reported = update(context, FIRST, stream, WebhookUpdate::ScheduleReset).await.is_some()
        && home.webhooks.update_webhook(stream, WebhookUpdate::FinishReport { request, revision }).await;
    // A restore requires a reset for every user. One report covers many.
    tokio::time::sleep(Duration::from_millis(SYNC_RETRY_MS)).await;
    is_reported
}

/// The resets of one stream.
#[derive(Clone)]
pub(super) struct ResetSender {
    context: Arc<Context>,
    stream: Arc<Stream>,
    /// The number of the reset that was last seen pending, and for how many ticks it has kept rising.
    seen: u64,
    debounced_ticks: u32,
    /// The number under which this node sends the pending reset.
    own: Option<u64>,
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
    pub(super) fn new(context: &Arc<Context>, stream: &Arc<Stream>, is_new_cluster: bool) -> Self {
        Self {
            context: context.clone(),
            stream: stream.clone(),
            seen: u64::from(is_new_cluster),
            debounced_ticks: 0,
            own: None,
            accepted: None,
            unlisted: Vec::new(),
            rejections: 0,
            backoff: Backoff::default(),
            log: RequestLog::default(),
        }
    }

    pub(super) async fn run(mut self) {
        // In a new or restored cluster, all other events wait for a reset.
        self.context.homes.peers().wait_for_restore().await;
        loop {
            if let Some(claimed) = self.claim().await {
                self.serve(claimed).await;
            }
            self.schedule_listings().await;
            tokio::time::sleep(TICK).await;
        }
    }

    /// Sends the pending reset, or else the event that completes the last one.
    async fn serve(&mut self, claimed: u64) {
        let (reset, sync) = match self.stream.events {
            WebhookEvents::Presence => (Some(claimed), None),
            WebhookEvents::Rooms => self
                .state_of(FIRST)
                .await
                .map_or((None, None), |(state, _)| (state.resets.pending(), state.syncs.pending())),
        };
        match (reset, sync) {
            (Some(reset), _) if self.accepted != Some(reset) => self.send(reset).await,
            (None, Some(sync)) => self.send_synced(sync).await,
            _ => {}
        }
    }

    async fn state_of(&self, partition: PartitionId) -> Option<(WebhookState, NamedRooms)> {
        self.context.homes.request_partition(partition, ReadWebhook { webhook: self.stream.name.clone() }).await.ok()
    }

    /// The number of the pending reset, if this node is the one to send it.
    async fn claim(&mut self) -> Option<u64> {
        let (webhook, node) = (self.stream.name.clone(), self.context.homes.peers().this().node.clone());
        match self.context.homes.request_partition(FIRST, ClaimReset { webhook, node }).await {
            Ok(reset) if reset > 0 => Some(reset),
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
        self.log.renew_ids(&*self.context.clock).await;
        self.debounced_ticks += 1;
        self.debounced_ticks > DEBOUNCE_MAX_TICKS
    }

    async fn send(&mut self, reset: u64) {
        if self.is_settled(reset).await
            && let Some(reset) = self.own_number(reset).await
            && self.post(self.stream.reset_event()).await
        {
            (self.accepted, self.debounced_ticks) = (Some(reset), 0);
            self.unlisted = self.partitions();
        }
    }

    /// The number under which to send the pending reset. It is a new one: a node that had the claim before may still finish the
    /// old number, and no listing would follow this node's reset if it then failed.
    async fn own_number(&mut self, reset: u64) -> Option<u64> {
        if self.own == Some(reset) {
            return Some(reset);
        }
        self.seen = update(&self.context, FIRST, &self.stream.name, WebhookUpdate::ScheduleReset).await?;
        self.own = Some(self.seen);
        self.own
    }

    /// Sends `room.synced` if every partition has delivered its listing, for the rooms that this node names.
    async fn send_synced(&mut self, sync: u64) {
        let states = stream::iter(self.partitions()).map(|id| self.state_of(id));
        let states: Vec<_> = states.buffer_unordered(UPDATE_CONCURRENCY).collect().await;
        let named: NamedRooms = self.stream.receiver.settings.rooms.iter().collect();
        // After another node has begun the next reset, this event would come too early.
        if states.into_iter().all(|stored| stored.is_some_and(|(state, rooms)| state.is_listed() && rooms == named))
            && self.claim().await.is_some()
            && self.post("room.synced").await
        {
            // If this fails, the event is repeated.
            update(&self.context, FIRST, &self.stream.name, WebhookUpdate::FinishSync(sync)).await;
        }
    }

    fn partitions(&self) -> Vec<PartitionId> {
        self.context.homes.partitions().iter().map(|home| home.id()).collect()
    }

    /// Posts an event without data if an attempt is due. Returns whether it was accepted.
    async fn post(&mut self, event: &str) -> bool {
        let (clock, receiver) = (&*self.context.clock, &self.stream.receiver);
        if !self.backoff.is_due(receiver.moment(clock)) {
            return false;
        }
        let response = receiver.post(clock, &mut self.log, event, "{}").await;
        if response == Response::Accepted {
            self.clear_warning();
            self.backoff = Backoff::default();
            return true;
        }
        let (webhook, error) = (&self.stream.name, &self.log.error);
        tracing::warn!(%webhook, event, %error, "webhook reset failed and will be retried");
        self.backoff.fail(receiver.moment(clock), rand::random::<u64>());
        if matches!(response, Response::Rejected | Response::TooLarge) {
            self.record_rejection(event);
        }
        false
    }

    fn record_rejection(&mut self, event: &str) {
        self.rejections = self.rejections.saturating_add(1);
        if self.rejections >= WARN_AFTER_REJECTIONS {
            let (name, error) = (&self.stream.receiver.settings.name, &self.log.error);
            let detail = format!(
                "webhook {name}: the receiver rejects {event} ({error}), so it cannot be brought up to date; make it respond with 2xx"
            );
            self.context.warnings.raise(WarningCode::WebhookRejectsReset, &self.stream.name, detail);
        }
    }

    fn clear_warning(&mut self) {
        self.rejections = 0;
        self.context.warnings.clear(WarningCode::WebhookRejectsReset, &self.stream.name);
    }

    async fn schedule_listings(&mut self) {
        let Some(reset) = self.accepted else { return };
        let (context, webhook) = (&*self.context, self.stream.name.as_str());
        let updates = stream::iter(std::mem::take(&mut self.unlisted)).map(|id| async move {
            update(context, id, webhook, WebhookUpdate::ScheduleListing).await.is_none().then_some(id)
        });
        let failed: Vec<Option<PartitionId>> = updates.buffer_unordered(UPDATE_CONCURRENCY).collect().await;
        self.unlisted = failed.into_iter().flatten().collect();
        let has_no_sync = self.stream.events == WebhookEvents::Presence;
        if self.unlisted.is_empty()
            && (has_no_sync || update(context, FIRST, webhook, WebhookUpdate::ScheduleSync).await.is_some())
            && update(context, FIRST, webhook, WebhookUpdate::FinishReset(reset)).await.is_some()
        {
            self.accepted = None;
        }
    }
}
