//! Everything that this node follows through the member feed, and the connections that need it.
//!
//! One task per partition takes the next poll from here, and hands back its response. States therefore arrive in the order in which the
//! home read them, and each simply replaces the one before.

use super::{
    feed::{Feed, Progress},
    roster::Roster,
    tracked::{Role, TrackedUser},
};
use crate::{
    base::limits::{CHANGES_WAIT_MS, FEED_WAIT_MS, ROSTER_EMPTY_MS},
    edge::outboxes::{
        group_member::{Lease, Member, Times},
        outbox::Outbox,
    },
    time::clock::Clock,
    wire::member_feed::{FeedJob, FeedReply, FeedRequest, JobResult, MemberChange},
};
use parking_lot::Mutex;
use rollcall_presence::{GroupId, NodeInstance, PartitionId, UserId, partition_of};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::{Notify, watch};

/// A job of a partition's feed that a task can wait for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket(PartitionId, u64);

/// The home of a partition has been silent for too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HomeSilent;

/// The parts of a partition that tasks use without the lock.
#[derive(Debug)]
struct Signals {
    job_queued: Notify,
    progress: watch::Sender<Progress>,
    lease: Arc<Lease>,
}

#[derive(Debug, Default)]
struct Partition {
    feed: Feed,
    users: BTreeMap<UserId, TrackedUser>,
}

impl Partition {
    fn renew(&self, lease: &Arc<Lease>, sent: Times) {
        if self.feed.has_all_users() && lease.renew(sent) {
            self.users.values().filter(|user| user.has_groups()).for_each(|user| user.notify_viewers(lease));
            self.users.values().for_each(TrackedUser::confirm_to_watchers);
        }
    }
}

#[derive(Debug)]
struct FollowedGroup {
    roster: Arc<Roster>,
    /// The jobs that first listed its members.
    listed: Vec<Ticket>,
    empty_since_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Followed {
    partitions: Vec<Partition>,
    groups: BTreeMap<GroupId, FollowedGroup>,
    /// The groups that need ticks.
    active: BTreeSet<GroupId>,
    connections: u64,
}

/// The users and groups that this node follows.
pub(crate) struct GroupDirectory {
    instance: NodeInstance,
    clock: Arc<dyn Clock>,
    roster_limit: usize,
    signals: Vec<Signals>,
    followed: Mutex<Followed>,
}

impl GroupDirectory {
    /// An empty directory. `roster_limit` is `limits.roster`.
    pub(crate) fn new(instance: NodeInstance, clock: Arc<dyn Clock>, partitions: u16, roster_limit: u32) -> Self {
        let signals = |_| Signals {
            job_queued: Notify::new(),
            progress: watch::Sender::new(Progress::default()),
            lease: Lease::new(clock.clone()),
        };
        let signals = (0..partitions).map(signals).collect();
        let partitions = (0..partitions).map(|_| Partition::default()).collect();
        let followed = Mutex::new(Followed { partitions, ..Followed::default() });
        Self { instance, clock, roster_limit: roster_limit as usize, signals, followed }
    }

    fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..).take(self.signals.len()).map(PartitionId)
    }

    fn partition_of(&self, user: &UserId) -> PartitionId {
        partition_of(user, u16::try_from(self.signals.len()).unwrap_or(u16::MAX))
    }

    fn signals(&self, partition: PartitionId) -> &Signals {
        &self.signals[usize::from(partition.0)]
    }

    fn queue(&self, followed: &mut Followed, partition: PartitionId, job: FeedJob) -> Ticket {
        let ticket = followed.partition(partition).feed.push(job);
        self.signals(partition).job_queued.notify_one();
        Ticket(partition, ticket)
    }

    /// Adds a connection to a user. Returns a ticket if the user is read, which happens for a new user and with `refresh`.
    fn track(
        &self,
        followed: &mut Followed,
        (role, user): (Role, &UserId),
        outbox: &Arc<Outbox>,
        refresh: bool,
    ) -> Option<Ticket> {
        let (id, partition) = (followed.id_of(outbox), self.partition_of(user));
        let tracked = followed.partition(partition).users.entry(user.clone()).or_default();
        let is_new = tracked.is_unused();
        tracked.add(role, id, outbox, &self.signals(partition).lease);
        (is_new || refresh).then(|| self.queue(followed, partition, FeedJob::Track(user.clone())))
    }

    fn untrack(&self, followed: &mut Followed, (role, user): (Role, &UserId), id: u64) {
        let partition = self.partition_of(user);
        let users = &mut followed.partition(partition).users;
        let Some(tracked) = users.get_mut(user) else { return };
        tracked.remove(role, id);
        if tracked.is_unused() {
            users.remove(user);
            self.queue(followed, partition, FeedJob::Untrack(user.clone()));
        }
    }

    /// Reads the groups of a connection's user, and follows them from now on.
    pub(crate) fn load_viewer(&self, outbox: &Arc<Outbox>) -> Vec<Ticket> {
        Vec::from_iter(self.track(&mut self.followed.lock(), (Role::Viewer, &outbox.viewer().user), outbox, true))
    }

    /// Follows exactly the users that a connection's watches need. Those among `refresh` are read again, and their tickets returned.
    pub(crate) fn review<'a>(&self, outbox: &Arc<Outbox>, refresh: impl Iterator<Item = &'a UserId>) -> Vec<Ticket> {
        let (followed, viewer) = (&mut *self.followed.lock(), &outbox.viewer().user);
        self.track(followed, (Role::Viewer, viewer), outbox, false);
        if followed.partition(self.partition_of(viewer)).feed.progress.is_stale {
            outbox.abandon_own_member();
        }
        let (id, changes) = (followed.id_of(outbox), outbox.review_group_watches());
        changes.removed.iter().for_each(|user| self.untrack(followed, (Role::Watcher, user), id));
        let mut tickets = Vec::new();
        for user in refresh {
            let partition = self.partition_of(user);
            if followed.partition(partition).users.get(user).is_some_and(|tracked| tracked.is_watched_by(id)) {
                tickets.push(self.queue(followed, partition, FeedJob::Track(user.clone())));
            }
        }
        let track = |user| self.track(followed, (Role::Watcher, user), outbox, true);
        tickets.extend(changes.added.iter().filter_map(track));
        tickets
    }

    /// Forgets the users that a closed connection needed.
    pub(crate) fn release(&self, outbox: &Outbox) {
        let Some((id, users)) = outbox.take_group_watches() else { return };
        let followed = &mut *self.followed.lock();
        users.iter().for_each(|user| self.untrack(followed, (Role::Watcher, user), id));
        self.untrack(followed, (Role::Viewer, &outbox.viewer().user), id);
    }

    /// Adds a connection to a group's roster, which is complete once the tickets are done.
    pub(crate) fn follow(&self, group: &GroupId, outbox: &Arc<Outbox>) -> (Arc<Roster>, Vec<Ticket>) {
        let followed = &mut *self.followed.lock();
        let mut entry = followed.groups.remove(group).unwrap_or_else(|| {
            let list = |partition| self.queue(followed, partition, FeedJob::List { group: group.clone(), after: None });
            let listed = self.partition_ids().map(list).collect();
            FollowedGroup { roster: Roster::new(group.clone(), self.roster_limit), listed, empty_since_ms: None }
        });
        entry.empty_since_ms = None;
        entry.roster.follow(followed.id_of(outbox), outbox);
        let result = (entry.roster.clone(), entry.listed.clone());
        followed.groups.insert(group.clone(), entry);
        result
    }

    /// Removes a connection from a group's roster.
    pub(crate) fn unfollow(&self, group: &GroupId, id: u64) {
        let followed = &mut *self.followed.lock();
        if let Some(entry) = followed.groups.get_mut(group).filter(|entry| !entry.roster.unfollow(id)) {
            entry.empty_since_ms = Some(self.clock.monotonic_ms());
            followed.active.insert(group.clone());
        }
    }

    /// Waits until the tickets are done.
    pub(crate) async fn wait(&self, tickets: Vec<Ticket>) -> Result<(), HomeSilent> {
        let mut result = Ok(());
        for Ticket(partition, ticket) in tickets {
            let mut progress = self.signals(partition).progress.subscribe();
            let waiting = progress.wait_for(|progress| progress.done >= ticket || progress.is_stale);
            if !waiting.await.is_ok_and(|progress| progress.done >= ticket) {
                result = Err(HomeSilent);
            }
        }
        result
    }

    /// Completes once a partition has a job.
    pub(crate) async fn job_queued(&self, partition: PartitionId) {
        while !self.has_jobs(partition) {
            self.signals(partition).job_queued.notified().await;
        }
    }

    fn has_jobs(&self, partition: PartitionId) -> bool {
        self.followed.lock().partition(partition).feed.has_jobs()
    }

    /// The next poll of a partition; `None` if nothing is followed there.
    pub(crate) fn next_poll(&self, id: PartitionId) -> Option<FeedRequest> {
        let Followed { partitions, groups, .. } = &mut *self.followed.lock();
        let (Partition { feed, users }, signals) = (&mut partitions[usize::from(id.0)], self.signals(id));
        if users.is_empty() && groups.is_empty() {
            feed.stop();
            signals.progress.send_replace(feed.progress);
            return None;
        }
        if feed.needs_subscription() {
            feed.subscribe(users.keys(), groups.keys());
        }
        // Without groups nothing depends on the lease. With them, it is renewed long before it runs out.
        let wait_ms = if groups.is_empty() && !users.values().any(TrackedUser::has_groups) {
            CHANGES_WAIT_MS
        } else if signals.lease.remaining_ms() < 2 * FEED_WAIT_MS {
            0
        } else {
            FEED_WAIT_MS
        };
        Some(feed.request(self.instance.clone(), wait_ms, self.clock.monotonic_ms()))
    }

    /// Applies the response to the poll that was `sent` then. `None` means that the home has no subscription for it.
    pub(crate) fn apply(&self, id: PartitionId, sent: Times, reply: Option<FeedReply>) {
        let (followed, signals) = (&mut *self.followed.lock(), self.signals(id));
        let cursor = reply.as_ref().map(|reply| reply.cursor.clone());
        let is_usable = followed.partition(id).feed.responded(cursor, self.clock.monotonic_ms());
        let Some(FeedReply { changes, is_current, results, .. }) = reply.filter(|_| is_usable) else { return };
        for MemberChange { state, left } in changes {
            followed.set_member(id, &Member::new(state), &left, &signals.lease);
        }
        results.into_iter().for_each(|result| followed.complete_job(id, result, &signals.lease));
        if is_current {
            followed.partition(id).renew(&signals.lease, sent);
        }
        let feed = &followed.partition(id).feed;
        signals.progress.send_if_modified(|progress| std::mem::replace(progress, feed.progress) != feed.progress);
    }

    /// Records that nothing had changed after the cursor when a check was `sent`. Returns `false` if a new subscription is needed anyway.
    pub(super) fn confirm(&self, id: PartitionId, sent: Times) -> bool {
        let mut followed = self.followed.lock();
        let partition = followed.partition(id);
        if partition.feed.needs_subscription() {
            return false;
        }
        partition.feed.confirmed(self.clock.monotonic_ms());
        partition.renew(&self.signals(id).lease, sent);
        true
    }

    /// Advances the time: marks the members of silent homes as stale, paces large rosters, and drops those without followers.
    pub(crate) fn tick(&self) {
        let (followed, now_ms) = (&mut *self.followed.lock(), self.clock.monotonic_ms());
        let mut silent = Vec::new();
        for (id, Partition { feed, users }) in self.partition_ids().zip(&mut followed.partitions) {
            if feed.turns_stale(now_ms) {
                users.values_mut().for_each(|user| user.mark_stale(&self.signals(id).lease));
                self.signals(id).progress.send_replace(feed.progress);
                silent.push(id);
            }
        }
        if !silent.is_empty() {
            followed.groups.values().for_each(|entry| entry.roster.mark_stale(&silent));
            followed.active.extend(followed.groups.keys().cloned());
        }
        for group in std::mem::take(&mut followed.active) {
            let Some(entry) = followed.groups.get(&group) else { continue };
            if entry.empty_since_ms.is_some_and(|since| now_ms.saturating_sub(since) >= ROSTER_EMPTY_MS) {
                followed.groups.remove(&group);
                for partition in self.partition_ids() {
                    self.queue(followed, partition, FeedJob::Unsubscribe(group.clone()));
                }
            } else if entry.roster.tick(now_ms) || entry.empty_since_ms.is_some() {
                followed.active.insert(group);
            }
        }
    }

    /// How many users and groups are followed.
    #[cfg(test)]
    pub(super) fn counts(&self) -> (usize, usize) {
        let followed = self.followed.lock();
        (followed.partitions.iter().map(|partition| partition.users.len()).sum(), followed.groups.len())
    }
}

impl Followed {
    fn partition(&mut self, id: PartitionId) -> &mut Partition {
        &mut self.partitions[usize::from(id.0)]
    }

    fn id_of(&mut self, outbox: &Outbox) -> u64 {
        outbox.group_id_or(|| {
            self.connections += 1;
            self.connections
        })
    }

    fn set_member(&mut self, id: PartitionId, member: &Arc<Member>, left: &[GroupId], lease: &Arc<Lease>) {
        if let Some(tracked) = self.partition(id).users.get_mut(member.user()) {
            tracked.set(member, lease);
        }
        for group in member.groups.iter().chain(left) {
            if let Some(entry) = self.groups.get(group) {
                entry.roster.set(id, member);
                self.active.insert(group.clone());
            }
        }
    }

    fn complete_job(&mut self, id: PartitionId, result: JobResult, lease: &Arc<Lease>) {
        let last = if let JobResult::Page { last, .. } = &result { last.as_ref() } else { None };
        match (self.partition(id).feed.complete(last), result) {
            (_, JobResult::User(state)) => self.set_member(id, &Member::new(*state), &[], lease),
            (Some(FeedJob::List { group, after }), JobResult::Page { online, last }) => {
                let Some(entry) = self.groups.get(&group) else { return };
                let page: Vec<_> = online.into_iter().map(Member::new).collect();
                entry.roster.set_page(id, (after.as_ref(), last.as_ref()), &page);
                self.active.insert(group);
            }
            _ => {}
        }
    }
}
