//! Reads a user's record and contacts from the [cache](super::cache), or else from the rows, and scans the records of many users.
//!
//! A debug build compares each cached value with its rows. So every test and simulation also checks the cache.

use super::{
    cache::StoredRecord,
    format::{self, record::Tail},
    packed_ids::PackedIds,
    pieces::{Pieces, pieces_of},
    read_error::ReadError,
    rows::Rows,
    view::parse_user_id,
};
use crate::{
    limits::SCAN_SKIPPED_ROWS_MAX,
    store::key::{self, UserRowKind},
};
use rollcall_presence::{ListKind, UserId, UserRecord};
use std::sync::Arc;

impl Rows {
    /// Sets the user's record. `old` has the pieces of the current one. A packed user has a `tail`.
    pub(super) fn store_record(
        &mut self,
        user: &UserId,
        old: &Pieces,
        mut record: UserRecord,
        tail: Option<Tail>,
    ) -> StoredRecord {
        let sealed = format::record::seal(&record, tail.as_ref());
        let pieces = self.store_sealed(&key::user_row(user, UserRowKind::Record), old, &sealed);
        record.sessions.shrink_to_fit();
        StoredRecord { record: Some(Arc::new(record)), tail, pieces }
    }

    /// The user's record. It gets into the cache.
    pub(super) fn record(&self, user: &UserId) -> Result<StoredRecord, ReadError> {
        if let Some(cached) = self.cache.record(user) {
            debug_assert_eq!(cached, self.load_record(user)?);
            return Ok(cached);
        }
        let stored = self.load_record(user)?;
        self.cache.insert_record(user, stored.clone());
        Ok(stored)
    }

    /// The user's record, from the rows.
    pub(super) fn load_record(&self, user: &UserId) -> Result<StoredRecord, ReadError> {
        self.open_record(self.pieces(&key::user_row(user, UserRowKind::Record))?)
    }

    fn open_record(&self, pieces: Pieces) -> Result<StoredRecord, ReadError> {
        let (record, tail) = self.decoded(pieces.joined().as_deref().map(format::record::open).transpose())?.unzip();
        Ok(StoredRecord { record: record.map(Arc::new), tail: tail.flatten(), pieces })
    }

    /// At most `limit` users that have any row, after `after`, in byte order. The cache is not used.
    pub(super) fn users(&self, after: Option<&UserId>, limit: usize) -> Result<Vec<(UserId, StoredRecord)>, ReadError> {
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
        if pieces_of(&value) == Ok(1) { self.open_record(Pieces(vec![value.into()])) } else { self.load_record(user) }
    }

    /// The first `limit` contacts of the user.
    pub(super) fn contacts(&self, user: &UserId, limit: usize) -> Result<Vec<UserId>, ReadError> {
        let load = |limit| -> Result<Vec<UserId>, ReadError> {
            let listed = self.list(user, self.record(user)?.record.as_deref(), ListKind::Contacts, None, limit)?;
            Ok(listed.into_iter().map(|(other, _)| other).collect())
        };
        if let Some(cached) = self.cache.contacts(user) {
            debug_assert!(cached.iter().eq(load(usize::MAX)?.iter().map(UserId::as_str)));
            return cached.iter().take(limit).map(|id| parse_user_id(id.as_bytes())).collect();
        }
        let contacts = load(limit)?;
        let is_complete = contacts.len() < limit;
        if is_complete && let Some(packed) = PackedIds::new(&contacts) {
            self.cache.insert_contacts(user, Arc::new(packed));
        }
        Ok(contacts)
    }
}
