//! Sends the clients' writes, with or without an idempotency key, and retries them.

use super::{
    CONVERGENCE_MAX, once,
    workload::{Server, Workload},
};
use crate::lock;
use futures::FutureExt as _;
use rollcall_api::service::{Caller, ServiceError};
use rollcall_presence::{CommandReply, Intent, ManualStatus, Meta, RequestKey, StatusWrite, UserId};
use std::ops::Range;

/// How often a write that must succeed is tried.
const ATTEMPTS: usize = 20;
/// How often a client tries any other write that has a key.
pub(super) const KEYED_ATTEMPTS: usize = 3;
/// The percentage of acknowledged writes that a client repeats, as if it had missed the response.
const REPEAT_PERCENT: u64 = 10;
/// The pause before a retry, ms.
pub(super) const RETRY_MS: Range<u64> = 200..500;

impl Workload {
    pub(super) fn new_key(&self) -> RequestKey {
        RequestKey::new(format!("key{}", self.unique()), [0; 32])
    }

    fn optional_key(&self) -> Option<RequestKey> {
        self.world.features.keys.then(|| self.new_key())
    }

    /// A manual status with a unique text.
    pub(super) fn new_status(&self) -> Intent {
        let text = Some(format!("text{}", self.unique()).into());
        Intent::PutStatus(StatusWrite::new(ManualStatus::Online, text, Meta::empty(), None))
    }

    /// Sends a write to `server` once. Returns the reply if it was acknowledged.
    pub(super) async fn write_at(
        &self,
        server: Option<Server>,
        user: &UserId,
        intent: Intent,
        key: Option<RequestKey>,
    ) -> Option<CommandReply> {
        let server = server?;
        self.world.note(format_args!("{user} writes at n{}: {intent:?}", server.incarnation.number));
        let (marker, has_key) = (once::marker_of(&intent), key.is_some());
        let ends_session = matches!(intent, Intent::EndSession { .. });
        let writing =
            server.call(server.service().write(&Caller::EXEMPT, user, intent, key)).map(|result| match result {
                // An earlier attempt has ended it, and the user, a guest, was deleted since.
                Some(Err(ServiceError::ResponseGone)) if ends_session => Some(Ok(CommandReply::Done)),
                result => result,
            });
        let reply = self.record_attempt(user, marker, has_key, writing).await?;
        if let CommandReply::Status { presence, .. } = &reply {
            let mut acknowledged = lock(&self.acknowledged);
            let highest = acknowledged.entry(user.clone()).or_default();
            *highest = presence.version.max(*highest);
        }
        self.count("writes");
        Some(reply)
    }

    /// Sends a write to any node. Returns whether it was acknowledged.
    pub(super) async fn write(&self, user: &UserId, intent: Intent) -> bool {
        self.write_at(self.any_server(), user, intent, self.optional_key()).await.is_some()
    }

    /// Repeats a write until it is acknowledged. Returns `false` if it never is.
    pub(super) async fn write_with_retry(&self, user: &UserId, intent: Intent) -> bool {
        let key = self.optional_key();
        for _ in 0..ATTEMPTS {
            if self.write_at(self.any_server(), user, intent.clone(), key.clone()).await.is_some() {
                return true;
            }
            self.pause(RETRY_MS).await;
        }
        false
    }

    /// Sets a new manual status. Only a write with a key is retried.
    pub(super) async fn write_status(&self, user: &UserId) {
        let (intent, key) = (self.new_status(), self.optional_key());
        for _ in 0..KEYED_ATTEMPTS {
            let reply = self.write_at(self.any_server(), user, intent.clone(), key.clone()).await;
            if key.is_none() || (reply.is_some() && !self.world.rng.percent(REPEAT_PERCENT)) {
                return;
            }
            self.count("keyed_retries");
            self.pause(RETRY_MS).await;
        }
    }

    /// Repeats a write with one key for as long as the faults last. `None` after a violation.
    pub(super) async fn write_through_faults(&self, user: &UserId, intent: Intent) -> Option<CommandReply> {
        let key = self.new_key();
        loop {
            if let Some(reply) = self.write_at(self.ready_server(), user, intent.clone(), Some(key.clone())).await {
                return Some(reply);
            }
            if self.is_overdue(CONVERGENCE_MAX) {
                self.world.record_violation("heals-without-help", format!("{user} cannot write {intent:?}"));
                return None;
            }
            self.pause(RETRY_MS).await;
        }
    }
}
