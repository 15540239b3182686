//! Applies what the member feed reports to the outbox of a connection.

use super::{
    group_member::{Lease, Member, OwnMember},
    group_watches::UntilKnown,
    outbox::{Outbox, OutboxState},
    slot::WatchSlot,
};
use rollcall_api::service::GroupScope;
use rollcall_presence::{GroupId, UserId};
use std::{collections::BTreeSet, sync::Arc};

/// The users that a connection has begun and ceased to need from the member feed.
#[derive(Debug, Default)]
pub(crate) struct TrackedChanges {
    pub(crate) added: Vec<UserId>,
    pub(crate) removed: Vec<UserId>,
}

impl OutboxState {
    fn set_own_member(&mut self, stored: OwnMember) {
        let groups = self.groups.get_or_insert_default();
        groups.own = Some(stored.within(&groups.scope));
        groups.stored = Some(stored);
        self.mark_group_watches();
        self.request_review();
    }

    /// Has all watches that depend on groups evaluated again.
    fn mark_group_watches(&mut self) {
        let denied = (0..).zip(self.slots.iter()).filter(|(_, slot)| slot.as_ref().is_some_and(WatchSlot::needs_group));
        for slot in denied.map(|(index, _)| index).collect::<Vec<u32>>() {
            self.mark_changed(slot);
        }
    }
}

impl Outbox {
    /// Whether the viewer's groups, or the watches that depend on them, have changed since the last review.
    pub(crate) fn is_review_due(&self) -> bool {
        self.inner.lock().is_review_due
    }

    /// Makes a review due.
    pub(crate) fn request_review(&self) {
        self.inner.lock().request_review();
    }

    /// The connection's key in the directory, if it has one.
    pub(crate) fn group_id(&self) -> Option<u64> {
        self.inner.lock().groups.as_ref()?.id
    }

    /// The same, assigned by `new` on the first call.
    pub(crate) fn group_id_or(&self, new: impl FnOnce() -> u64) -> u64 {
        *self.inner.lock().groups.get_or_insert_default().id.get_or_insert_with(new)
    }

    /// The viewer's own state with the groups that its token may use, once its home has responded.
    pub(crate) fn own_member(&self) -> Option<OwnMember> {
        self.inner.lock().groups.as_ref()?.own.clone()
    }

    /// Whether the viewer's home has confirmed recently that the viewer is in `group`. If not, a review follows once it does.
    pub(crate) fn may_receive_rooms_of(&self, group: &GroupId) -> bool {
        // A renewal follows the change of the groups, and that needs this lock.
        let inner = self.inner.lock();
        let own = inner.groups.as_ref().and_then(|groups| groups.own.as_ref());
        own.is_some_and(|own| own.member.is_in(group) && own.lease.is_valid_for_rooms())
    }

    /// Applies the viewer's own state, or the renewal of its lease.
    pub(crate) fn set_own_member(&self, own: OwnMember) {
        self.inner.lock().set_own_member(own);
    }

    /// Limits the connection to the groups that its token may use.
    pub(crate) fn set_group_scope(&self, scope: GroupScope) {
        let mut inner = self.inner.lock();
        if inner.groups.is_none() && scope == GroupScope::All {
            return;
        }
        let groups = inner.groups.get_or_insert_default();
        groups.scope = scope;
        if let Some(stored) = groups.stored.take() {
            inner.set_own_member(stored);
        }
    }

    /// Keeps watches that are denied from now on as they are, until the viewer's groups are known.
    pub(crate) fn await_own_member(&self) {
        let mut inner = self.inner.lock();
        let groups = inner.groups.get_or_insert_default();
        if groups.own.is_none() {
            groups.until_known = UntilKnown::Withheld;
        }
    }

    /// Stops that, because the viewer's home does not respond.
    pub(crate) fn abandon_own_member(&self) {
        let mut inner = self.inner.lock();
        if let Some(groups) = inner.groups.as_mut().filter(|groups| groups.until_known == UntilKnown::Withheld) {
            groups.until_known = UntilKnown::Stale;
            inner.mark_group_watches();
        }
    }

    /// Applies the state of a watched user.
    pub(crate) fn set_member(&self, member: &Arc<Member>, lease: &Arc<Lease>) {
        let mut inner = self.inner.lock();
        let Some(watch) = inner.groups.as_mut().and_then(|groups| groups.subjects.get_mut(member.user())) else {
            return;
        };
        watch.member = Some(member.replacing(watch.member.as_deref()));
        watch.lease.get_or_insert_with(|| lease.clone());
        if let Some(slot) = inner.find(member.user()) {
            inner.mark_changed(slot);
        }
    }

    /// Has the watch of `user` evaluated again if it waits for the lease of that user's partition.
    pub(crate) fn confirm_member(&self, user: &UserId) {
        let mut inner = self.inner.lock();
        let watch = inner.groups.as_mut().and_then(|groups| groups.subjects.get_mut(user));
        if !watch.is_some_and(|watch| std::mem::take(&mut watch.awaits_lease)) {
            return;
        }
        if let Some(slot) = inner.find(user) {
            inner.mark_changed(slot);
        }
    }

    /// Determines which watched users only a group could make visible, and completes the review.
    pub(crate) fn review_group_watches(&self) -> TrackedChanges {
        let inner = &mut *self.inner.lock();
        inner.is_review_due = false;
        let Some(groups) = &mut inner.groups else { return TrackedChanges::default() };
        let mut wanted = BTreeSet::new();
        if groups.has_groups() {
            // A user stays tracked while watched: the feed may have sent a version that the home's batches have yet to reach.
            let is_wanted = |slot: &&WatchSlot| slot.needs_group() || groups.tracks(slot.subject.user());
            wanted.extend(inner.slots.iter().flatten().filter(is_wanted).map(|slot| slot.subject.user()));
        }
        let added: Vec<UserId> = wanted.iter().filter(|user| !groups.tracks(user)).map(|&user| user.clone()).collect();
        let removed: Vec<UserId> = groups.subjects.keys().filter(|user| !wanted.contains(user)).cloned().collect();
        groups.subjects.retain(|user, _| wanted.contains(user));
        groups.subjects.extend(added.iter().map(|user| (user.clone(), Default::default())));
        TrackedChanges { added, removed }
    }

    /// Forgets everything about groups. Returns the connection's key, and the users that it tracked.
    pub(crate) fn take_group_watches(&self) -> Option<(u64, Vec<UserId>)> {
        let groups = self.inner.lock().groups.take()?;
        Some((groups.id?, groups.subjects.into_keys().collect()))
    }
}
