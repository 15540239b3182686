//! Reads and stores a user's record, and scans the records of many users.

use super::{
    format::{self, record::Tail},
    pieces::{Pieces, pieces_of},
    read_error::ReadError,
    resident::user::USED,
    rows::{Rows, Source},
    stored_record::StoredRecord,
    view::parse_user_id,
};
use crate::{
    base::{limits::SCAN_SKIPPED_ROWS_MAX, off_worker::off_worker},
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{ListKind, UserId, UserRecord};
use std::sync::Arc;

impl Rows {
    /// Sets the user's record. `old` has the pieces of the current one. A packed user has a `tail`.
    pub(super) fn store_record(&mut self, user: &UserId, old: &Pieces, record: &UserRecord, tail: Option<&Tail>) {
        self.store_sealed(&key::user_row(user, UserRowKind::Record), old, &format::record::seal(record, tail));
        if let Some(resident) = self.resident.get_mut().user(user.as_bytes()) {
            resident.note_record(record);
        }
    }

    /// The record of a user who is likely to be read again, and who may therefore be loaded into memory.
    pub(super) fn record(&self, user: &UserId) -> Result<StoredRecord, ReadError> {
        let resident = self.resident.read();
        let is_known = resident.user(user.as_bytes()).inspect(|user| user.add_reason(USED)).is_some()
            || resident.covers(user.as_bytes());
        drop(resident);
        if !is_known {
            self.admit(user, USED)?;
        }
        self.record_from(Source::Any, user)
    }

    /// A shortcut for readers: one lookup, and no copy of the key or the row. It adds `reasons` to keep the user in memory. `None` only
    /// means that the usual way must be taken.
    pub(super) fn record_in_memory(&self, user: &UserId, reasons: u8) -> Option<Arc<UserRecord>> {
        let resident = self.resident.read();
        let found = resident.user(user.as_bytes())?;
        found.add_reason(reasons);
        format::record::open(found.sealed_record()?).ok().map(|(record, _)| Arc::new(record))
    }

    /// The user's record. This loads nothing into memory.
    pub(super) fn record_from(&self, source: Source, user: &UserId) -> Result<StoredRecord, ReadError> {
        self.open_record(self.pieces_from(source, &key::user_row(user, UserRowKind::Record))?)
    }

    fn open_record(&self, pieces: Pieces) -> Result<StoredRecord, ReadError> {
        let (record, tail) = self.decoded(pieces.joined().as_deref().map(format::record::open).transpose())?.unzip();
        Ok(StoredRecord { record: record.map(Arc::new), tail: tail.flatten(), pieces })
    }

    /// At most `limit` users that have any row, after `after`, in byte order. This reads the disk.
    pub(super) fn users(&self, after: Option<&UserId>, limit: usize) -> Result<Vec<(UserId, StoredRecord)>, ReadError> {
        off_worker(|| self.scan_users(after, limit))
    }

    fn scan_users(&self, after: Option<&UserId>, limit: usize) -> Result<Vec<(UserId, StoredRecord)>, ReadError> {
        let end = key::after(&key::users());
        let mut users: Vec<(UserId, StoredRecord)> = Vec::new();
        'seek: while users.len() < limit {
            let last = users.last().map(|(user, _)| user).or(after);
            let from = last.map_or_else(key::users, |user| key::after(&key::user(user)));
            let mut skipped = 0;
            for row in self.scan(&from, &end) {
                let (key, value) = row?;
                let id = key::user_of(&key).unwrap_or_default();
                if users.last().is_some_and(|(user, _)| user.as_bytes() == id) {
                    skipped += 1;
                } else {
                    let user = parse_user_id(id)?;
                    let stored = self.record_from_first_row(&user, &key, value)?;
                    users.push((user, stored));
                    skipped = 0;
                }
                if skipped >= SCAN_SKIPPED_ROWS_MAX || users.len() == limit {
                    continue 'seek;
                }
            }
            break;
        }
        Ok(users)
    }

    /// The record of the user whose first row this is. If there is a record, that row is its first piece.
    fn record_from_first_row(&self, user: &UserId, key: &[u8], value: Vec<u8>) -> Result<StoredRecord, ReadError> {
        if key::user_and_kind_of(key).is_none_or(|(_, kind)| kind != UserRowKind::Record as u8) {
            return Ok(StoredRecord::default());
        }
        if pieces_of(&value) == Ok(1) {
            self.open_record(Pieces(vec![value.into()]))
        } else {
            self.record_from(Source::Any, user)
        }
    }

    /// The first `limit` contacts of the user.
    pub(super) fn contacts(&self, user: &UserId, limit: usize) -> Result<Vec<UserId>, ReadError> {
        if let Some(contacts) = self.resident.read().contacts(user, limit) {
            return Ok(contacts);
        }
        let listed = self.list(user, self.record(user)?.record.as_deref(), ListKind::Contacts, None, limit)?;
        Ok(listed.into_iter().map(|(other, _)| other).collect())
    }
}
