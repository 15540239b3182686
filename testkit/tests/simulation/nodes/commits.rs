//! What the replicas have committed, and when it was first applied anywhere. The checks compare what clients see with this.

use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{ChangedRow, CommandReply, EndCause, ListKind, Outcome, SessionId, UserId};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// A user's list, and a user who may be on it.
type ListEntry = (UserId, ListKind, UserId);

#[derive(Clone, Copy)]
struct ListChange {
    revision: u64,
    at: u64,
    is_listed: bool,
}

/// The committed history of a run. Times are in microseconds since its start.
#[derive(Default)]
pub(crate) struct Commits {
    /// Each user's presences by version, each with the revision of its commit.
    presences: BTreeMap<UserId, BTreeMap<u64, (u64, EncodedPresence)>>,
    /// The changes of each entry, by revision.
    lists: BTreeMap<ListEntry, BTreeMap<u64, ListChange>>,
    /// Every session that was opened, with its user.
    pub(super) opened: BTreeMap<SessionId, UserId>,
    /// When each session ended, and why.
    pub(super) ended: BTreeMap<SessionId, (u64, EndCause)>,
}

/// The three list entries that decide whether `viewer` may see `subject`.
fn entries(viewer: &UserId, subject: &UserId) -> [ListEntry; 3] {
    [
        (subject.clone(), ListKind::Contacts, viewer.clone()),
        (subject.clone(), ListKind::Blocks, viewer.clone()),
        (viewer.clone(), ListKind::Blocks, subject.clone()),
    ]
}

impl Commits {
    /// Records an outcome. Other replicas and later starts report the same one again.
    pub(crate) fn record(&mut self, at: u64, outcome: &Outcome) {
        let (user, revision) = (&outcome.user, outcome.revision);
        if let Some(presence) = &outcome.presence {
            let versions = self.presences.entry(user.clone()).or_default();
            versions.entry(presence.version).or_insert_with(|| (revision, EncodedPresence::new(presence, false)));
        }
        for row in &outcome.rows {
            if let ChangedRow::Listed { list, other, added } = row {
                let changes = self.lists.entry((user.clone(), *list, other.clone())).or_default();
                changes.entry(revision).or_insert(ListChange { revision, at, is_listed: added.is_some() });
            }
        }
        if let Ok(CommandReply::Session(session)) = &outcome.reply {
            self.opened.insert(session.id.clone(), user.clone());
        }
        for session in &outcome.ended {
            self.ended.entry(session.clone()).or_insert((at, outcome.end_cause));
        }
    }

    pub(super) fn presence(&self, user: &UserId, version: u64) -> Option<&EncodedPresence> {
        self.presences.get(user)?.get(&version).map(|(_, presence)| presence)
    }

    pub(super) fn latest_version(&self, user: &UserId) -> u64 {
        self.presences.get(user).and_then(BTreeMap::last_key_value).map_or(0, |(version, _)| *version)
    }

    fn changes(&self, entry: &ListEntry) -> impl DoubleEndedIterator<Item = &ListChange> + use<'_> {
        self.lists.get(entry).into_iter().flat_map(BTreeMap::values)
    }

    /// Whether the entry is on its list after the changes for which `has_happened` is true.
    fn is_listed(&self, entry: &ListEntry, has_happened: impl Fn(&ListChange) -> bool) -> bool {
        self.changes(entry).rfind(|change| has_happened(change)).is_some_and(|change| change.is_listed)
    }

    /// Whether `other` is in the contacts of `user` now.
    pub(super) fn is_contact(&self, user: &UserId, other: &UserId) -> bool {
        self.is_listed(&(user.clone(), ListKind::Contacts, other.clone()), |_| true)
    }

    /// Whether `viewer` might see `subject`: at the start of `during`, and after each change within it.
    pub(super) fn permissions(&self, viewer: &UserId, subject: &UserId, during: RangeInclusive<u64>) -> Vec<bool> {
        let entries = entries(viewer, subject);
        let changed_at = entries.iter().flat_map(|entry| self.changes(entry)).map(|change| change.at);
        let allows = |at: u64| {
            let [is_contact, is_blocked, blocks] =
                entries.each_ref().map(|entry| self.is_listed(entry, |change| change.at <= at));
            is_contact && !is_blocked && !blocks
        };
        std::iter::once(*during.start()).chain(changed_at.filter(|at| during.contains(at))).map(allows).collect()
    }

    /// How many changes since `since` removed a reason why `viewer` may not see `subject`.
    pub(super) fn grants(&self, viewer: &UserId, subject: &UserId, since: u64) -> usize {
        let grants = |entry: ListEntry| {
            let is_grant = |change: &&ListChange| change.is_listed == (entry.1 == ListKind::Contacts);
            self.changes(&entry).filter(is_grant).filter(|change| change.at >= since).count()
        };
        entries(viewer, subject).into_iter().map(grants).sum()
    }

    /// Whether `subject` allowed `viewer` at any revision at which `version` was its presence. One log orders both, so this is exact.
    pub(super) fn was_shared(&self, viewer: &UserId, subject: &UserId, version: u64) -> bool {
        let versions = self.presences.get(subject).into_iter().flat_map(|versions| versions.range(version..));
        let mut revisions = versions.map(|(_, (revision, _))| *revision);
        let Some(first) = revisions.next() else { return false };
        let current = first..revisions.next().unwrap_or(u64::MAX);
        let [contact, block, _] = entries(viewer, subject);
        let changed = self.changes(&contact).chain(self.changes(&block)).map(|change| change.revision);
        std::iter::once(first).chain(changed.filter(|revision| current.contains(revision))).any(|revision| {
            let has_happened = |change: &ListChange| change.revision <= revision;
            self.is_listed(&contact, has_happened) && !self.is_listed(&block, has_happened)
        })
    }
}
