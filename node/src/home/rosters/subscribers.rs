//! The subscriptions of nodes to the member feed: which users and groups each follows, and which of those users have changed.

use crate::{
    base::limits::{FEED_BACKLOG_MAX, FEED_IDLE_MS, FEED_ITEMS_PER_POLL},
    home::term::events::AppliedCommand,
    wire::{
        leader_term::LeaderTerm,
        member_feed::{FeedCursor, FeedJob, FeedRequest},
    },
};
use rollcall_presence::{ChangedRow, GroupId, ListKind, NodeInstance, UserId};
use std::collections::{HashSet, VecDeque};
use tokio::sync::oneshot;

/// A user whose state a node has to read again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingChange {
    pub(crate) user: UserId,
    /// The groups that the user left with this change.
    pub(crate) left: Vec<GroupId>,
}

/// The first pending changes of a subscription.
#[derive(Debug)]
pub(crate) struct FeedBacklog {
    /// The cursor before these changes.
    pub(crate) cursor: FeedCursor,
    pub(crate) changes: Vec<PendingChange>,
    /// How many changes are pending in all.
    pub(crate) total: usize,
}

#[derive(Debug)]
struct Subscriber {
    instance: NodeInstance,
    subscription: u64,
    /// The sequence number and the time of the latest poll.
    sequence: u64,
    polled_ms: u64,
    users: HashSet<UserId>,
    groups: HashSet<GroupId>,
    /// The changes after the position `acknowledged`.
    pending: VecDeque<PendingChange>,
    acknowledged: u64,
    /// Wakes the latest poll.
    waiter: Option<oneshot::Sender<()>>,
}

impl Subscriber {
    fn new(instance: NodeInstance, subscription: u64) -> Self {
        let (users, groups, pending) = Default::default();
        Self {
            instance,
            subscription,
            sequence: 0,
            polled_ms: 0,
            users,
            groups,
            pending,
            acknowledged: 0,
            waiter: None,
        }
    }

    fn apply(&mut self, job: &FeedJob) {
        match job {
            FeedJob::Track(user) => self.users.insert(user.clone()),
            FeedJob::Untrack(user) => self.users.remove(user),
            FeedJob::List { group, .. } => self.groups.insert(group.clone()),
            FeedJob::Unsubscribe(group) => self.groups.remove(group),
        };
    }
}

/// All subscriptions of one leader term.
#[derive(Debug)]
pub(crate) struct MemberSubscribers {
    leader_term: LeaderTerm,
    subscribers: Vec<Subscriber>,
    subscriptions: u64,
}

impl MemberSubscribers {
    pub(crate) fn new(leader_term: LeaderTerm) -> Self {
        Self { leader_term, subscribers: Vec::new(), subscriptions: 0 }
    }

    /// Begins a poll: drops the changes that it acknowledges, and applies its jobs to the subscription. The receiver gets a value once a
    /// change is pending. `None` if the poll is outdated or its subscription is unknown.
    pub(crate) fn begin_poll(&mut self, request: &FeedRequest, now_ms: u64) -> Option<oneshot::Receiver<()>> {
        if self.of(&request.instance).is_some_and(|known| request.sequence < known.sequence) {
            return None;
        }
        if request.cursor.is_none() {
            self.subscriptions += 1;
            self.subscribers.retain(|known| known.instance != request.instance);
            self.subscribers.push(Subscriber::new(request.instance.clone(), self.subscriptions));
        }
        let subscriber = self.subscribers.iter_mut().find(|known| known.instance == request.instance)?;
        if let Some(cursor) = &request.cursor {
            let is_own = cursor.leader_term == self.leader_term && cursor.subscription == subscriber.subscription;
            let received = usize::try_from(cursor.position.checked_sub(subscriber.acknowledged)?).ok()?;
            if !is_own || received > subscriber.pending.len() {
                return None;
            }
            subscriber.pending.drain(..received);
            subscriber.acknowledged = cursor.position;
        }
        (subscriber.sequence, subscriber.polled_ms) = (request.sequence, now_ms);
        request.jobs.iter().for_each(|job| subscriber.apply(job));
        let (waiter, changed) = oneshot::channel();
        subscriber.waiter = Some(waiter);
        if !subscriber.pending.is_empty() {
            wake(subscriber);
        }
        Some(changed)
    }

    /// The first pending changes for the poll with this `sequence`; `None` if a later poll has replaced it.
    pub(crate) fn backlog(&self, instance: &NodeInstance, sequence: u64) -> Option<FeedBacklog> {
        let subscriber = self.of(instance).filter(|known| known.sequence == sequence)?;
        let (leader_term, subscription) = (self.leader_term.clone(), subscriber.subscription);
        Some(FeedBacklog {
            cursor: FeedCursor { leader_term, subscription, position: subscriber.acknowledged },
            changes: subscriber.pending.iter().take(FEED_ITEMS_PER_POLL).cloned().collect(),
            total: subscriber.pending.len(),
        })
    }

    /// Whether no change follows `cursor`. Like a poll, this keeps the subscription.
    pub(crate) fn check_cursor(&mut self, instance: &NodeInstance, cursor: &FeedCursor, now_ms: u64) -> bool {
        let is_own = |known: &&mut Subscriber| {
            known.instance == *instance
                && known.subscription == cursor.subscription
                && cursor.leader_term == self.leader_term
        };
        let Some(subscriber) = self.subscribers.iter_mut().find(is_own) else { return false };
        subscriber.polled_ms = now_ms;
        cursor.position == subscriber.acknowledged + subscriber.pending.len() as u64
    }

    fn of(&self, instance: &NodeInstance) -> Option<&Subscriber> {
        self.subscribers.iter().find(|known| known.instance == *instance)
    }

    /// Queues the user of a command for the nodes that follow the user or one of the user's groups. A node that is too far behind loses
    /// its subscription, and begins a new one.
    pub(crate) fn record(&mut self, AppliedCommand { outcome, groups, .. }: &AppliedCommand) {
        if self.subscribers.is_empty() {
            return;
        }
        let groups = groups.as_deref().unwrap_or_default();
        let (mut left, mut has_changed) = (Vec::new(), outcome.presence.is_some());
        for row in &outcome.rows {
            match row {
                ChangedRow::Member { group, added: None } => left.push(group.clone()),
                ChangedRow::Member { .. } | ChangedRow::Listed { list: ListKind::Blocks, .. } => has_changed = true,
                _ => {}
            }
        }
        if left.is_empty() && (groups.is_empty() || !has_changed) {
            return;
        }
        self.subscribers.retain_mut(|subscriber| {
            let follows_group = || groups.iter().chain(&left).any(|group| subscriber.groups.contains(group));
            if subscriber.users.contains(&outcome.user) || follows_group() {
                subscriber.pending.push_back(PendingChange { user: outcome.user.clone(), left: left.clone() });
                wake(subscriber);
            }
            subscriber.pending.len() <= FEED_BACKLOG_MAX
        });
    }

    /// Drops the subscriptions of nodes that have stopped polling.
    pub(crate) fn drop_idle(&mut self, now_ms: u64) {
        self.subscribers.retain(|subscriber| now_ms.saturating_sub(subscriber.polled_ms) < FEED_IDLE_MS);
    }
}

fn wake(subscriber: &mut Subscriber) {
    if let Some(waiter) = subscriber.waiter.take() {
        let _abandoned = waiter.send(());
    }
}
