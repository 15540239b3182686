//! Delivers the items of one stream and partition in attempts: decides when an attempt is due, runs it against the receiver, and keeps
//! track of the rejected keys.

use super::{
    attempt::{DeliveryAttempt, Item, ItemOutcome, Plan, Response},
    backoff::Backoff,
    context::Context,
    receiver::{ReceiverBacklog, RequestLog},
    rejections::Rejections,
    stream::Stream,
};
use crate::home::partition::HomePartition;
use rollcall_presence::{UnixMs, webhook::REJECTED_USERS_MAX};
use std::{collections::BTreeMap, fmt::Display, sync::Arc};

/// Rejected keys that are retried in one attempt, and named in one log line. New changes get their turn between attempts.
const REJECTED_PER_ATTEMPT: usize = 100;
/// How many items a retry reads ahead. More than can be rejected, so that it finds one that the receiver accepts.
pub(super) const READ_AHEAD_ITEMS: usize = REJECTED_USERS_MAX + 1;

/// What a stream delivers the latest state of.
pub(super) trait Key: Ord + Clone + Display + Send + Sync {
    /// The type of the event.
    const EVENT: &str;
    /// The field of its data that lists the items.
    const FIELD: &str;

    /// The current items of those `keys` that the receiver wants, oldest first. `None` if the store cannot be read.
    fn current_items(stream: &Stream, home: &HomePartition, keys: &[Self]) -> Option<Vec<Item<Self>>>;
}

/// The last attempt, if it failed.
#[derive(Clone, Copy)]
struct Stall {
    response: Response,
    /// The revision of the items at that time.
    revision: u64,
}

/// The deliveries of one stream and partition.
pub(super) struct Delivery<K> {
    pub(super) context: Arc<Context>,
    pub(super) home: Arc<HomePartition>,
    pub(super) stream: Arc<Stream>,
    /// Since when the receiver has lacked a change, not counting rejected keys.
    pub(super) behind_since: Option<UnixMs>,
    pub(super) backoff: Backoff,
    stall: Option<Stall>,
    /// The versions that the receiver accepted of the last batch. If it failed later, the retry skips them.
    pub(super) accepted: BTreeMap<K, u64>,
    /// The item that was accepted last.
    canary: Option<Item<K>>,
    pub(super) rejections: Rejections<K>,
    pub(super) log: RequestLog,
}

impl<K: Key> Delivery<K> {
    /// Continues with the stored lag. `None` if the store cannot be read.
    pub(super) fn new(
        context: &Arc<Context>,
        home: &Arc<HomePartition>,
        stream: &Arc<Stream>,
        rejections: Rejections<K>,
    ) -> Option<Self> {
        Some(Self {
            context: context.clone(),
            home: home.clone(),
            stream: stream.clone(),
            behind_since: home.webhooks.webhook_state(&stream.name).ok()?.behind_since,
            backoff: Backoff::default(),
            stall: None,
            accepted: BTreeMap::new(),
            canary: None,
            rejections,
            log: RequestLog::default(),
        })
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.stall.is_some()
    }

    pub(super) fn forget_attempts(&mut self) {
        (self.backoff, self.stall) = (Backoff::default(), None);
        self.accepted.clear();
    }

    /// Prepares for the listing that follows a reset. Nothing from before the reset is repeated.
    pub(super) async fn start_over(&mut self) {
        self.log.renew_ids(&*self.context.clock).await;
        self.forget_attempts();
        self.canary = None;
    }

    /// Starts the lag unless it is running.
    pub(super) fn fall_behind(&mut self) {
        self.behind_since.get_or_insert(self.context.clock.unix_ms());
        self.publish_backlog();
    }

    pub(super) fn publish_backlog(&self) {
        let behind_since = self.rejections.iter().map(|(_, since)| since).chain(self.behind_since).min();
        let backlog = ReceiverBacklog { behind_since, rejected_users: self.rejections.iter().len() };
        self.stream.backlogs.lock().insert(self.home.id(), backlog);
    }

    /// The plan for the next attempt, or `None` if it is not due. `revision` rises with every change of the items.
    pub(super) fn plan(&self, revision: u64) -> Option<Plan> {
        let receiver = &self.stream.receiver;
        let moment = receiver.moment(&*self.context.clock);
        let (failures, capacity) =
            (self.backoff.failures(), REJECTED_USERS_MAX.saturating_sub(self.rejections.iter().len()));
        let plan = Plan { failures, capacity, is_up: self.backoff.is_receiver_up(moment), ..Plan::default() };
        let Some(Stall { response, revision: stalled_at }) = self.stall else { return Some(plan) };
        let is_due = self.backoff.is_due(moment);
        // A new change makes a new probe, so it need not wait for a long backoff.
        let wants_probe = capacity > 0
            && response.is_split_after(failures)
            && (is_due || revision > stalled_at && self.backoff.may_retry_early(moment));
        let may_probe = wants_probe && receiver.status.lock().probes.try_acquire(moment.now);
        (is_due || may_probe).then_some(Plan { may_probe, ..plan })
    }

    /// Posts `items`, which were read at `revision`. Returns whether each was accepted or rejected, and schedules the retry otherwise.
    pub(super) async fn deliver(&mut self, mut items: Vec<Item<K>>, plan: Plan, revision: u64) -> bool {
        let accepted = std::mem::take(&mut self.accepted);
        items.retain(|item| {
            let is_accepted = accepted.get(&item.key) == Some(&item.version);
            if is_accepted {
                self.accepted.insert(item.key.clone(), item.version);
            }
            !is_accepted && !self.rejections.intercept(&item.key, item.version)
        });
        if items.is_empty() {
            return true;
        }
        self.fall_behind();
        let (outcomes, stall) = self.run_attempt(items, plan).await;
        let (moment, random) = (self.stream.receiver.moment(&*self.context.clock), rand::random::<u64>());
        let (since, mut rejected, mut undelivered) = (self.behind_since.unwrap_or_default(), Vec::new(), Vec::new());
        for (item, outcome) in outcomes {
            match outcome {
                ItemOutcome::Accepted => {
                    self.accepted.insert(item.key.clone(), item.version);
                    self.canary = Some(item);
                }
                ItemOutcome::Rejected => {
                    self.rejections.fail(item.key.clone(), item.version, since, moment.now, random);
                    rejected.push(item.key);
                }
                ItemOutcome::Undelivered => undelivered.push(item.key),
            }
        }
        self.log_rejected(&rejected);
        let Some(response) = stall else { return true };
        self.stall = Some(Stall { response, revision });
        self.backoff.fail(moment, random);
        if plan.capacity > rejected.len() {
            self.stream.receiver.status.lock().seems_down = true;
        }
        // A lone key cannot be distinguished from a broken receiver, but the name helps the operator.
        let is_suspect = undelivered.len() == 1 && response == Response::Rejected && plan.failures > 0;
        let user = undelivered.first().filter(|_| is_suspect).map(tracing::field::display);
        let (webhook, partition, error) = (&self.stream.name, self.home.id(), &self.log.error);
        let pending = undelivered.len();
        tracing::warn!(%webhook, %partition, pending, user, %error, "webhook delivery failed and will be retried");
        false
    }

    /// Posts the current items of the rejected keys that are due. Returns the keys and versions that were accepted.
    pub(super) async fn retry_rejected(&mut self) -> Vec<(K, u64)> {
        let receiver = self.stream.receiver.clone();
        let moment = receiver.moment(&*self.context.clock);
        let due = self.rejections.due(moment.now, REJECTED_PER_ATTEMPT);
        if due.is_empty() || moment.held_until > moment.now {
            return Vec::new();
        }
        // While the receiver seems down, the partitions take turns. Only a new item is sent out of turn, without probes.
        let may_probe = {
            let mut status = receiver.status.lock();
            !status.seems_down || status.retries.try_acquire(moment.now)
        };
        let is_wanted = may_probe || due.iter().any(|key| self.rejections.is_untried(key));
        if !is_wanted || self.home.confirm_lease().await.is_err() {
            return Vec::new();
        }
        let Some(items) = K::current_items(&self.stream, &self.home, &due) else { return Vec::new() };
        // The webhook's prefix or rooms may have changed.
        for key in due.iter().filter(|key| items.iter().all(|item| item.key != **key)) {
            self.rejections.remove(key);
        }
        // `failures` only selects the items that serve as probes.
        let failures = rand::random::<u32>();
        let plan = Plan { is_retry: true, may_probe, failures, ..Plan::default() };
        let (outcomes, stall) = self.run_attempt(items, plan).await;
        receiver.status.lock().seems_down |= stall.is_some();
        let (now, random) = (self.context.clock.monotonic_ms(), rand::random::<u64>());
        let (mut accepted, mut rejected) = (Vec::new(), Vec::new());
        for (item, outcome) in outcomes {
            if outcome == ItemOutcome::Accepted {
                self.rejections.remove(&item.key);
                accepted.push((item.key.clone(), item.version));
                self.canary = Some(item);
            } else {
                self.rejections.fail(item.key.clone(), item.version, self.context.clock.unix_ms(), now, random);
                rejected.push(item.key);
            }
        }
        self.log_rejected(&rejected);
        // A partition that was stopped at the limit has room again.
        if !accepted.is_empty() && self.stall.is_some() {
            self.backoff.retry_soon();
        }
        self.publish_backlog();
        accepted
    }

    /// The latest item of the key that was accepted last, if it can serve as a probe in an attempt with `items`.
    fn canary_for(&self, items: &[Item<K>], plan: Plan) -> Option<Item<K>> {
        let canary = self.canary.as_ref().filter(|canary| plan.may_probe && !self.rejections.contains(&canary.key))?;
        if items.iter().any(|item| item.key == canary.key) {
            return None;
        }
        let mut current = K::current_items(&self.stream, &self.home, std::slice::from_ref(&canary.key))?;
        current.pop().or_else(|| Some(canary.clone()))
    }

    async fn run_attempt(
        &mut self,
        items: Vec<Item<K>>,
        plan: Plan,
    ) -> (Vec<(Item<K>, ItemOutcome)>, Option<Response>) {
        let canary = self.canary_for(&items, plan);
        let mut attempt = DeliveryAttempt::new(items, canary, plan);
        while let Some(items) = attempt.next_request() {
            let data = format!("{{\"{}\":[{items}]}}", K::FIELD);
            attempt.record(self.stream.receiver.post(&*self.context.clock, &mut self.log, K::EVENT, &data).await);
        }
        attempt.finish()
    }

    fn log_rejected(&self, keys: &[K]) {
        let (webhook, partition, error) = (&self.stream.name, self.home.id(), &self.log.error);
        for keys in keys.chunks(REJECTED_PER_ATTEMPT) {
            let users = keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
            tracing::warn!(%webhook, %partition, users, %error, "webhook receiver rejects these users; they are retried separately");
        }
    }
}
