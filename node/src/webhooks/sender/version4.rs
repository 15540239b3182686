//! Resets a receiver while some member speaks only protocol version 4, which cannot store the steps of a reset.
//!
//! The sender of the first partition posts the reset and the users of all partitions, and stores their progress. The others wait for it.

use super::{PartitionSender, items};
use crate::{
    messages::change_feed::ChangesRequest,
    routing::changes::{ChangesFollower, PartitionEvent},
    webhooks::{
        attempt::{Plan, Response},
        backoff::FIRST_DELAY_MS,
        partitions::{FIRST, TICK, stores_state},
        receiver::random,
    },
};
use std::time::Duration;
use tokio::time::sleep;

impl PartitionSender {
    /// Returns once the reset is done, or every member is upgraded.
    pub(super) async fn reset_under_version_4(&mut self) {
        if self.home.id() == FIRST {
            self.post_reset().await;
            self.list_all_partitions().await;
            // Requests that were in flight when the progress was stored are covered, too.
            sleep(TICK).await;
            self.home.forget_reset(self.name());
        } else {
            let stored = |sender: &Self| sender.home.webhook_progress(sender.name()).ok().flatten();
            while stored(self) == Some(self.saved.0) && !stores_state(&self.node) {
                let request = ChangesRequest::RequestReset { webhook: self.name().into() };
                // If this fails, it is repeated.
                let _ = self.node.homes.request_changes(FIRST, request).await;
                sleep(Duration::from_millis(FIRST_DELAY_MS)).await;
            }
        }
        if let Ok(Some(progress)) = self.home.webhook_progress(self.name()) {
            self.saved.0 = progress;
            self.continue_after(progress);
        }
    }

    async fn post_reset(&mut self) {
        self.delivery.fall_behind();
        self.delivery.log.renew_ids(&*self.node.clock).await;
        while self.stream.receiver.post(&*self.node.clock, &mut self.delivery.log, "presence.reset", "{}").await
            != Response::Accepted
        {
            let (webhook, error) = (self.name(), &self.delivery.log.error);
            tracing::warn!(%webhook, %error, "webhook reset failed and will be retried");
            self.delivery.backoff.fail(self.stream.receiver.moment(&*self.node.clock), random());
            self.await_retry().await;
        }
        self.delivery.forget_attempts();
    }

    async fn list_all_partitions(&mut self) {
        let node = self.node.clone();
        for home in node.homes.partitions() {
            let mut follower = ChangesFollower::from_start(home.id());
            let revision = loop {
                // A list from the start is always known.
                let PartitionEvent::Changed { presences, up_to } = follower.next(&node.homes).await else { continue };
                while !self.delivery.deliver(items(&self.stream, &presences), Plan::default(), 0).await {
                    self.await_retry().await;
                }
                self.delivery.forget_attempts();
                if let Some(revision) = up_to {
                    break revision;
                }
            };
            let request = ChangesRequest::SaveProgress { webhook: self.name().into(), revision };
            // If this fails, that partition requests a reset once more.
            let _ = node.homes.request_changes(home.id(), request).await;
        }
    }

    async fn await_retry(&self) {
        while !self.delivery.backoff.is_due(self.stream.receiver.moment(&*self.node.clock)) {
            sleep(TICK).await;
        }
    }
}
