//! Reads and stores what this partition knows about each webhook. It works whether or not this node has the webhook in its settings.

use crate::{base::limits::HOME_DEADLINE_MS, home::partition::HomePartition, wire::request::HomeError};
use rollcall_presence::{
    Command, Intent, NodeName, UserId,
    webhook::{WebhookState, WebhookUpdate},
};
use std::time::Duration;
use tokio::sync::watch;

/// The user in the command that saves how far a webhook is. It concerns no user, but each command has one.
const PLACEHOLDER_USER: &str = "webhooks";

impl HomePartition {
    /// Stores up to which revision everything was posted to a webhook's receiver. Returns whether that worked.
    pub(crate) async fn save_progress(&self, webhook: &str, revision: u64) -> bool {
        self.propose_for_webhook(self.term(), Intent::SaveWebhookProgress { webhook: webhook.into(), revision }).await
    }

    /// Stores an update of a webhook. Returns whether that worked.
    pub(crate) async fn update_webhook(&self, webhook: &str, update: WebhookUpdate) -> bool {
        self.propose_for_webhook(self.term(), Intent::UpdateWebhook { webhook: webhook.into(), update }).await
    }

    /// Commits `intent`, which takes effect only in `term`. Returns whether that is known to have worked.
    pub(crate) async fn propose_for_webhook(&self, term: Option<u64>, intent: Intent) -> bool {
        let (Some(term), Ok(user)) = (term, UserId::new(PLACEHOLDER_USER)) else { return false };
        let proposal = self.group.clone().propose(Command { user, term, at: self.clock.unix_ms(), key: None, intent });
        let outcome = tokio::time::timeout(Duration::from_millis(HOME_DEADLINE_MS), proposal).await;
        matches!(outcome, Ok(Ok(outcome)) if outcome.reply.is_ok())
    }

    /// The stored progress of a webhook; `None` if the webhook is unknown.
    pub(crate) fn webhook_progress(&self, webhook: &str) -> Result<Option<u64>, HomeError> {
        Ok(self.group.read(|view| view.progress(webhook))??)
    }

    /// The stored state of a webhook.
    pub(crate) fn webhook_state(&self, webhook: &str) -> Result<WebhookState, HomeError> {
        Ok(self.group.read(|view| view.webhook_state(webhook))??)
    }

    /// Signals when a webhook is paused by a restore, or resumed after a reset.
    pub(crate) fn webhook_resets(&self) -> watch::Receiver<()> {
        self.webhooks.subscribe()
    }

    /// The webhooks that some running node has in its settings.
    pub(crate) fn registered_webhooks(&self) -> Vec<String> {
        self.webhooks.registered(self.clock.monotonic_ms())
    }

    /// Stores an update that any node may have sent. Returns the number of the pending reset, or 0.
    pub(crate) async fn serve_webhook_update(&self, webhook: &str, update: WebhookUpdate) -> Result<u64, HomeError> {
        let is_registration = matches!(update, WebhookUpdate::Register { .. });
        if is_registration {
            self.webhooks.register(webhook, self.clock.monotonic_ms());
        }
        if !is_registration || self.webhook_progress(webhook)?.is_none() {
            if !self.update_webhook(webhook, update).await {
                return Err(HomeError::OutcomeUnknown);
            }
            self.webhooks.notify();
        }
        Ok(self.webhook_state(webhook)?.resets.pending().unwrap_or_default())
    }

    /// Lets `node` send the pending reset, or the event that completes it, unless another node does. Returns its number, or 0.
    pub(crate) fn claim_reset(&self, webhook: String, node: NodeName) -> Result<u64, HomeError> {
        let state = self.webhook_state(&webhook)?;
        let pending = state.resets.pending().or(state.syncs.pending());
        Ok(self.webhooks.claim(webhook, pending, node, self.clock.monotonic_ms()))
    }
}
