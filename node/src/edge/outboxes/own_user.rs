//! What a connection knows about its own user: the lists, the changes of the contacts that it watches, and the manual status.

use super::{
    contact_changes::ContactChange,
    group_lease::GroupLease,
    outbox::{Outbox, OutboxState},
    slot_state::WatchReason,
    viewer_lists::ViewerLists,
};
use crate::{
    base::limits::CONTACT_CHANGES_MAX,
    wire::user_view::{UserUpdate, UserView},
};
use rollcall_api::service::{GoodbyeReason, GroupScope};
use rollcall_presence::{ListKind, StatusSetting, UserId, dnd::DndRules};
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

impl OutboxState {
    /// Records changes that lead to the contacts of `lists_revision`.
    fn change_contacts(&mut self, changes: impl Iterator<Item = (UserId, ContactChange)>, lists_revision: u64) {
        self.contacts_revision = Some(lists_revision);
        for (user, change) in changes {
            let contacts = self.contacts.edit();
            contacts.ignored.remove(&user);
            if contacts.unsent.is_tracked {
                contacts.unsent.changes.insert(user.clone(), change == ContactChange::Added);
            }
            contacts.follows.insert(user, change);
        }
        if self.contacts.follows.len().max(self.contacts.unsent.changes.len()) > CONTACT_CHANGES_MAX {
            // No user may have that many contacts. Close the connection: its client comes back and starts over, which repairs any error.
            self.contacts.edit().follows.clear();
            self.contacts.edit().unsent.changes.clear();
            self.goodbye = Some((GoodbyeReason::Slow, 0));
        }
        self.wake();
    }

    /// All contacts that this connection knows of, whether it watches them or not.
    fn known_contacts(&self) -> BTreeSet<&UserId> {
        let watched = self.slots.iter().flatten().filter(|slot| slot.state.reason().includes(WatchReason::Contact));
        let mut contacts = BTreeSet::from_iter(watched.map(|slot| slot.subject.user()).chain(&self.contacts.ignored));
        for (user, change) in &self.contacts.follows {
            match change {
                ContactChange::Added => contacts.insert(user),
                ContactChange::Removed => contacts.remove(user),
            };
        }
        contacts
    }

    /// Whether the connection follows its contacts, and has missed an edit that may concern them.
    pub(super) fn lacks_contacts(&self) -> bool {
        self.viewer_lists.lists_revision().is_some_and(|revision| self.has_contacts_before(revision))
    }

    /// Whether the connection follows contacts that are older than the lists of `revision`. That is 0 again after a deletion.
    fn has_contacts_before(&self, revision: u64) -> bool {
        let is_deleted = revision == 0 && self.viewer_lists.lists_revision() == Some(0);
        self.contacts_revision.is_some_and(|known| known < revision || (is_deleted && known > 0))
    }
}

impl Outbox {
    /// Reads the viewer's own lists.
    pub(crate) fn viewer_lists<T>(&self, read: impl FnOnce(&ViewerLists) -> T) -> T {
        read(&self.inner.lock().viewer_lists)
    }

    /// Applies the viewer's own lists, unless newer ones are known. `lease` is that of the viewer's partition.
    pub(crate) fn set_viewer_lists(&self, view: &UserView, blocks: &[u64], lease: &Arc<GroupLease>) {
        let mut inner = self.inner.lock();
        if inner.viewer_lists.set(view, blocks, lease) {
            inner.review(self.viewer());
        }
        if inner.lacks_contacts() {
            inner.wake();
        }
    }

    /// Notes whether it was the viewer's home, and not a replica, that has last confirmed those lists.
    pub(crate) fn set_viewer_confirmed(&self, is_confirmed: bool) {
        let mut inner = self.inner.lock();
        if std::mem::replace(&mut inner.viewer_lists.is_unconfirmed, !is_confirmed) == is_confirmed {
            inner.mark_outdated(self.viewer());
        }
    }

    /// Applies an update in which a list of the viewer has changed.
    pub(crate) fn apply_own_update(&self, update: &UserUpdate, lease: &Arc<GroupLease>) {
        let mut inner = self.inner.lock();
        if inner.contacts_revision == Some(update.previous_lists_revision) {
            let edits = update.edits.iter().filter(|edit| edit.list == ListKind::Contacts);
            let change = |is_contact| if is_contact { ContactChange::Added } else { ContactChange::Removed };
            let changes = edits.map(|edit| (edit.other.clone(), change(edit.relation.is_contact)));
            inner.change_contacts(changes, update.view.lists_revision);
        }
        drop(inner);
        if let Some(blocks) = &update.blocks {
            self.set_viewer_lists(&update.view, blocks, lease);
        }
    }

    pub(crate) fn has_group_scope(&self, scope: &GroupScope) -> bool {
        self.inner.lock().viewer_lists.has_scope(scope)
    }

    /// Limits the connection to the groups that its token may use.
    pub(crate) fn set_group_scope(&self, scope: GroupScope) {
        let mut inner = self.inner.lock();
        if !inner.viewer_lists.has_scope(&scope) {
            inner.viewer_lists.set_scope(scope);
            inner.review(self.viewer());
        }
    }

    /// The client is sent the changes of the contact list from now on.
    pub(crate) fn track_contacts(&self) {
        self.inner.lock().contacts.edit().unsent.is_tracked = true;
    }

    /// Takes the changes of the contact list that the client has not been sent.
    pub(crate) fn take_contact_changes(&self) -> Vec<(UserId, bool)> {
        self.inner.lock().contacts.existing().map(|contacts| contacts.unsent.take()).unwrap_or_default()
    }

    /// Follows the changes of `contacts`, which were read with the lists of this revision. The caller must watch them.
    pub(crate) fn begin_following(&self, contacts: &[UserId], lists_revision: u64) {
        self.set_contacts(contacts, lists_revision);
        self.inner.lock().contacts_revision.get_or_insert(lists_revision);
    }

    /// Follows the differences between the known contacts and these, if the connection follows its contacts and these are newer.
    pub(crate) fn set_contacts(&self, contacts: &[UserId], lists_revision: u64) {
        let mut inner = self.inner.lock();
        if inner.has_contacts_before(lists_revision) {
            let (known, current) = (inner.known_contacts(), BTreeSet::from_iter(contacts));
            let removed = known.difference(&current).map(|&user| (user.clone(), ContactChange::Removed));
            let added = current.difference(&known).map(|&user| (user.clone(), ContactChange::Added));
            let changes = Vec::from_iter(removed.chain(added));
            inner.change_contacts(changes.into_iter(), lists_revision);
        }
    }

    pub(crate) fn lacks_contacts(&self) -> bool {
        self.inner.lock().lacks_contacts()
    }

    pub(crate) fn follows_contacts(&self) -> bool {
        self.inner.lock().contacts_revision.is_some()
    }

    /// Notes that the client watches all contacts again, also those that it had stopped watching.
    pub(crate) fn watches_all_contacts(&self) {
        if let Some(contacts) = self.inner.lock().contacts.existing() {
            contacts.ignored.clear();
        }
    }

    /// Forgets all changes of the contacts, and takes no others.
    pub(crate) fn stop_following(&self) {
        let mut inner = self.inner.lock();
        inner.contacts_revision = None;
        if let Some(contacts) = inner.contacts.existing() {
            (contacts.follows, contacts.ignored) = Default::default();
        }
    }

    /// Puts back contacts that could not be watched, for a later attempt. A newer change of a contact takes precedence.
    pub(crate) fn requeue_contacts(&self, users: Vec<UserId>) {
        let mut inner = self.inner.lock();
        let contacts = inner.contacts.edit();
        // The client may have stopped watching some in the meantime.
        for user in users.into_iter().filter(|user| !contacts.ignored.contains(user)) {
            contacts.follows.entry(user).or_insert(ContactChange::Added);
        }
    }

    /// Drops everything that is still pending about `users`, because the client stops watching them. Remembers which of them are
    /// contacts.
    pub fn unfollow(&self, users: &[UserId]) {
        let mut inner = self.inner.lock();
        for user in users {
            let watched = inner.find(user).and_then(|slot| inner.slots[slot as usize].as_ref());
            let mut contact = watched.is_some_and(|slot| slot.state.reason().includes(WatchReason::Contact));
            if inner.contacts.follows.get(user) == Some(&ContactChange::Added) {
                inner.contacts.edit().follows.remove(user);
                contact = true;
            }
            if contact {
                inner.contacts.edit().ignored.insert(user.clone());
            }
        }
        if !inner.contacts.unwatched.is_empty() {
            let users: HashSet<&UserId> = users.iter().collect();
            inner.contacts.edit().unwatched.retain(|user| !users.contains(user));
        }
    }

    /// Notifies the client that contacts are no longer watched.
    pub fn notify_unwatched(&self, users: Vec<UserId>) {
        let mut inner = self.inner.lock();
        inner.contacts.edit().unwatched.extend(users);
        inner.wake();
    }

    /// The client is sent its user's manual status from now on.
    pub fn follow_manual_status(&self) {
        self.inner.lock().setting.get_or_insert_default();
    }

    /// Forgets what the client was sent about its user, and what is pending.
    pub(crate) fn restart_own_user(&self, follows_manual_status: bool) {
        self.stop_following();
        let mut inner = self.inner.lock();
        let contacts = inner.contacts.edit();
        (contacts.unwatched, contacts.unsent) = Default::default();
        inner.setting = follows_manual_status.then(Box::default);
    }

    /// Whether the client is sent its user's manual status.
    pub fn follows_manual_status(&self) -> bool {
        self.inner.lock().setting.is_some()
    }

    /// Applies the user's manual status and do not disturb as they were at `revision` of the user's partition.
    pub fn set_manual_status(&self, setting: StatusSetting, dnd: Option<&DndRules>, revision: u64) {
        let mut inner = self.inner.lock();
        let Some(own) = &mut inner.setting else { return };
        own.set(setting, dnd, revision);
        if own.is_new() {
            inner.wake();
        }
    }
}
