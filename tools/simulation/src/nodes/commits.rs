//! What the replicas have committed, and when it was first applied anywhere. The checks compare what clients see with this.

use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{
    ChangedRow, CommandReply, EndCause, GroupId, ListKind, Outcome, SessionId, Status, UserId, limits::KEY_LIFETIME_MS,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// An entry that may be on one of the lists of the user that it names first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Entry {
    Contact(UserId, UserId),
    Block(UserId, UserId),
    Member(UserId, GroupId),
}

impl Entry {
    pub(super) fn contact(user: &UserId, other: &UserId) -> Self {
        Self::Contact(user.clone(), other.clone())
    }

    pub(super) fn block(user: &UserId, other: &UserId) -> Self {
        Self::Block(user.clone(), other.clone())
    }

    pub(super) fn member(user: &UserId, group: &GroupId) -> Self {
        Self::Member(user.clone(), group.clone())
    }
}

#[derive(Clone, Copy)]
pub(super) struct ListChange {
    pub(super) revision: u64,
    pub(super) at: u64,
    pub(super) is_listed: bool,
}

/// One version of a user's presence.
pub(super) struct Version {
    pub(super) revision: u64,
    pub(super) at: u64,
    pub(super) is_online: bool,
    pub(super) presence: EncodedPresence,
}

/// An acknowledged request that removed a user from a group.
pub(super) struct Removal {
    pub(super) member: Entry,
    pub(super) sent: u64,
    pub(super) acknowledged: u64,
}

/// The committed history of a run. Times are in microseconds since its start.
#[derive(Default)]
pub(crate) struct Commits {
    /// Each user's presences by version.
    presences: BTreeMap<UserId, BTreeMap<u64, Version>>,
    /// Each user's outcomes that had an effect, by revision, with the time when they were first applied.
    outcomes: BTreeMap<UserId, BTreeMap<u64, (u64, Outcome)>>,
    /// The changes of each entry, by revision.
    lists: BTreeMap<Entry, BTreeMap<u64, ListChange>>,
    /// Every group that has had a member.
    pub(super) groups: BTreeSet<GroupId>,
    pub(super) removals: Vec<Removal>,
    /// Every session that was opened, with its user.
    pub(super) opened: BTreeMap<SessionId, UserId>,
    /// When each session ended, and why.
    pub(super) ended: BTreeMap<SessionId, (u64, EndCause)>,
}

impl Commits {
    /// Records an outcome. Other replicas and later starts report the same one again.
    pub(crate) fn record(&mut self, at: u64, outcome: &Outcome) {
        let (user, revision) = (&outcome.user, outcome.revision);
        if user.as_lease_holder().is_some() {
            return;
        }
        if outcome.record_changed || outcome.keys_changed || outcome.deleted {
            self.outcomes.entry(user.clone()).or_default().entry(revision).or_insert_with(|| (at, outcome.clone()));
        }
        if let Some(presence) = &outcome.presence {
            let is_online = presence.status != Status::Offline;
            let new = || Version { revision, at, is_online, presence: EncodedPresence::new(presence, false) };
            self.presences.entry(user.clone()).or_default().entry(presence.version).or_insert_with(new);
        }
        for row in &outcome.rows {
            let (entry, added) = match row {
                ChangedRow::Listed { list: ListKind::Contacts, other, added } => (Entry::contact(user, other), added),
                ChangedRow::Listed { list: ListKind::Blocks, other, added } => (Entry::block(user, other), added),
                ChangedRow::Member { group, added } => {
                    self.groups.insert(group.clone());
                    (Entry::member(user, group), added)
                }
                _ => continue,
            };
            let change = ListChange { revision, at, is_listed: added.is_some() };
            self.lists.entry(entry).or_default().entry(revision).or_insert(change);
        }
        if let Ok(CommandReply::Session(session)) = &outcome.reply {
            self.opened.insert(session.id.clone(), user.clone());
        }
        for session in &outcome.ended {
            self.ended.entry(session.clone()).or_insert((at, outcome.end_cause));
        }
    }

    /// The outcomes of `user` that had an effect, in order, each with the time when it was first applied.
    pub(super) fn outcomes(&self, user: &UserId) -> impl DoubleEndedIterator<Item = (u64, &Outcome)> + use<'_> {
        self.outcomes.get(user).into_iter().flat_map(BTreeMap::values).map(|(at, outcome)| (*at, outcome))
    }

    /// Whether the outcomes of `user` span the lifetime of keys and tombstones. Only a wrong clock makes a partition's time pass so fast.
    pub(super) fn outlasts_keys(&self, user: &UserId) -> bool {
        let times = || self.outcomes(user).map(|(_, outcome)| outcome.at);
        times().max().zip(times().min()).is_some_and(|(last, first)| last - first >= KEY_LIFETIME_MS)
    }

    /// The presences of `user` from `version` on.
    pub(super) fn versions(&self, user: &UserId, version: u64) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        let from = self.presences.get(user).map(|versions| versions.range(version..));
        from.into_iter().flatten().map(|(_, version)| version)
    }

    pub(super) fn version(&self, user: &UserId, version: u64) -> Option<&Version> {
        self.presences.get(user)?.get(&version)
    }

    pub(super) fn latest_version(&self, user: &UserId) -> u64 {
        self.versions(user, 0).next_back().map_or(0, |latest| latest.presence.version)
    }

    pub(super) fn changes(&self, entry: &Entry) -> impl DoubleEndedIterator<Item = &ListChange> + use<'_> {
        self.lists.get(entry).into_iter().flat_map(BTreeMap::values)
    }

    /// Whether the entry is on its list after the changes for which `has_happened` is true.
    pub(super) fn is_listed(&self, entry: &Entry, has_happened: impl Fn(&ListChange) -> bool) -> bool {
        self.changes(entry).rfind(|change| has_happened(change)).is_some_and(|change| change.is_listed)
    }

    /// Whether the entry is on its list now.
    pub(super) fn has(&self, entry: &Entry) -> bool {
        self.is_listed(entry, |_| true)
    }

    /// Whether the entry was on its list, or with `is_listed` false was not, at any time from `since` on.
    pub(super) fn was(&self, entry: &Entry, is_listed: bool, since: u64) -> bool {
        self.is_listed(entry, |change| change.at <= since) == is_listed
            || self.changes(entry).any(|change| change.at > since && change.is_listed == is_listed)
    }

    /// The entries of `subject` that decide whether `viewer` may see it.
    pub(super) fn subject_entries(&self, viewer: &UserId, subject: &UserId) -> Vec<Entry> {
        let groups = self.groups.iter().map(|group| Entry::member(subject, group));
        groups.chain([Entry::contact(subject, viewer), Entry::block(subject, viewer)]).collect()
    }

    /// The same, with those of `viewer`.
    fn entries(&self, viewer: &UserId, subject: &UserId) -> Vec<Entry> {
        let groups = self.groups.iter().map(|group| Entry::member(viewer, group));
        groups.chain([Entry::block(viewer, subject)]).chain(self.subject_entries(viewer, subject)).collect()
    }

    /// Whether `viewer` might see `subject`: at the start of `during`, and after each change within it.
    pub(super) fn permissions(&self, viewer: &UserId, subject: &UserId, during: RangeInclusive<u64>) -> Vec<bool> {
        let entries = self.entries(viewer, subject);
        let changed_at = entries.iter().flat_map(|entry| self.changes(entry)).map(|change| change.at);
        let allows = |at: u64| {
            let has = |entry: Entry| self.is_listed(&entry, |change| change.at <= at);
            let is_shared = |group| has(Entry::member(viewer, group)) && has(Entry::member(subject, group));
            let is_related = has(Entry::contact(subject, viewer)) || self.groups.iter().any(is_shared);
            is_related && !has(Entry::block(subject, viewer)) && !has(Entry::block(viewer, subject))
        };
        std::iter::once(*during.start()).chain(changed_at.filter(|at| during.contains(at))).map(allows).collect()
    }

    /// Whether only groups permit the view, and those of `viewer` at one time since `since` include none of `subject` at another. A node
    /// learns of each from another home.
    pub(super) fn may_seem_unrelated(&self, viewer: &UserId, subject: &UserId, since: u64) -> bool {
        let (own, others) = (self.memberships(viewer, since), self.memberships(subject, since));
        self.was(&Entry::contact(subject, viewer), false, since)
            && own.iter().any(|own| others.iter().any(|other| own.is_disjoint(other)))
    }

    /// The groups of `user` at `since`, and after each later change.
    fn memberships(&self, user: &UserId, since: u64) -> Vec<BTreeSet<&GroupId>> {
        let groups_after = |has_happened: &dyn Fn(&ListChange) -> bool| {
            self.groups.iter().filter(|group| self.is_listed(&Entry::member(user, group), has_happened)).collect()
        };
        let changes = self.groups.iter().flat_map(|group| self.changes(&Entry::member(user, group)));
        let later = changes.filter(|last| last.at > since).map(|last| groups_after(&|it| it.revision <= last.revision));
        later.chain([groups_after(&|it| it.at <= since)]).collect()
    }

    /// How many changes since `since` removed a reason why `viewer` may not see `subject`.
    pub(super) fn grants(&self, viewer: &UserId, subject: &UserId, since: u64) -> usize {
        let grants = |entry: Entry| {
            let is_grant = |change: &&ListChange| change.is_listed != matches!(entry, Entry::Block(..));
            self.changes(&entry).filter(is_grant).filter(|change| change.at >= since).count()
        };
        self.entries(viewer, subject).into_iter().map(grants).sum()
    }
}

/// Tests that a switch of groups hides only users whom nothing else relates.
pub(super) fn self_test() -> Result<(), String> {
    let ([Ok(viewer), Ok(subject)], [Ok(old), Ok(new), Ok(third)]) =
        (["v", "s"].map(UserId::new), ["a", "b", "c"].map(GroupId::new))
    else {
        return Err("invalid ids".into());
    };
    let may_hide = |lasting: &[Entry]| {
        let mut commits = Commits { groups: [&old, &new, &third].map(Clone::clone).into(), ..Commits::default() };
        let before = [Entry::member(&viewer, &old), Entry::member(&viewer, &new), Entry::member(&subject, &old)];
        let switch = [(Entry::member(&subject, &new), 2, true), (Entry::member(&viewer, &old), 3, false)];
        for (entry, at, is_listed) in before.iter().chain(lasting).map(|it| (it.clone(), 0, true)).chain(switch) {
            commits.lists.entry(entry).or_default().insert(at, ListChange { revision: at, at, is_listed });
        }
        commits.may_seem_unrelated(&viewer, &subject, 1)
    };
    let shared = [Entry::member(&viewer, &third), Entry::member(&subject, &third)];
    match [may_hide(&[]), may_hide(&[Entry::contact(&subject, &viewer)]), may_hide(&shared)] {
        [true, false, false] => Ok(()),
        found => Err(format!("switching groups: {found:?}")),
    }
}
