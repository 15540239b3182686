//! Stores the changes of one command to a packed user, and packs a user who has a row for each contact, block and history entry.

use super::{
    format::list::ListRow, history::PackedHistory, list_editor::ListEditor, lists::len_of, pieces::Pieces,
    read_error::ReadError, rows::Rows, stored_record::StoredRecord,
};
use crate::storage::key::{self, UserRowKind};
use rollcall_presence::{ListKind, UserId, UserRecord};
use std::io;

/// The lists and history of a packed user, with the changes so far.
pub(super) struct PackedUser<'a> {
    user: &'a UserId,
    contacts: ListEditor<'a>,
    blocks: ListEditor<'a>,
    pub(super) history: PackedHistory<'a>,
}

impl<'a> PackedUser<'a> {
    /// A user who is packed, or has no record. No row is read yet.
    pub(super) fn new(rows: &Rows, user: &'a UserId, stored: &StoredRecord) -> Result<Self, ReadError> {
        let list = |list| ListEditor::new(user, list, len_of(stored.record.as_deref(), list));
        let history = PackedHistory::new(rows, user, stored)?;
        Ok(Self { user, contacts: list(ListKind::Contacts), blocks: list(ListKind::Blocks), history })
    }

    pub(super) fn list(&mut self, list: ListKind) -> &mut ListEditor<'a> {
        match list {
            ListKind::Contacts => &mut self.contacts,
            ListKind::Blocks => &mut self.blocks,
        }
    }

    /// Writes the changes, and `record` in place of the one with the pieces `old`.
    pub(super) fn store(self, rows: &mut Rows, old: &Pieces, record: &UserRecord) -> Result<(), ReadError> {
        self.contacts.store(rows)?;
        self.blocks.store(rows)?;
        let tail = self.history.store(rows, record)?;
        rows.store_record(self.user, old, record, Some(&tail));
        Ok(())
    }
}

/// Packs an unpacked user, whose record has the pieces `old` and becomes `record`. Returns the number of rows that were replaced.
pub(super) fn pack(rows: &mut Rows, user: &UserId, old: &Pieces, record: &UserRecord) -> Result<usize, ReadError> {
    let (from, to) = (key::user_row(user, UserRowKind::Contact), key::user_row(user, UserRowKind::Profile));
    let unpacked: Vec<_> = rows.scan(&from, &to).collect::<io::Result<_>>()?;
    let mut packed = PackedUser::new(rows, user, &StoredRecord::default())?;
    for (key, sealed) in &unpacked {
        let is_in = |list: &ListKind| key.starts_with(&key::list_rows(user, *list));
        match [ListKind::Contacts, ListKind::Blocks].into_iter().find(is_in) {
            Some(list) => {
                let row = ListRow::open(&key[from.len()..], sealed);
                for (other, added) in rows.decoded(row.and_then(|row| row.entries()))? {
                    packed.list(list).set(rows, &other, Some(added))?;
                }
            }
            None => packed.history.set(rows, rows.decode(sealed)?)?,
        }
        rows.replace(key, Some(sealed), None);
    }
    packed.store(rows, old, record)?;
    Ok(unpacked.len() + 1)
}
