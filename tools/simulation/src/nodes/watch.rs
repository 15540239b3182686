//! Checks each presence that a client is shown, at the moment when it arrives.

use super::{
    commits::{Commits, Entry},
    revocation::Access,
};
use crate::history::Violation;
use rollcall_api::wire::EncodedPresence;
use rollcall_presence::{GroupId, UserId};
use std::sync::Arc;

/// How much later than a follower a home may apply an entry, µs.
pub(super) const APPLY_LAG_US: u64 = 1_000_000;
/// How long a node relies on the groups from a silent home before it marks its users as stale, µs.
const SILENCE_US: u64 = 2_000_000;

/// The circumstances in which a presence is shown. Times are in microseconds.
#[derive(Clone, Copy)]
pub(super) struct Sighting<'a> {
    pub(super) commits: &'a Commits,
    pub(super) viewer: &'a UserId,
    /// Since when all users exist, and have their first contacts and groups.
    pub(super) populated_at: u64,
    pub(super) now: u64,
}

impl Sighting<'_> {
    /// Checks a presence from a read or a watch that started at `began`.
    pub(super) fn check(&self, presence: &EncodedPresence, began: u64) -> Option<Violation> {
        let Self { commits, viewer, .. } = *self;
        let (subject, version) = (&presence.user, presence.version);
        let violation = |check, what: &str| Some((check, format!("{viewer} was shown {}, {what}", presence.json)));
        let permissions = |since| commits.permissions(viewer, subject, since..=self.now);
        if version == 0 {
            // After a failover, a removed contact may be hidden until its node has read the groups that the two share.
            let contact = Entry::contact(subject, viewer);
            let lost_contact = commits.changes(&contact).any(|change| !change.is_listed)
                && commits.was(&contact, false, began.saturating_sub(APPLY_LAG_US + SILENCE_US));
            let is_explained = presence.stale
                || lost_contact
                || commits.may_seem_unrelated(viewer, subject, self.now.saturating_sub(APPLY_LAG_US + SILENCE_US))
                || permissions(self.populated_at).contains(&false);
            return if is_explained { None } else { violation("no-false-offline", "but was always allowed to see it") };
        }
        let access = Access { commits, viewer, subject, roster: None };
        let was_allowed = permissions(began.saturating_sub(APPLY_LAG_US)).contains(&true)
            || access.may_have_shared_group(began.saturating_sub(APPLY_LAG_US + SILENCE_US));
        match self.check_version(presence, None) {
            None if !presence.stale && !was_allowed => {
                violation("no-revived-view", "although access was revoked before the request")
            }
            found => found,
        }
    }

    /// Checks that a presence was committed, and that the viewer may see it, in the `roster` of a group or elsewhere.
    pub(super) fn check_version(&self, presence: &EncodedPresence, roster: Option<&GroupId>) -> Option<Violation> {
        let (Self { commits, viewer, .. }, subject) = (*self, &presence.user);
        let (check, what) = match commits.version(subject, presence.version) {
            Some(committed) if committed.presence.json == presence.with_stale(false).json => {
                Access { commits, viewer, subject, roster }.violation(presence.version)?
            }
            _ => ("published-is-committed", "which was never committed"),
        };
        let place = roster.map(|group| format!(" in {group}")).unwrap_or_default();
        Some((check, format!("{viewer} was shown {}{place}, {what}", presence.json)))
    }
}

/// One user that a connection watches.
#[derive(Clone)]
pub(super) struct Watch {
    began: u64,
    /// `None` until the first presence arrives.
    pub(super) shown: Option<Arc<EncodedPresence>>,
    highest_version: u64,
    /// Whether a home has confirmed that the user is visible, and whether the user was hidden after that.
    was_visible: bool,
    is_revoked: bool,
    /// How often the user became visible again.
    revivals: usize,
}

impl Watch {
    /// A watch that was requested at `began`, by a client that has the presence `known` from an earlier connection.
    pub(super) fn new(began: u64, known: Option<Arc<EncodedPresence>>) -> Self {
        let highest_version = known.as_ref().map_or(0, |known| known.version);
        Self { began, shown: known, highest_version, was_visible: false, is_revoked: false, revivals: 0 }
    }

    /// Takes the next presence.
    pub(super) fn show(&mut self, sighting: &Sighting<'_>, presence: Arc<EncodedPresence>) -> Option<Violation> {
        let violation = sighting.check(&presence, self.began).or(self.check_order(sighting, &presence));
        self.shown = Some(presence);
        violation
    }

    fn check_order(&mut self, sighting: &Sighting<'_>, presence: &EncodedPresence) -> Option<Violation> {
        let Sighting { commits, viewer, .. } = *sighting;
        if presence.version == 0 {
            self.is_revoked |= self.was_visible && !presence.stale;
            return None;
        }
        let highest = self.highest_version;
        self.highest_version = highest.max(presence.version);
        self.was_visible |= !presence.stale;
        if presence.version < highest {
            return Some(("versions-rise", format!("{viewer} was shown {} after version {highest}", presence.json)));
        }
        if !std::mem::take(&mut self.is_revoked) {
            return None;
        }
        self.revivals += 1;
        let grants = commits.grants(viewer, &presence.user, self.began.saturating_sub(APPLY_LAG_US));
        let reason = || format!("{viewer} was shown {} again without a new permission", presence.json);
        (self.revivals > grants).then(|| ("no-revived-view", reason()))
    }
}
