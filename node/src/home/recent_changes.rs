//! Remembers in memory which users of a partition have changed, so that the change feed rarely has to scan the store.
//!
//! A log of the latest changes serves the readers that keep up. An index with one entry per changed user serves those that fall behind.
//! The index exists only while the feed has readers. It is ordered by id like the store, so a listing can continue in either, and a slow
//! reader gets every user once per pass, however often some of them change.

use super::background::drop_in_background;
use crate::limits::{CHANGED_USERS_IDLE_MS, CHANGED_USERS_MAX, CHANGED_USERS_STEP, CHANGES_KEPT, SUBJECTS_PER_REQUEST};
use parking_lot::Mutex;
use rollcall_presence::UserId;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
};
use tokio::sync::watch;

/// The latest changes of public presences in a partition.
#[derive(Debug, Default)]
pub(super) struct RecentChanges {
    /// `None` while this node is not the home.
    kept: Mutex<Option<KeptChanges>>,
    latest: watch::Sender<u64>,
}

#[derive(Debug)]
struct KeptChanges {
    /// Each change, with the revision that it led to.
    log: VecDeque<(u64, UserId)>,
    /// All changes after this revision are in the log.
    complete_after: u64,
    index: Option<UserIndex>,
}

#[derive(Debug)]
struct UserIndex {
    /// The revision of each user's latest change.
    revisions: BTreeMap<UserId, u64>,
    /// All users that changed after this revision are here.
    complete_after: u64,
    /// The time of the last request of a reader, ms of the monotonic clock.
    read_at: u64,
}

/// A page of the users that changed since a revision, in the order of their ids.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ChangedPage {
    pub(super) users: Vec<UserId>,
    /// The next page begins after this user.
    pub(super) next: Option<UserId>,
    /// The revision up to which changes were recorded. The store may be ahead of it.
    pub(super) up_to: u64,
}

impl KeptChanges {
    fn push(&mut self, revision: u64, user: &UserId) {
        if revision <= self.complete_after {
            return;
        }
        self.log.push_back((revision, user.clone()));
        if self.log.len() > CHANGES_KEPT
            && let Some((oldest, _)) = self.log.pop_front()
        {
            self.complete_after = oldest;
        }
        let Some(index) = &mut self.index else { return };
        index.revisions.insert(user.clone(), revision);
        if index.revisions.len() > CHANGED_USERS_MAX {
            let read_at = index.read_at;
            drop_in_background(self.index.replace(self.index_from_log(read_at)));
        }
    }

    fn index_from_log(&self, read_at: u64) -> UserIndex {
        let mut revisions = BTreeMap::new();
        revisions.extend(self.log.iter().map(|(revision, user)| (user.clone(), *revision)));
        UserIndex { revisions, complete_after: self.complete_after, read_at }
    }
}

impl RecentChanges {
    /// This node is the home from this revision on.
    pub(super) fn begin(&self, revision: u64) {
        *self.kept.lock() = Some(KeptChanges { log: VecDeque::new(), complete_after: revision, index: None });
        self.latest.send_replace(revision);
    }

    /// Another node is the home.
    pub(super) fn end(&self) {
        let index = self.kept.lock().take().and_then(|kept| kept.index);
        index.into_iter().for_each(drop_in_background);
    }

    /// Notes a request of a reader, which starts the index or keeps it. Returns `false` if changes are not being recorded.
    pub(super) fn note_reader(&self, now: u64) -> bool {
        let mut kept = self.kept.lock();
        let Some(kept) = kept.as_mut() else { return false };
        match &mut kept.index {
            Some(index) => index.read_at = now,
            None => kept.index = Some(kept.index_from_log(now)),
        }
        true
    }

    /// Drops the index once the readers are gone.
    pub(super) fn drop_idle_index(&self, now: u64) {
        let is_idle = |index: &mut UserIndex| now.saturating_sub(index.read_at) > CHANGED_USERS_IDLE_MS;
        let index = self.kept.lock().as_mut().and_then(|kept| kept.index.take_if(is_idle));
        index.into_iter().for_each(drop_in_background);
    }

    /// Records these changes, each with the revision that it led to, and wakes the waiting requests.
    pub(super) fn extend<'a>(&self, changed: impl Iterator<Item = (u64, &'a UserId)>) {
        let mut latest = None;
        if let Some(kept) = self.kept.lock().as_mut() {
            for (revision, user) in changed {
                kept.push(revision, user);
                latest = Some(revision);
            }
        }
        if let Some(latest) = latest {
            self.latest.send_replace(latest);
        }
    }

    /// Removes a deleted user from the index. Listings read deletions from the store.
    pub(super) fn forget(&self, user: &UserId) {
        if let Some(index) = self.kept.lock().as_mut().and_then(|kept| kept.index.as_mut()) {
            index.revisions.remove(user);
        }
    }

    /// Announces the revision of the latest change.
    pub(super) fn latest(&self) -> watch::Receiver<u64> {
        self.latest.subscribe()
    }

    /// Up to `limit` changes after `revision`; `None` if not all of them are in the log.
    pub(super) fn after(&self, revision: u64, limit: usize) -> Option<Vec<(u64, UserId)>> {
        let kept = self.kept.lock();
        let log = &kept.as_ref().filter(|kept| revision >= kept.complete_after)?.log;
        let first = log.partition_point(|(of, _)| *of <= revision);
        Some(log.range(first..).take(limit).cloned().collect())
    }

    /// A page of the users after `after` that changed since `revision`, without deleted ones; `None` if not all of them are in the index.
    pub(super) fn since(&self, revision: u64, after: Option<&UserId>) -> Option<ChangedPage> {
        let kept = self.kept.lock();
        let kept = kept.as_ref()?;
        let index = kept.index.as_ref().filter(|index| revision >= index.complete_after)?;
        let up_to = kept.log.back().map_or(revision, |(latest, _)| revision.max(*latest));
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut users = Vec::new();
        for (visited, (user, changed)) in (1..).zip(index.revisions.range::<UserId, _>((from, Bound::Unbounded))) {
            if *changed > revision {
                users.push(user.clone());
            }
            if users.len() == SUBJECTS_PER_REQUEST || visited == CHANGED_USERS_STEP {
                return Some(ChangedPage { users, next: Some(user.clone()), up_to });
            }
        }
        Some(ChangedPage { users, next: None, up_to })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests {
    use super::*;

    const KEPT: u64 = CHANGES_KEPT as u64;

    fn user(number: u64) -> UserId {
        UserId::new(&format!("user-{number:06}")).unwrap()
    }

    /// Records that each revision changed the user of the same number.
    fn change(recent: &RecentChanges, revisions: impl Iterator<Item = u64>) {
        let changes: Vec<_> = revisions.map(|revision| (revision, user(revision))).collect();
        recent.extend(changes.iter().map(|(revision, user)| (*revision, user)));
    }

    fn with_reader() -> RecentChanges {
        let recent = RecentChanges::default();
        recent.begin(0);
        assert!(recent.note_reader(0));
        recent
    }

    fn all_since(recent: &RecentChanges, revision: u64) -> Option<Vec<UserId>> {
        let (mut users, mut after) = (Vec::new(), None);
        loop {
            let page = recent.since(revision, after.as_ref())?;
            assert!(page.users.len() <= SUBJECTS_PER_REQUEST);
            users.extend(page.users);
            after = page.next;
            if after.is_none() {
                return Some(users);
            }
        }
    }

    #[test]
    fn every_change_of_a_batch_is_remembered_until_there_are_too_many() {
        let recent = RecentChanges::default();
        change(&recent, 7..=7);
        assert_eq!((recent.after(7, 10), recent.note_reader(0)), (None, false), "another node is the home");
        recent.begin(7);
        change(&recent, 6..=10);
        let revisions = |after| recent.after(after, 10).map(|all| all.iter().map(|one| one.0).collect::<Vec<_>>());
        assert_eq!((revisions(7), revisions(9), revisions(10)), (Some(vec![8, 9, 10]), Some(vec![10]), Some(vec![])));
        assert_eq!(revisions(6), None, "it may have missed some before it was the home");
        assert_eq!(*recent.latest().borrow(), 10);
        change(&recent, 11..=KEPT + 8);
        assert_eq!((revisions(7), revisions(8).map(|all| all.len())), (None, Some(10)), "the oldest are forgotten");
    }

    #[test]
    fn the_index_lists_each_changed_user_once_and_no_deleted_one() {
        let (recent, last) = (with_reader(), CHANGED_USERS_STEP as u64 + 10);
        change(&recent, 1..=last);
        recent.extend([(last + 1, &user(1)), (last + 2, &user(1))].into_iter());
        recent.forget(&user(last));
        assert_eq!(all_since(&recent, 0), Some((1..last).map(user).collect()));
        assert_eq!(all_since(&recent, last - 2), Some(vec![user(1), user(last - 1)]));
        let up_to = |revision| recent.since(revision, None).unwrap().up_to;
        assert_eq!((up_to(0), up_to(last + 9)), (last + 2, last + 9), "a reader never moves back");
    }

    #[test]
    fn the_index_exists_only_while_there_are_readers() {
        let recent = RecentChanges::default();
        recent.begin(0);
        change(&recent, 1..=KEPT + 1);
        assert_eq!(all_since(&recent, 1), None);
        recent.note_reader(0);
        assert_eq!((all_since(&recent, 0), all_since(&recent, 1).unwrap().len()), (None, CHANGES_KEPT));
        recent.note_reader(10);
        recent.drop_idle_index(CHANGED_USERS_IDLE_MS + 10);
        assert!(all_since(&recent, 1).is_some());
        recent.drop_idle_index(CHANGED_USERS_IDLE_MS + 11);
        assert_eq!(all_since(&recent, 1), None);
    }

    #[test]
    fn a_full_index_starts_over_from_the_log() {
        let (recent, max) = (with_reader(), CHANGED_USERS_MAX as u64);
        change(&recent, 1..=max);
        assert!(recent.since(0, None).is_some());
        change(&recent, max + 1..=max + 1);
        assert_eq!(recent.since(max - KEPT, None), None);
        assert_eq!(all_since(&recent, max + 1 - KEPT).unwrap().len(), CHANGES_KEPT);
    }
}
