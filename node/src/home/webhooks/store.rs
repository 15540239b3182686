//! Reads and stores what this partition knows about each webhook. It works whether or not this node has the webhook in its settings.

use super::table::WebhookTable;
use crate::{
    base::limits::HOME_DEADLINE_MS,
    home::{actors::mailbox::Mailbox, replica::Replica},
    wire::error::HomeError,
};
use rollcall_presence::{
    Command, Intent, NodeName, UserId,
    occupancy::{OCCUPANTS_PER_UPDATE, Occupancy, OccupancyUpdate, Occupant, RoomEvent},
    webhook::{WebhookState, WebhookUpdate},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// The user in the command that saves how far a webhook is. It concerns no user, but each command has one.
const PLACEHOLDER_USER: &str = "webhooks";

/// The progress, resets and room events of the webhooks of one partition.
pub(crate) struct WebhookStore {
    replica: Arc<Replica>,
    mailbox: Arc<Mailbox>,
    pub(crate) table: WebhookTable,
}

impl WebhookStore {
    pub(crate) fn new(replica: Arc<Replica>, mailbox: Arc<Mailbox>) -> Self {
        Self { replica, mailbox, table: WebhookTable::default() }
    }

    /// Stores up to which revision everything was posted to a webhook's receiver. Returns whether that worked.
    pub(crate) async fn save_progress(&self, webhook: &str, revision: u64) -> bool {
        self.propose_for_webhook(self.replica.term(), Intent::SaveWebhookProgress { webhook: webhook.into(), revision })
            .await
    }

    /// Stores an update of a webhook. Returns whether that worked.
    pub(crate) async fn update_webhook(&self, webhook: &str, update: WebhookUpdate) -> bool {
        self.propose_for_webhook(self.replica.term(), Intent::UpdateWebhook { webhook: webhook.into(), update }).await
    }

    /// Commits `intent`, which takes effect only in `term`. Returns whether that is known to have worked.
    pub(crate) async fn propose_for_webhook(&self, term: Option<u64>, intent: Intent) -> bool {
        let (Some(term), Ok(user)) = (term, UserId::new(PLACEHOLDER_USER)) else { return false };
        let proposal = self.replica.group.clone().propose(Command {
            user,
            term,
            at: self.replica.clock.unix_ms(),
            key: None,
            intent,
        });
        let outcome = tokio::time::timeout(Duration::from_millis(HOME_DEADLINE_MS), proposal).await;
        matches!(outcome, Ok(Ok(outcome)) if outcome.reply.is_ok())
    }

    /// The same in the current term, for any intent that concerns no user.
    pub(crate) async fn propose_for_partition(&self, intent: Intent) -> bool {
        self.propose_for_webhook(self.replica.term(), intent).await
    }

    /// The stored progress of a webhook; `None` if the webhook is unknown.
    pub(crate) fn webhook_progress(&self, webhook: &str) -> Result<Option<u64>, HomeError> {
        Ok(self.replica.group.read(|view| view.progress(webhook))??)
    }

    pub(crate) fn webhook_state(&self, webhook: &str) -> Result<WebhookState, HomeError> {
        Ok(self.replica.group.read(|view| view.webhook_state(webhook))??)
    }

    /// Signals when a webhook is paused by a restore, or resumed after a reset.
    pub(crate) fn webhook_resets(&self) -> watch::Receiver<()> {
        self.table.subscribe()
    }

    /// The webhooks that some running node has in its settings.
    pub(crate) fn registered_webhooks(&self) -> Vec<String> {
        self.table.registered(self.replica.clock.monotonic_ms())
    }

    /// Stores an update that any node may have sent. Returns the number of the pending reset, or 0.
    pub(crate) async fn serve_webhook_update(&self, webhook: &str, update: WebhookUpdate) -> Result<u64, HomeError> {
        let is_registration = matches!(update, WebhookUpdate::Register { .. } | WebhookUpdate::RegisterWithReset);
        if is_registration {
            self.table.register(webhook, self.replica.clock.monotonic_ms());
        }
        if !is_registration || self.webhook_progress(webhook)?.is_none() {
            if !self.update_webhook(webhook, update).await {
                return Err(HomeError::OutcomeUnknown);
            }
            self.table.notify();
        }
        Ok(self.webhook_state(webhook)?.resets.pending().unwrap_or_default())
    }

    /// Lets `node` send the pending reset, or the event that completes it, unless another node does. Returns its number, or 0.
    pub(crate) fn claim_reset(&self, webhook: String, node: NodeName) -> Result<u64, HomeError> {
        let state = self.webhook_state(&webhook)?;
        let pending = state.resets.pending().or(state.syncs.pending());
        Ok(self.table.claim(webhook, pending, node, self.replica.clock.monotonic_ms()))
    }

    /// The room webhooks of this partition.
    pub(crate) fn occupancy(&self) -> Result<Occupancy, HomeError> {
        Ok(self.replica.group.read(|view| view.occupancy())??)
    }

    /// The next stored occupants, as many as fit into one update.
    pub(crate) fn occupants(&self, after: Option<&Occupant>) -> Result<Vec<Occupant>, HomeError> {
        Ok(self.replica.group.read(|view| view.occupants(after, OCCUPANTS_PER_UPDATE))??)
    }

    /// The next events in a webhook's outbox.
    pub(crate) fn room_events(
        &self,
        webhook: &str,
        after: Option<&Occupant>,
        limit: usize,
    ) -> Result<Vec<(Occupant, RoomEvent)>, HomeError> {
        Ok(self.replica.group.read(|view| view.room_events(webhook, after, limit))??)
    }

    /// The event of one occupant in a webhook's outbox.
    pub(crate) fn room_event(&self, webhook: &str, occupant: &Occupant) -> Result<Option<RoomEvent>, HomeError> {
        Ok(self.replica.group.read(|view| view.room_event(webhook, occupant))??)
    }

    /// Signals when the occupants or the webhooks that name rooms have changed.
    pub(crate) fn occupancy_changes(&self) -> watch::Receiver<()> {
        self.table.occupancy.subscribe()
    }

    /// Stores an update. Returns whether that worked.
    pub(crate) async fn update_occupancy(&self, update: OccupancyUpdate) -> bool {
        let is_change = !matches!(update, OccupancyUpdate::Acknowledge { .. });
        let is_stored = self.propose_for_webhook(self.replica.term(), Intent::UpdateOccupancy(Box::new(update))).await;
        if is_change {
            self.table.occupancy.send_replace(());
        }
        is_stored
    }

    /// Whether the store has had everyone who is in the rooms that webhooks name at `generation`, or who is in their grace period.
    pub(crate) async fn has_recorded_everyone(&self, generation: u64) -> bool {
        self.mailbox.ask(move |state, _| state.rooms.has_recorded_everyone(generation)).await == Ok(true)
    }
}
