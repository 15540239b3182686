//! Remembers in memory which users of a partition have changed, so that the change feed rarely has to scan the store.
//!
//! A log of the latest changes serves the readers that keep up. An index with one entry per changed user serves those that fall behind.
//! The index exists only while the feed has readers. It is ordered by id like the store, so a listing can continue in either, and a slow
//! reader gets every user once per pass, however often some of them change.

use crate::{
    base::limits::{CHANGED_USERS_IDLE_MS, CHANGED_USERS_MAX, CHANGED_USERS_STEP, CHANGES_KEPT, SUBJECTS_PER_REQUEST},
    home::background::drop_in_background,
};
use rollcall_presence::UserId;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
};
use tokio::sync::watch;

/// The latest changes of public presences in a partition.
#[derive(Debug)]
pub(crate) struct RecentChanges {
    latest: watch::Sender<u64>,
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
pub(crate) struct ChangedPage {
    pub(crate) users: Vec<UserId>,
    /// The next page begins after this user.
    pub(crate) next: Option<UserId>,
    /// The revision up to which changes were recorded. The store may be ahead of it.
    pub(crate) up_to: u64,
}

impl RecentChanges {
    /// Records the changes after `revision`.
    pub(crate) fn new(revision: u64) -> Self {
        Self { latest: watch::Sender::new(revision), log: VecDeque::new(), complete_after: revision, index: None }
    }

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

    /// Notes a request of a reader, which starts the index or keeps it.
    pub(crate) fn note_reader(&mut self, now: u64) {
        match &mut self.index {
            Some(index) => index.read_at = now,
            None => self.index = Some(self.index_from_log(now)),
        }
    }

    /// Drops the index once the readers are gone.
    pub(crate) fn drop_idle_index(&mut self, now: u64) {
        let idle = self.index.take_if(|index| now.saturating_sub(index.read_at) > CHANGED_USERS_IDLE_MS);
        idle.into_iter().for_each(drop_in_background);
    }

    /// Records these changes, each with the revision that it led to, and wakes the waiting requests.
    pub(crate) fn extend<'a>(&mut self, changed: impl Iterator<Item = (u64, &'a UserId)>) {
        let mut latest = None;
        for (revision, user) in changed {
            self.push(revision, user);
            latest = Some(revision);
        }
        if let Some(latest) = latest {
            self.latest.send_replace(latest);
        }
    }

    /// Removes a deleted user from the index. Listings read deletions from the store.
    pub(crate) fn forget(&mut self, user: &UserId) {
        if let Some(index) = &mut self.index {
            index.revisions.remove(user);
        }
    }

    /// How many users the index has.
    pub(crate) fn indexed(&self) -> usize {
        self.index.as_ref().map_or(0, |index| index.revisions.len())
    }

    /// Announces the revision of the latest change.
    pub(crate) fn latest(&self) -> watch::Receiver<u64> {
        self.latest.subscribe()
    }

    /// Up to `limit` changes after `revision`; `None` if not all of them are in the log.
    pub(crate) fn after(&self, revision: u64, limit: usize) -> Option<Vec<(u64, UserId)>> {
        let first = self.log.partition_point(|(of, _)| *of <= revision);
        (revision >= self.complete_after).then(|| self.log.range(first..).take(limit).cloned().collect())
    }

    /// A page of the users after `after` that changed since `revision`, without deleted ones; `None` if not all of them are in the index.
    pub(crate) fn since(&self, revision: u64, after: Option<&UserId>) -> Option<ChangedPage> {
        let index = self.index.as_ref().filter(|index| revision >= index.complete_after)?;
        let up_to = self.log.back().map_or(revision, |(latest, _)| revision.max(*latest));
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
    fn change(recent: &mut RecentChanges, revisions: impl Iterator<Item = u64>) {
        let changes: Vec<_> = revisions.map(|revision| (revision, user(revision))).collect();
        recent.extend(changes.iter().map(|(revision, user)| (*revision, user)));
    }

    fn with_reader() -> RecentChanges {
        let mut recent = RecentChanges::new(0);
        recent.note_reader(0);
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
        let mut recent = RecentChanges::new(7);
        change(&mut recent, 6..=10);
        let revisions = |recent: &RecentChanges, after| {
            recent.after(after, 10).map(|all| all.iter().map(|one| one.0).collect::<Vec<_>>())
        };
        assert_eq!(
            (revisions(&recent, 7), revisions(&recent, 9), revisions(&recent, 10)),
            (Some(vec![8, 9, 10]), Some(vec![10]), Some(vec![]))
        );
        assert_eq!(revisions(&recent, 6), None, "it may have missed some before it was the home");
        assert_eq!(*recent.latest().borrow(), 10);
        change(&mut recent, 11..=KEPT + 8);
        assert_eq!(
            (revisions(&recent, 7), revisions(&recent, 8).map(|all| all.len())),
            (None, Some(10)),
            "the oldest are forgotten"
        );
    }

    #[test]
    fn the_index_lists_each_changed_user_once_and_no_deleted_one() {
        let (mut recent, last) = (with_reader(), CHANGED_USERS_STEP as u64 + 10);
        change(&mut recent, 1..=last);
        recent.extend([(last + 1, &user(1)), (last + 2, &user(1))].into_iter());
        recent.forget(&user(last));
        assert_eq!(all_since(&recent, 0), Some((1..last).map(user).collect()));
        assert_eq!(all_since(&recent, last - 2), Some(vec![user(1), user(last - 1)]));
        let up_to = |revision| recent.since(revision, None).unwrap().up_to;
        assert_eq!((up_to(0), up_to(last + 9)), (last + 2, last + 9), "a reader never moves back");
    }

    #[test]
    fn the_index_exists_only_while_there_are_readers() {
        let mut recent = RecentChanges::new(0);
        change(&mut recent, 1..=KEPT + 1);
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
        let (mut recent, max) = (with_reader(), CHANGED_USERS_MAX as u64);
        change(&mut recent, 1..=max);
        assert!(recent.since(0, None).is_some());
        change(&mut recent, max + 1..=max + 1);
        assert_eq!(recent.since(max - KEPT, None), None);
        assert_eq!(all_since(&recent, max + 1 - KEPT).unwrap().len(), CHANGES_KEPT);
    }
}
