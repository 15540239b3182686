//! The groups that this node follows: one roster for each, and the pages that each partition has yet to be asked for.
//!
//! A partition has one request for pages in flight. Updates arrive beside it, so whichever of the two is newer counts for each member.

use super::{
    member::Member,
    roster::{Page, Roster},
};
use crate::{
    base::limits::{LISTING_READS, ROSTER_EMPTY_MS},
    edge::outboxes::{group_lease::GroupLease, outbox::Outbox},
    time::clock::Clock,
    wire::{
        subscription::{MemberPage, PageQuestion},
        user_view::UserUpdate,
    },
};
use parking_lot::Mutex;
use rollcall_presence::{GroupId, PartitionId, Status, UserId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Weak},
};
use tokio::sync::Notify;

/// The pages of one request.
pub(super) struct PageRequest {
    /// The listing that they belong to.
    round: u64,
    jobs: Vec<(PageQuestion, Weak<Roster>)>,
}

impl PageRequest {
    pub(super) fn questions(&self) -> Vec<PageQuestion> {
        self.jobs.iter().map(|(question, _)| question.clone()).collect()
    }
}

/// The listing of all groups in one partition.
#[derive(Debug, Default)]
struct Listing {
    /// How often it has started over.
    round: u64,
    queue: VecDeque<(PageQuestion, Weak<Roster>)>,
    /// While a request is in flight: the revision of each update since it was sent.
    updated: Option<BTreeMap<(GroupId, UserId), u64>>,
    /// Whether the partition's members are stale.
    is_stale: bool,
}

#[derive(Debug)]
struct FollowedGroup {
    roster: Arc<Roster>,
    empty_since_ms: Option<u64>,
    /// Barriers tell whether the members are stale, and are sent only while a lease is held.
    _lease: Arc<GroupLease>,
}

#[derive(Debug, Default)]
struct Followed {
    listings: Vec<Listing>,
    groups: BTreeMap<GroupId, FollowedGroup>,
    /// The groups that need ticks.
    active: BTreeSet<GroupId>,
}

/// The groups that this node follows.
pub(crate) struct GroupDirectory {
    pub(crate) clock: Arc<dyn Clock>,
    roster_limit: usize,
    followed: Mutex<Followed>,
    /// For each partition: is notified when a page is queued.
    queued: Vec<Notify>,
}

fn first_page(group: &GroupId, roster: &Arc<Roster>) -> (PageQuestion, Weak<Roster>) {
    (PageQuestion { group: group.clone(), after: None }, Arc::downgrade(roster))
}

impl GroupDirectory {
    /// An empty directory. `roster_limit` is `limits.roster`.
    pub(crate) fn new(clock: Arc<dyn Clock>, partitions: u16, roster_limit: u32) -> Self {
        let listings = (0..partitions).map(|_| Listing::default()).collect();
        let followed = Mutex::new(Followed { listings, ..Followed::default() });
        let queued = (0..partitions).map(|_| Notify::new()).collect();
        Self { clock, roster_limit: roster_limit as usize, followed, queued }
    }

    /// Adds the connection with this number to a group's roster. A new roster holds `lease`, which may be that of any partition.
    pub(crate) fn follow(
        &self,
        group: &GroupId,
        number: u64,
        outbox: &Arc<Outbox>,
        lease: &Arc<GroupLease>,
    ) -> Arc<Roster> {
        let Followed { listings, groups, .. } = &mut *self.followed.lock();
        let entry = groups.entry(group.clone()).or_insert_with(|| {
            let roster = Roster::new(group.clone(), self.roster_limit, (0..).take(listings.len()).map(PartitionId));
            for (listing, queued) in listings.iter_mut().zip(&self.queued) {
                listing.queue.push_front(first_page(group, &roster));
                queued.notify_one();
            }
            FollowedGroup { roster, empty_since_ms: None, _lease: lease.hold() }
        });
        entry.empty_since_ms = None;
        entry.roster.follow(number, outbox);
        entry.roster.clone()
    }

    /// Removes a connection from a group's roster.
    pub(crate) fn unfollow(&self, group: &GroupId, number: u64) {
        let followed = &mut *self.followed.lock();
        if let Some(entry) = followed.groups.get_mut(group).filter(|entry| !entry.roster.unfollow(number)) {
            entry.empty_since_ms = Some(self.clock.monotonic_ms());
            followed.active.insert(group.clone());
        }
    }

    /// Applies a user's update to the rosters. If the home has sent it for groups that are not followed, calls `unfollowed` with each.
    pub(crate) fn apply_update(&self, partition: PartitionId, update: &UserUpdate, unfollowed: impl Fn(&GroupId)) {
        let UserUpdate { view, left_groups, .. } = update;
        let Some(blocks) = update.blocks.as_ref().filter(|_| view.groups.len() + left_groups.len() > 0) else { return };
        let Followed { listings, groups, active } = &mut *self.followed.lock();
        let (listing, mut member, mut is_followed) = (&mut listings[usize::from(partition.0)], None, false);
        for (group, entry) in view.groups.iter().chain(left_groups).filter_map(|group| groups.get_key_value(group)) {
            let is_listed = view.presence.status != Status::Offline && view.groups.binary_search(group).is_ok();
            let listed =
                is_listed.then(|| member.get_or_insert_with(|| Member::new(view, blocks, listing.is_stale)).clone());
            entry.roster.set((partition, view.user().clone()), view.revision, listed);
            if let Some(updated) = &mut listing.updated {
                updated.insert((group.clone(), view.user().clone()), view.revision);
            }
            active.insert(group.clone());
            is_followed = true;
        }
        if !is_followed && !update.has_new_lists() {
            view.groups.iter().for_each(unfollowed);
        }
    }

    /// Subscribes to all groups again in a partition, and lists them from the start.
    pub(crate) fn list_again(&self, partition: PartitionId) {
        let Followed { listings, groups, .. } = &mut *self.followed.lock();
        let listing = &mut listings[usize::from(partition.0)];
        listing.round += 1;
        listing.queue = groups.iter().map(|(group, entry)| first_page(group, &entry.roster)).collect();
        self.queued[usize::from(partition.0)].notify_one();
    }

    /// Whether a partition has pages to be asked for, or in flight.
    pub(crate) fn is_listing(&self, partition: PartitionId) -> bool {
        let listing = &self.followed.lock().listings[usize::from(partition.0)];
        !listing.queue.is_empty() || listing.updated.is_some()
    }

    /// Marks a partition's members as stale, or has them replaced by fresh ones.
    pub(crate) fn set_stale(&self, partition: PartitionId, is_stale: bool) {
        let mut followed = self.followed.lock();
        followed.listings[usize::from(partition.0)].is_stale = is_stale;
        if !is_stale {
            drop(followed);
            return self.list_again(partition);
        }
        let Followed { groups, active, .. } = &mut *followed;
        groups.values().for_each(|entry| entry.roster.mark_stale(partition));
        active.extend(groups.keys().cloned());
    }

    /// Takes the next pages to ask a partition for, if there are any. The caller must pass them to [`apply_pages`](Self::apply_pages).
    pub(super) fn next_request(&self, partition: PartitionId) -> Option<PageRequest> {
        let listing = &mut self.followed.lock().listings[usize::from(partition.0)];
        let queued = std::iter::from_fn(|| listing.queue.pop_front()).filter(|(_, roster)| roster.strong_count() > 0);
        let jobs = Vec::from_iter(queued.take(LISTING_READS));
        listing.updated = (!jobs.is_empty()).then(BTreeMap::new);
        listing.updated.is_some().then_some(PageRequest { round: listing.round, jobs })
    }

    /// Completes once a partition may have another request.
    pub(super) async fn until_queued(&self, partition: PartitionId) {
        self.queued[usize::from(partition.0)].notified().await;
    }

    /// Applies the pages for the first questions of a request, and queues what is left.
    pub(super) fn apply_pages(&self, partition: PartitionId, request: PageRequest, pages: Vec<MemberPage>) {
        let Followed { listings, active, .. } = &mut *self.followed.lock();
        let listing = &mut listings[usize::from(partition.0)];
        let (updated, mut jobs) = (listing.updated.take().unwrap_or_default(), request.jobs.into_iter());
        let mut continued = Vec::new();
        for (MemberPage { revision, online, last }, (PageQuestion { group, after }, weak)) in
            pages.into_iter().zip(&mut jobs)
        {
            let Some(roster) = weak.upgrade() else { continue };
            let online = Vec::from_iter(online.iter().map(|of| Member::new(&of.view, &of.blocks, listing.is_stale)));
            let page = Page { partition, revision, after: after.as_ref(), last: last.as_ref(), online: &online };
            roster.set_page(&page, |user| updated.get(&(group.clone(), user.clone())).is_some_and(|at| *at > revision));
            active.insert(group.clone());
            continued.extend(last.is_some().then_some((PageQuestion { group, after: last }, weak)));
        }
        if request.round == listing.round {
            // A large group continues after the others, so that it does not hold them up.
            listing.queue.extend(jobs.chain(continued));
        }
    }

    /// Advances the time: paces large rosters, and drops those without followers. Calls `unfollowed` before a group can be followed again.
    pub(crate) fn tick(&self, unfollowed: impl Fn(&GroupId)) {
        let (followed, now_ms) = (&mut *self.followed.lock(), self.clock.monotonic_ms());
        for group in std::mem::take(&mut followed.active) {
            let Some(entry) = followed.groups.get(&group) else { continue };
            if entry.empty_since_ms.is_some_and(|since| now_ms.saturating_sub(since) >= ROSTER_EMPTY_MS) {
                followed.groups.remove(&group);
                unfollowed(&group);
            } else if entry.roster.tick(now_ms) || entry.empty_since_ms.is_some() {
                followed.active.insert(group);
            }
        }
    }
}
