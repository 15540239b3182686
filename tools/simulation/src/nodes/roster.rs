//! A client's copy of a roster: checks each delivery against it, and compares it with the committed members.

use super::{
    commits::{Commits, Entry},
    watch::{APPLY_LAG_US, Sighting},
};
use crate::history::Violation;
use rollcall_api::{
    roster::{RosterChanges, RosterList},
    wire::EncodedPresence,
};
use rollcall_presence::{GroupId, UserId};
use std::{collections::BTreeMap, sync::Arc};

/// How long after its commit a viewer's block may begin to filter a roster, µs: until the home applies it, and one lease.
const BLOCK_LAG_US: u64 = APPLY_LAG_US + 1_000_000;

/// What a client holds of a group that it follows.
pub(super) struct RosterView {
    group: GroupId,
    /// When the `follow` was sent.
    pub(super) began: u64,
    members: BTreeMap<UserId, Arc<EncodedPresence>>,
    online: u64,
    is_complete: bool,
    /// The highest version of each user, also of those who are gone.
    highest: BTreeMap<UserId, u64>,
}

impl RosterView {
    pub(super) fn new(group: GroupId, began: u64) -> Self {
        Self { group, began, members: BTreeMap::new(), online: 0, is_complete: true, highest: BTreeMap::new() }
    }

    /// Takes a whole roster.
    pub(super) fn replace(&mut self, sighting: &Sighting<'_>, list: &RosterList) -> Option<Violation> {
        let before = std::mem::take(&mut self.members);
        (self.online, self.is_complete) = (list.online, list.is_complete);
        let mut found: Vec<_> = list.presences.iter().map(|presence| self.show(sighting, presence, false)).collect();
        let gone = before.values().filter(|held| list.is_complete && !self.members.contains_key(&held.user));
        found.extend(gone.map(|held| self.check_gone(sighting, held)));
        found.into_iter().flatten().next().or_else(|| self.check_count(sighting))
    }

    /// Takes the changes of the roster.
    pub(super) fn apply(&mut self, sighting: &Sighting<'_>, changes: &RosterChanges) -> Option<Violation> {
        self.online = changes.online;
        let mut found = Vec::new();
        for user in &changes.gone {
            found.push(match self.members.remove(user) {
                Some(held) => self.check_gone(sighting, &held),
                None => self.misfit(sighting, &format!("{user} is gone, but was not held")),
            });
        }
        for (presences, is_held) in [(&changes.joined, false), (&changes.changed, true)] {
            found.extend(presences.iter().map(|presence| self.show(sighting, presence, is_held)));
        }
        found.into_iter().flatten().next().or_else(|| self.check_count(sighting))
    }

    fn misfit(&self, sighting: &Sighting<'_>, what: &str) -> Option<Violation> {
        Some(("roster-frames", format!("in the roster of {} for {}, {what}", self.group, sighting.viewer)))
    }

    fn show(&mut self, sighting: &Sighting<'_>, presence: &Arc<EncodedPresence>, is_held: bool) -> Option<Violation> {
        let (user, version, json) = (&presence.user, presence.version, &presence.json);
        let was_held = self.members.insert(user.clone(), Arc::clone(presence)).is_some();
        let highest = self.highest.insert(user.clone(), version).unwrap_or(0);
        if let Some(violation) = sighting.check_version(presence, Some(&self.group)) {
            Some(violation)
        } else if was_held != is_held {
            self.misfit(sighting, &format!("{json} is {}", if was_held { "added twice" } else { "not held" }))
        } else if version < highest {
            self.misfit(sighting, &format!("{json} follows version {highest}"))
        } else if !sighting.commits.version(user, version)?.is_online {
            self.misfit(sighting, &format!("{json} is offline"))
        } else {
            None
        }
    }

    fn check_count(&self, sighting: &Sighting<'_>) -> Option<Violation> {
        let (held, online) = (self.members.len() as u64, self.online);
        if held == if self.is_complete { online } else { 0 } {
            return None;
        }
        self.misfit(sighting, &format!("{held} are held and {online} online, complete: {}", self.is_complete))
    }

    /// A member may be gone only after going offline, leaving the group, or a block. A lost home is none of these.
    fn check_gone(&self, sighting: &Sighting<'_>, held: &EncodedPresence) -> Option<Violation> {
        let (Sighting { commits, viewer, .. }, user) = (*sighting, &held.user);
        let shown = commits.version(user, held.version)?;
        let became = |entry: Entry, is_listed: bool| {
            commits.changes(&entry).any(|change| change.is_listed == is_listed && change.revision > shown.revision)
        };
        let is_explained = commits.versions(user, held.version).any(|later| !later.is_online)
            || became(Entry::member(user, &self.group), false)
            || became(Entry::block(user, viewer), true)
            || commits.was(&Entry::block(viewer, user), true, shown.at.saturating_sub(BLOCK_LAG_US));
        if is_explained { None } else { self.misfit(sighting, &format!("{} is gone without a reason", held.json)) }
    }

    /// How it differs from the committed roster for `viewer`. `limit` is `limits.roster`.
    pub(super) fn difference(
        &self,
        commits: &Commits,
        viewer: &UserId,
        users: &[UserId],
        limit: u32,
    ) -> Option<String> {
        let members = users.iter().filter(|user| commits.has(&Entry::member(user, &self.group)));
        let latest = members.filter_map(|user| commits.versions(user, 0).next_back());
        let online: Vec<_> = latest.filter(|latest| latest.is_online).map(|latest| &latest.presence).collect();
        let (count, limit, group) = (online.len() as u64, u64::from(limit), &self.group);
        if !self.is_complete {
            let is_right = self.online == count && count * 10 >= limit * 9;
            return (!is_right).then(|| format!("{viewer} counts {} in {group}, not a roster of {count}", self.online));
        }
        let is_blocked =
            |user: &UserId| commits.has(&Entry::block(user, viewer)) || commits.has(&Entry::block(viewer, user));
        let expected = summary(online.into_iter().filter(|presence| !is_blocked(&presence.user)));
        let held = summary(self.members.values().map(|presence| &**presence));
        (held != expected || count > limit)
            .then(|| format!("{viewer} has (version, stale) {held:?} in {group}, not {expected:?} of {count} online"))
    }
}

/// The version of each presence, and whether it is stale.
pub(super) fn summary<'a>(presences: impl Iterator<Item = &'a EncodedPresence>) -> BTreeMap<&'a UserId, (u64, bool)> {
    presences.map(|presence| (&presence.user, (presence.version, presence.stale))).collect()
}
