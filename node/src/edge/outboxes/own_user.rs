//! What a connection is sent about its own user: changes of the contacts, which it watches, and of the manual status.

use super::{
    contact_changes::{ContactChange, ContactsState},
    outbox::{Outbox, OutboxState},
    slot::{BLOCK_UNCONFIRMED, CONTACT, VIEWER_ALLOWS},
};
use crate::{base::limits::CONTACT_CHANGES_MAX, wire::update::CheckedUser};
use rollcall_api::service::GoodbyeReason;
use rollcall_presence::{StatusSetting, UserId, dnd::DndRules};
use std::collections::{BTreeSet, HashSet};

impl OutboxState {
    fn record_contact_change(&mut self, user: UserId, change: ContactChange) {
        self.contacts.edit().followed.unwatched.remove(&user);
        if self.contacts.unsent.is_tracked {
            self.contacts.edit().unsent.changes.insert(user.clone(), change != ContactChange::Removed);
        }
        self.contacts.edit().follows.insert(user, change);
    }
}

impl Outbox {
    /// The client is sent the changes of the contact list from now on.
    pub(crate) fn track_contacts(&self) {
        self.inner.lock().contacts.edit().unsent.is_tracked = true;
    }

    /// Takes the changes of the contact list that the client has not been sent.
    pub(crate) fn take_contact_changes(&self) -> Vec<(UserId, bool)> {
        self.inner.lock().contacts.existing().map(|contacts| contacts.unsent.take()).unwrap_or_default()
    }

    /// Applies changes of the contacts, made at `revision`.
    pub fn follow(&self, changes: impl Iterator<Item = (UserId, ContactChange)>, revision: u64) {
        let mut inner = self.inner.lock();
        if inner.contacts.followed.ignored
            || (revision <= inner.contacts.followed.full_list_revision
                && inner.contacts.followed.full_list_revision > 0)
        {
            return;
        }
        inner.contacts.edit().followed.newest = inner.contacts.followed.newest.max(revision);
        for (user, change) in changes {
            inner.record_contact_change(user, change);
        }
        if inner.contacts.follows.len().max(inner.contacts.unsent.changes.len()) > CONTACT_CHANGES_MAX {
            // No user may have that many contacts. Close the connection: its client comes back and starts over, which repairs any error.
            inner.contacts.edit().follows.clear();
            inner.contacts.edit().unsent.changes.clear();
            inner.goodbye = Some((GoodbyeReason::Slow, 0));
        }
        inner.wake();
    }

    /// Applies the complete list of contacts at `revision`, each with whether the user blocks it, and follows the differences from the
    /// known ones. Returns `false`, and does nothing, if a newer change is known already. Does nothing either while changes are ignored.
    pub fn follow_all(&self, contacts: Vec<CheckedUser>, revision: u64) -> bool {
        let known = self.contacts();
        let current: HashSet<&UserId> = contacts.iter().map(|contact| &contact.user).collect();
        let gone: Vec<UserId> = known.iter().filter(|user| !current.contains(user)).cloned().collect();
        let added: Vec<(UserId, ContactChange)> = contacts
            .iter()
            .filter(|contact| !known.contains(&contact.user))
            .map(|contact| (contact.user.clone(), ContactChange::Added { blocked: contact.blocked, revision }))
            .collect();
        let mut inner = self.inner.lock();
        if inner.contacts.followed.ignored {
            return true;
        }
        if revision < inner.contacts.followed.newest {
            return false;
        }
        inner.contacts.edit().followed.full_list_revision = inner.contacts.followed.full_list_revision.max(revision);
        for (user, change) in gone.into_iter().map(|user| (user, ContactChange::Removed)).chain(added) {
            inner.record_contact_change(user, change);
        }
        inner.wake();
        true
    }

    /// Accepts changes of the contacts from now on.
    pub(crate) fn accept_contact_changes(&self) {
        if let Some(contacts) = self.inner.lock().contacts.existing() {
            contacts.followed.ignored = false;
        }
    }

    /// Whether the connection has stopped following its contacts, although its home assumes that it still does.
    pub(crate) fn ignores_contacts(&self) -> bool {
        self.inner.lock().contacts.followed.ignored
    }

    /// Notes that the client watches all contacts again, also those that it had stopped watching.
    pub(crate) fn watches_all_contacts(&self) {
        if let Some(contacts) = self.inner.lock().contacts.existing() {
            contacts.followed.unwatched.clear();
        }
    }

    /// Forgets all changes of the contacts, and takes no others.
    pub(crate) fn drop_contacts(&self) {
        let mut inner = self.inner.lock();
        inner.contacts.edit().follows.clear();
        inner.contacts.edit().followed = ContactsState { ignored: true, ..ContactsState::default() };
    }

    /// Puts back contacts that could not be watched, for a later attempt. A newer change of a contact takes precedence.
    pub fn requeue_contacts(&self, contacts: Vec<CheckedUser>, revision: u64) {
        let mut inner = self.inner.lock();
        for CheckedUser { user, blocked } in contacts {
            if inner.contacts.followed.unwatched.contains(&user) {
                continue; // the client has stopped watching it in the meantime
            }
            inner.contacts.edit().follows.entry(user).or_insert(ContactChange::Added { blocked, revision });
        }
    }

    /// Drops everything that is still pending about `users`, because the client stops watching them. Remembers which of them are
    /// contacts.
    pub fn unfollow(&self, users: &[UserId]) {
        let mut inner = self.inner.lock();
        for user in users {
            let watched = inner.find(user).and_then(|slot| inner.slots[slot as usize].as_ref());
            let mut contact = watched.is_some_and(|slot| slot.is(CONTACT));
            if matches!(inner.contacts.follows.get(user), Some(ContactChange::Added { .. })) {
                inner.contacts.edit().follows.remove(user);
                contact = true;
            }
            if contact {
                inner.contacts.edit().followed.unwatched.insert(user.clone());
            }
        }
        if !inner.contacts.unwatched.is_empty() {
            let users: HashSet<&UserId> = users.iter().collect();
            inner.contacts.edit().unwatched.retain(|user| !users.contains(user));
        }
    }

    /// All contacts that this connection knows of, whether it watches them or not.
    pub fn contacts(&self) -> BTreeSet<UserId> {
        let inner = self.inner.lock();
        let watched = inner.slots.iter().flatten().filter(|slot| slot.is(CONTACT)).map(|slot| slot.subject.user());
        let mut contacts: BTreeSet<UserId> = watched.chain(&inner.contacts.followed.unwatched).cloned().collect();
        for (user, change) in &inner.contacts.follows {
            match change {
                ContactChange::Added { .. } => contacts.insert(user.clone()),
                ContactChange::Removed => contacts.remove(user),
            };
        }
        contacts
    }

    /// Whether the viewer blocks a watched user, or may do so because its home has not responded yet.
    pub fn has_blocks(&self) -> bool {
        self.inner.lock().slots.iter().flatten().any(|slot| !slot.is(VIEWER_ALLOWS) || slot.is(BLOCK_UNCONFIRMED))
    }

    /// Notes whether it was the viewer's home, and not a replica, that has said which of `users` the viewer blocks.
    pub(crate) fn set_blocks_confirmed<'a>(&self, users: impl Iterator<Item = &'a UserId>, is_confirmed: bool) {
        let mut inner = self.inner.lock();
        for user in users {
            let Some(slot) = inner.find(user) else { continue };
            let Some(held) = &mut inner.slots[slot as usize] else { continue };
            if held.is(BLOCK_UNCONFIRMED) == is_confirmed {
                held.put(BLOCK_UNCONFIRMED, !is_confirmed);
                inner.mark_changed(slot);
            }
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
        self.drop_contacts();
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
