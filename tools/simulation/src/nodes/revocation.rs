//! Decides whether anything ever permitted a viewer to see one version of a presence.
//!
//! One log orders a user's presences and lists, so the subject's side is checked exactly, by revision. The viewer's groups are in another
//! log, so that side is checked by the times of acknowledgments.

use super::commits::{Commits, Entry, ListChange};
use rollcall_presence::{GroupId, UserId};

/// How long after the acknowledgment of a viewer's removal new changes may still reach the viewer, µs.
const VIEWER_GRACE_US: u64 = 1_000_000;

/// A viewer who is shown a subject.
pub(super) struct Access<'a> {
    pub(super) commits: &'a Commits,
    pub(super) viewer: &'a UserId,
    pub(super) subject: &'a UserId,
    /// The group whose roster shows the subject. Neither contacts nor other groups permit that.
    pub(super) roster: Option<&'a GroupId>,
}

impl Access<'_> {
    /// The check that fails if `version` is shown now, and why.
    pub(super) fn violation(&self, version: u64) -> Option<(&'static str, &'static str)> {
        let Self { commits, viewer, subject, .. } = *self;
        let mut versions = commits.versions(subject, version);
        let shown = versions.next()?;
        let current = shown.revision..versions.next().map_or(u64::MAX, |next| next.revision);
        let entries = commits.subject_entries(viewer, subject);
        let changes = entries.iter().flat_map(|entry| commits.changes(entry));
        let changes = changes.filter(|change| current.contains(&change.revision));
        let mut moments = changes.map(|change| (change.revision, change.at)).chain([(shown.revision, shown.at)]);
        if moments.any(|(revision, at)| self.is_permitted(revision, at)) {
            return None;
        }
        let left = self.last_to_leave(shown.revision, shown.at).filter(|_| !self.is_blocked(shown.revision));
        Some(left.unwrap_or(("no-revived-view", "which was written after access was revoked")))
    }

    /// Whether each of the two was in the same group, and each did not block the other, at some time from `since` on. These times may
    /// differ, because a node learns of each from another home.
    pub(super) fn may_have_shared_group(&self, since: u64) -> bool {
        let Self { commits, viewer, subject, .. } = *self;
        let was_in = |user, group| commits.was(&Entry::member(user, group), true, since);
        self.groups().any(|group| was_in(viewer, group) && was_in(subject, group))
            && commits.was(&Entry::block(subject, viewer), false, since)
            && commits.was(&Entry::block(viewer, subject), false, since)
    }

    fn groups(&self) -> impl Iterator<Item = &GroupId> {
        self.commits.groups.iter().filter(|group| self.roster.is_none_or(|roster| roster == *group))
    }

    fn subject_has(&self, entry: &Entry, revision: u64) -> bool {
        self.commits.is_listed(entry, |change| change.revision <= revision)
    }

    fn is_blocked(&self, revision: u64) -> bool {
        self.subject_has(&Entry::block(self.subject, self.viewer), revision)
    }

    /// Whether the viewer may see the subject's state of `revision`, which was committed `at`.
    fn is_permitted(&self, revision: u64, at: u64) -> bool {
        let is_contact = self.subject_has(&Entry::contact(self.subject, self.viewer), revision);
        let is_shared =
            |group| self.subject_has(&Entry::member(self.subject, group), revision) && self.admits_viewer(group, at);
        !self.is_blocked(revision) && ((is_contact && self.roster.is_none()) || self.groups().any(is_shared))
    }

    /// Whether the viewer's membership in `group` covers a change that was made `at`.
    fn admits_viewer(&self, group: &GroupId, at: u64) -> bool {
        let member = Entry::member(self.viewer, group);
        let Some(joined) = self.commits.changes(&member).rfind(|change| change.is_listed) else { return false };
        let mut removals = self.commits.removals.iter().filter(|removal| removal.member == member);
        !removals.any(|removal| removal.sent > joined.at && removal.acknowledged + VIEWER_GRACE_US < at)
    }

    /// Whose leaving ended the last shared group before `revision`, as a check and a reason.
    fn last_to_leave(&self, revision: u64, at: u64) -> Option<(&'static str, &'static str)> {
        let Self { commits, viewer, subject, .. } = *self;
        let leaving = |group| {
            let member = Entry::member(subject, group);
            if self.subject_has(&member, revision) {
                let left = commits.changes(&Entry::member(viewer, group)).next_back()?;
                return Some((left.at, ("viewer-revocation", "which was written over a second after the viewer left")));
            }
            let is_earlier = |change: &&ListChange| change.revision <= revision;
            let left = commits.changes(&member).rfind(is_earlier).filter(|_| self.admits_viewer(group, at))?;
            Some((left.at, ("subject-revocation", "which was written after its user left")))
        };
        self.groups().filter_map(leaving).max().map(|(_, violation)| violation)
    }
}
