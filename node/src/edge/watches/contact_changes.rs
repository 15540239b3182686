//! Changes of a user's contacts, as a connection that watches them gets them from the user's home.

use rollcall_presence::UserId;
use std::collections::{BTreeMap, HashSet};

/// A change of a contact, reported by the user's home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContactChange {
    /// The contact was added: watch it.
    Added {
        /// Whether the user blocks the contact.
        blocked: bool,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// The contact was removed: stop watching it.
    Removed,
}

/// What a connection knows about its user's contacts, beside those that it watches.
#[derive(Debug, Default)]
pub(crate) struct ContactsState {
    /// Contacts that the client has stopped watching.
    pub(crate) unwatched: HashSet<UserId>,
    /// The revision of the newest change reported.
    pub(crate) newest: u64,
    /// The revision of the last complete list of contacts, which includes all older changes.
    pub(crate) full_list_revision: u64,
    /// Whether changes are ignored: the home still sends them after the connection has stopped following.
    pub(crate) ignored: bool,
}

/// The changes of the contact list that the client has not been sent yet.
#[derive(Debug, Default)]
pub(crate) struct UnsentContacts {
    /// Whether the client has requested them.
    pub(crate) is_tracked: bool,
    /// Whether each user is a contact now.
    pub(crate) changes: BTreeMap<UserId, bool>,
}

impl UnsentContacts {
    pub(crate) fn take(&mut self) -> Vec<(UserId, bool)> {
        std::mem::take(&mut self.changes).into_iter().collect()
    }
}
