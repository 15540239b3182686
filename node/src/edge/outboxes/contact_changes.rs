//! Changes of a user's contacts, as a connection that watches them gets them from the user's home.

use rollcall_presence::UserId;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::LazyLock,
};

/// A change of a contact, reported by the user's home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContactChange {
    /// The contact was added: watch it.
    Added,
    /// The contact was removed: stop watching it.
    Removed,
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

/// All that an outbox holds about contacts, beside their watches.
#[derive(Debug, Default)]
pub(crate) struct Contacts {
    /// The changes that have yet to be applied to the watches.
    pub(crate) follows: BTreeMap<UserId, ContactChange>,
    /// Contacts that the client has stopped watching.
    pub(crate) ignored: BTreeSet<UserId>,
    pub(crate) unsent: UnsentContacts,
    /// Former contacts that the client still takes for watched.
    pub(crate) unwatched: Vec<UserId>,
}

/// [`Contacts`] that are allocated on the first write, since those of most connections never change.
#[derive(Debug, Default)]
pub(crate) struct LazyContacts(Option<Box<Contacts>>);

impl LazyContacts {
    pub(crate) fn edit(&mut self) -> &mut Contacts {
        self.0.get_or_insert_default()
    }

    /// For a write that would leave empty contacts as they are.
    pub(crate) fn existing(&mut self) -> Option<&mut Contacts> {
        self.0.as_deref_mut()
    }
}

impl Deref for LazyContacts {
    type Target = Contacts;

    fn deref(&self) -> &Contacts {
        static EMPTY: LazyLock<Contacts> = LazyLock::new(Contacts::default);
        self.0.as_deref().unwrap_or_else(|| &EMPTY)
    }
}
