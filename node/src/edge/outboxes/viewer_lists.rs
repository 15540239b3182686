//! The viewer's half of every visibility decision on one connection: the groups and blocks of the connection's own user.

use super::group_lease::GroupLease;
use crate::wire::user_view::UserView;
use rollcall_api::{service::GroupScope, wire::EncodedPresence};
use rollcall_presence::{GroupId, UserId, ring::fingerprint};
use std::{collections::HashMap, sync::Arc};

/// What most viewers lack, and what is therefore allocated with the first group, block or scope.
#[derive(Debug, Default)]
struct Details {
    /// The groups that the connection's token may use.
    scope: GroupScope,
    /// All stored groups, of which a new token may use others.
    stored_groups: Box<[GroupId]>,
    /// Those within `scope`. Watches, rosters and rooms are all decided by these.
    groups: Arc<[GroupId]>,
    /// The fingerprints of the blocked users, sorted.
    blocks: Arc<[u64]>,
    /// That of the viewer's partition, while the viewer has groups.
    lease: Option<Arc<GroupLease>>,
    /// By slot, the last presence that was sent through a group. Without the lease it can be repeated as stale, which reveals nothing.
    shown: HashMap<u32, Arc<EncodedPresence>>,
}

impl Details {
    fn apply_scope(&mut self) {
        self.groups = self.stored_groups.iter().filter(|group| self.scope.includes(group)).cloned().collect();
    }
}

/// Why a connection is sent nothing about a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoAccess {
    NotAMember,
    /// The viewer's home has not confirmed the membership recently. `is_stale` if it has been silent for long.
    Unconfirmed {
        is_stale: bool,
    },
}

#[derive(Debug, Default)]
pub(crate) struct ViewerLists {
    /// The revision at which they were read.
    revision: u64,
    /// That of their last change; `None` until they are read.
    lists_revision: Option<u64>,
    /// Whether only a replica has confirmed them since the last watch began. All presences are sent as stale then.
    pub(super) is_unconfirmed: bool,
    details: Option<Box<Details>>,
}

impl ViewerLists {
    /// Takes the lists, unless newer ones are known. Returns whether the groups or the blocks have changed.
    pub(super) fn set(&mut self, view: &UserView, blocks: &[u64], lease: &Arc<GroupLease>) -> bool {
        if self.lists_revision.is_some() && view.revision <= self.revision {
            return false;
        }
        (self.revision, self.lists_revision) = (view.revision, Some(view.lists_revision));
        let known = self.details.as_ref().map(|details| (&*details.stored_groups, &*details.blocks));
        if known.unwrap_or_default() == (&view.groups[..], blocks) {
            return false;
        }
        let details = self.details.get_or_insert_default();
        (details.stored_groups, details.blocks) = (view.groups.as_slice().into(), blocks.into());
        details.lease = (!view.groups.is_empty()).then(|| lease.hold());
        details.apply_scope();
        true
    }

    pub(super) fn has_scope(&self, scope: &GroupScope) -> bool {
        self.details.as_ref().map_or(&GroupScope::All, |details| &details.scope) == scope
    }

    pub(super) fn set_scope(&mut self, scope: GroupScope) {
        let details = self.details.get_or_insert_default();
        details.scope = scope;
        details.apply_scope();
    }

    /// Records what was sent in a slot: a presence that only a group permits, or `None` for anything else.
    pub(super) fn set_shown(&mut self, slot: u32, presence: Option<&Arc<EncodedPresence>>) {
        match (&mut self.details, presence) {
            (Some(details), Some(presence)) => drop(details.shown.insert(slot, presence.clone())),
            (Some(details), None) if !details.shown.is_empty() => drop(details.shown.remove(&slot)),
            _ => {}
        }
    }

    pub(super) fn shown(&self, slot: u32) -> Option<&Arc<EncodedPresence>> {
        self.details.as_ref()?.shown.get(&slot)
    }

    pub(crate) fn lists_revision(&self) -> Option<u64> {
        self.lists_revision
    }

    /// The same, unless a home has yet to confirm it.
    pub(crate) fn confirmed_lists_revision(&self) -> Option<u64> {
        self.lists_revision.filter(|_| !self.is_unconfirmed)
    }

    /// The groups that the token may use, sorted.
    pub(crate) fn groups(&self) -> &[GroupId] {
        self.details.as_ref().map_or(&[], |details| &details.groups)
    }

    pub(super) fn blocks(&self, subject: &UserId) -> bool {
        let blocks = self.details.as_ref().map(|details| &details.blocks).filter(|blocks| !blocks.is_empty());
        blocks.is_some_and(|blocks| blocks.binary_search(&fingerprint(subject)).is_ok())
    }

    /// The lease on the viewer's groups; `None` without any.
    pub(crate) fn lease(&self) -> Option<&Arc<GroupLease>> {
        self.details.as_ref()?.lease.as_ref()
    }

    /// Whether the viewer may have joined or left a group unnoticed.
    pub(super) fn lacks_lease(&self) -> bool {
        self.lease().is_some_and(|lease| !lease.is_valid())
    }

    /// The viewer's blocks, if the viewer may be sent the roster of `group` now.
    pub(crate) fn roster_filter(&self, group: &GroupId) -> Result<Arc<[u64]>, NoAccess> {
        let details = self.details.as_ref().filter(|details| details.groups.contains(group));
        let (details, lease) = details.zip(self.lease()).ok_or(NoAccess::NotAMember)?;
        if lease.is_valid() {
            Ok(details.blocks.clone())
        } else {
            Err(NoAccess::Unconfirmed { is_stale: lease.is_silent() })
        }
    }

    /// Whether the viewer's home has confirmed recently enough for rooms that the viewer is in `group`.
    pub(crate) fn may_receive_rooms_of(&self, group: &GroupId) -> bool {
        self.groups().contains(group) && self.lease().is_some_and(|lease| lease.is_valid_for_rooms())
    }
}
