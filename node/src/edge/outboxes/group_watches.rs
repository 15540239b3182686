//! The watches of one connection that the subjects' contacts do not permit, and whether a shared group does.

use super::{
    group_member::{Lease, Member, OwnMember},
    latest::{NOTHING_SENT, WatcherProgress},
};
use rollcall_api::{service::GroupScope, wire::EncodedPresence};
use rollcall_presence::{PublicPresence, UserId, Viewer};
use std::{collections::BTreeMap, sync::Arc};

/// What groups let a viewer see of a user.
#[derive(Debug)]
pub(crate) enum GroupAccess {
    /// Nothing.
    Denied,
    /// It is not known yet, or cannot be confirmed. The client keeps what it has.
    Withheld,
    Shown(Arc<EncodedPresence>),
}

impl GroupAccess {
    /// The never-seen user, marked as stale.
    fn unconfirmed_denial(user: &UserId) -> Self {
        Self::Shown(Arc::new(EncodedPresence::new(&PublicPresence::never_seen(user.clone()), true)))
    }
}

#[derive(Debug, Default)]
pub(super) struct GroupWatch {
    /// `None` until the home has responded.
    pub(super) member: Option<Arc<Member>>,
    /// The lease of the watched user's partition.
    pub(crate) lease: Option<Arc<Lease>>,
    /// Whether the view ended without that lease, so that its renewal must have the watch evaluated again.
    pub(super) awaits_lease: bool,
    /// The last presence that a group permitted, until a denial is confirmed.
    shown: Option<Arc<EncodedPresence>>,
    /// The highest version that the client was sent.
    highest: u64,
    /// The version that it says it has, unless that has proved impossible.
    claimed: u64,
}

/// What a denied watch shows until the viewer's groups are known.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum UntilKnown {
    /// The never-seen user: nothing suggests that a group is involved.
    #[default]
    Denied,
    /// What the client has.
    Withheld,
    /// The never-seen user, marked as stale: the viewer's home is silent.
    Stale,
}

/// The part of an outbox that concerns groups.
#[derive(Debug, Default)]
pub(crate) struct GroupWatches {
    /// The connection's key in the directory and in rosters.
    pub(super) id: Option<u64>,
    /// The groups that the connection's token may use.
    pub(super) scope: GroupScope,
    /// The viewer with all stored groups, of which a new token may use others. `None` until the viewer's home has responded.
    pub(super) stored: Option<OwnMember>,
    /// The same within `scope`. Watches, rosters and rooms are all decided by this.
    pub(super) own: Option<OwnMember>,
    pub(super) until_known: UntilKnown,
    pub(super) subjects: BTreeMap<UserId, GroupWatch>,
}

impl GroupWatches {
    pub(super) fn has_groups(&self) -> bool {
        self.own.as_ref().is_some_and(|own| !own.member.groups.is_empty())
    }

    /// Whether the feed delivers `user` too.
    pub(crate) fn tracks(&self, user: &UserId) -> bool {
        self.subjects.contains_key(user)
    }

    /// Whether `presence` is older than one that the client has had. The feed may be ahead of the home's batches, or behind them.
    pub(crate) fn is_outdated(&mut self, presence: &EncodedPresence, progress: WatcherProgress) -> bool {
        let Some(watch) = self.subjects.get_mut(&presence.user) else { return false };
        match progress.sent {
            NOTHING_SENT => {}
            claimed if progress.is_claimed => watch.claimed = claimed,
            sent => watch.highest = watch.highest.max(sent),
        }
        // The home has decided after the claim, and no version was above its revision then.
        if progress.followed && watch.claimed >= progress.decided {
            watch.claimed = 0;
        }
        (1..watch.highest.max(watch.claimed)).contains(&presence.version)
    }

    /// What `viewer` may see of `user` now, if its home has reported no block. The client was last sent `sent_version`.
    pub(crate) fn access(&mut self, viewer: &Viewer, user: &UserId, sent_version: u64) -> GroupAccess {
        let own = match (&self.own, self.until_known) {
            (Some(own), _) if !own.member.groups.is_empty() => own,
            (Some(_), _) | (None, UntilKnown::Denied) => return GroupAccess::Denied,
            (None, UntilKnown::Withheld) => return GroupAccess::Withheld,
            (None, UntilKnown::Stale) => return GroupAccess::unconfirmed_denial(user),
        };
        let Some(GroupWatch { member: Some(member), lease, awaits_lease, shown, .. }) = self.subjects.get_mut(user)
        else {
            return GroupAccess::Withheld;
        };
        if !member.is_visible_through_groups(viewer, &own.member) {
            // Without both leases, either of the two may have joined another group of the other unnoticed. The renewal of the
            // viewer's has all watches evaluated again.
            *awaits_lease = shown.is_some() && lease.as_ref().is_some_and(|lease| !lease.is_valid());
            if *awaits_lease || (shown.is_some() && !own.lease.is_valid()) {
                return GroupAccess::unconfirmed_denial(user);
            }
            *shown = None;
            return GroupAccess::Denied;
        }
        // A block that only the feed reports withholds changes, but does not hide the user: it may have been removed already.
        if own.lease.is_valid() && !own.member.blocks(member) {
            return GroupAccess::Shown(shown.insert(member.presence.clone()).clone());
        }
        // The viewer may have left, or blocked the user. Repeating what the client has reveals nothing, and can mark it as stale.
        match shown.as_ref().filter(|shown| shown.version == sent_version) {
            Some(shown) => GroupAccess::Shown(Arc::new(shown.with_stale(shown.stale || own.member.presence.stale))),
            None => GroupAccess::Withheld,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::outboxes::outbox_tests::{Watch, allowed_at, presence, user};

    #[test]
    fn a_claimed_version_withholds_older_ones_until_the_home_disproves_it() {
        for (claimed, is_possible) in [(10, true), (1 << 52, false)] {
            let (watch, mut groups) = (Watch::of(&["alice"]), GroupWatches::default());
            groups.subjects.insert(user("alice"), GroupWatch::default());
            let older = EncodedPresence::new(&presence("alice", 5), false);
            watch.outbox.granted(&user("alice"), allowed_at(1), allowed_at(5), true);
            watch.outbox.snapshot(&[(user("alice"), Some(claimed))]);
            assert!(groups.is_outdated(&older, watch.outbox.progress(0).unwrap()), "the replica may be behind");
            watch.decide("alice", false, 10);
            assert_eq!(groups.is_outdated(&older, watch.outbox.progress(0).unwrap()), is_possible);
        }
    }
}
