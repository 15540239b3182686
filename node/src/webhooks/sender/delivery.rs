//! Delivers presences in attempts: decides when an attempt is due, runs it against the receiver, and keeps track of the rejected users.

use super::{PartitionSender, Stall};
use crate::webhooks::{
    attempt::{DeliveryAttempt, Item, ItemOutcome, Plan, Response},
    receiver::random,
    stores_state,
};
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{PublicPresence, UserId, webhook::REJECTED_USERS_MAX};

/// Rejected users that are retried in one attempt, and named in one log line. New changes get their turn between attempts.
const REJECTED_PER_ATTEMPT: usize = 100;

impl PartitionSender {
    /// The plan for the next attempt, or `None` if it is not due. The partition is at `revision`.
    pub(super) fn plan(&self, revision: u64) -> Option<Plan> {
        let moment = self.receiver.moment(&*self.node.clock);
        let limit = if stores_state(&self.node) { REJECTED_USERS_MAX } else { 0 };
        let (failures, capacity) = (self.backoff.failures(), limit.saturating_sub(self.rejections.iter().len()));
        let plan = Plan { failures, capacity, is_up: self.backoff.is_receiver_up(moment), ..Plan::default() };
        let Some(Stall { response, revision: stalled_at }) = self.stall else { return Some(plan) };
        let is_due = self.backoff.is_due(moment);
        // A new change makes a new probe, so it need not wait for a long backoff.
        let wants_probe = capacity > 0
            && response.is_split_after(failures)
            && (is_due || revision > stalled_at && self.backoff.may_retry_early(moment));
        let may_probe = wants_probe && self.receiver.status.lock().probes.try_acquire(moment.now);
        (is_due || may_probe).then_some(Plan { may_probe, ..plan })
    }

    /// Posts presences. Returns the failure that left some of them neither accepted nor rejected, and schedules the retry then.
    pub(super) async fn deliver(&mut self, presences: &[PublicPresence], plan: Plan) -> Option<Response> {
        let (mut items, accepted) = (self.items(presences), std::mem::take(&mut self.accepted));
        items.retain(|item| {
            let is_accepted = accepted.get(&item.key) == Some(&item.version);
            if is_accepted {
                self.accepted.insert(item.key.clone(), item.version);
            }
            !is_accepted && !self.rejections.intercept(&item.key, item.version)
        });
        if items.is_empty() {
            return None;
        }
        self.fall_behind();
        let canary = self.canary_for(&items, plan);
        let (outcomes, stall) = self.run_attempt(DeliveryAttempt::new(items, canary, plan)).await;
        let (moment, random) = (self.receiver.moment(&*self.node.clock), random());
        let (since, mut rejected, mut undelivered) = (self.behind_since.unwrap_or_default(), Vec::new(), Vec::new());
        for (Item { key, version, .. }, outcome) in outcomes {
            match outcome {
                ItemOutcome::Accepted => {
                    self.canary = Some(key.clone());
                    self.accepted.insert(key, version);
                }
                ItemOutcome::Rejected => {
                    self.rejections.fail(key.clone(), version, since, moment.now, random);
                    rejected.push(key);
                }
                ItemOutcome::Undelivered => undelivered.push(key),
            }
        }
        self.log_rejected(&rejected);
        let response = stall?;
        self.backoff.fail(moment, random);
        if plan.capacity > rejected.len() {
            self.receiver.status.lock().seems_down = true;
        }
        // A lone user cannot be distinguished from a broken receiver, but the name helps the operator.
        let is_suspect = undelivered.len() == 1 && response == Response::Rejected && plan.failures > 0;
        let user = undelivered.first().filter(|_| is_suspect).map(tracing::field::display);
        let (webhook, partition, error) = (self.name(), self.home.id(), &self.log.error);
        let pending = undelivered.len();
        tracing::warn!(%webhook, %partition, pending, user, %error, "webhook delivery failed and will be retried");
        stall
    }

    /// Posts the current presences of the rejected users that are due.
    pub(super) async fn retry_rejected(&mut self) {
        let moment = self.receiver.moment(&*self.node.clock);
        let due = self.rejections.due(moment.now, REJECTED_PER_ATTEMPT);
        if due.is_empty() || moment.held_until > moment.now {
            return;
        }
        // While the receiver seems down, the partitions take turns. Only a new presence is sent out of turn, without probes.
        let may_probe = {
            let mut status = self.receiver.status.lock();
            !status.seems_down || status.retries.try_acquire(moment.now)
        };
        let is_wanted = may_probe || due.iter().any(|user| self.rejections.is_untried(user));
        if !is_wanted || self.home.confirm_lease().await.is_err() {
            return;
        }
        let Ok(presences) = self.home.current_presences(&due) else { return };
        let items = self.items(&presences);
        // The webhook's prefix may have changed.
        for user in due.iter().filter(|user| items.iter().all(|item| item.key != **user)) {
            self.rejections.remove(user);
        }
        // `failures` only selects the items that serve as probes.
        let failures = u32::try_from(random() >> 32).unwrap_or_default();
        let plan = Plan { is_retry: true, may_probe, failures, ..Plan::default() };
        let canary = self.canary_for(&items, plan);
        let (outcomes, stall) = self.run_attempt(DeliveryAttempt::new(items, canary, plan)).await;
        self.receiver.status.lock().seems_down |= stall.is_some();
        let (now, random, mut rejected) = (self.node.clock.monotonic_ms(), random(), Vec::new());
        for (Item { key, version, .. }, outcome) in outcomes {
            if outcome == ItemOutcome::Accepted {
                self.rejections.remove(&key);
                self.canary = Some(key);
            } else {
                self.rejections.fail(key.clone(), version, self.node.clock.unix_ms(), now, random);
                rejected.push(key);
            }
        }
        self.log_rejected(&rejected);
        // A partition that was stopped at the limit has room again.
        if self.rejections.is_dirty && self.stall.is_some() {
            self.backoff.retry_soon();
        }
        self.publish_backlog();
    }

    /// The current presence of the user who was accepted last, if it can serve as a probe in an attempt with `items`.
    fn canary_for(&self, items: &[Item<UserId>], plan: Plan) -> Option<Item<UserId>> {
        let user = self.canary.clone().filter(|user| plan.may_probe && !self.rejections.contains(user))?;
        if items.iter().any(|item| item.key == user) {
            return None;
        }
        self.items(&self.home.current_presences(&[user]).ok()?).pop()
    }

    async fn run_attempt(
        &mut self,
        mut attempt: DeliveryAttempt<UserId>,
    ) -> (Vec<(Item<UserId>, ItemOutcome)>, Option<Response>) {
        while let Some(presences) = attempt.next_request() {
            let data = format!("{{\"presences\":[{presences}]}}");
            attempt.record(self.receiver.post(&*self.node.clock, &mut self.log, "presence.changed", &data).await);
        }
        attempt.finish()
    }

    /// The presences that the receiver wants, oldest first.
    fn items(&self, presences: &[PublicPresence]) -> Vec<Item<UserId>> {
        let prefix = self.receiver.settings.users.as_deref().unwrap_or_default();
        let wanted = presences.iter().filter(|presence| presence.user.starts_with(prefix));
        let encoded = wanted.map(|presence| EncodedPresence::new(presence, false));
        let mut items: Vec<_> =
            encoded.map(|one| Item { key: one.user, version: one.version, json: one.json }).collect();
        items.sort_by_key(|item| item.version);
        items
    }

    fn log_rejected(&self, users: &[UserId]) {
        let (webhook, partition, error) = (self.name(), self.home.id(), &self.log.error);
        for users in users.chunks(REJECTED_PER_ATTEMPT) {
            let users = users.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
            tracing::warn!(%webhook, %partition, users, %error, "webhook receiver rejects these users; they are retried separately");
        }
    }
}
