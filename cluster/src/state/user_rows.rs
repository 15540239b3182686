//! Reads a user's record, lists and history from the [cache](super::cache), or else from the rows.
//!
//! A debug build compares each cached value with its rows. So every test and simulation also checks the cache.

use super::{
    cache::{HistoryTime, StoredRecord},
    packed_ids::PackedIds,
    pieces::Pieces,
    read_error::ReadError,
    rows::Rows,
    view::parse_user_id,
};
use crate::store::key::{self, UserRowKind};
use rollcall_presence::{HistoryEntry, ListKind, UnixMs, UserId, UserRecord};
use std::sync::Arc;

impl Rows {
    /// Sets or removes the user's record. `old` has the pieces of the current one.
    pub(super) fn store_record(&mut self, user: &UserId, old: &Pieces, record: Option<UserRecord>) {
        let pieces = self.store_long(&key::user_row(user, UserRowKind::Record), old, record.as_ref());
        if let Some(mut record) = record {
            record.sessions.shrink_to_fit();
            self.cache.records.insert(user, StoredRecord { record: Some(Arc::new(record)), pieces });
        }
    }

    /// The user's record.
    pub(super) fn record(&self, user: &UserId) -> Result<StoredRecord, ReadError> {
        let load = || self.load_long::<UserRecord>(&key::user_row(user, UserRowKind::Record));
        if let Some(cached) = self.cache.records.get(user) {
            if cfg!(debug_assertions) {
                let (record, pieces) = load()?;
                assert_eq!((cached.record.as_deref(), &cached.pieces.0), (record.as_ref(), &pieces.0));
            }
            return Ok(cached);
        }
        let (record, pieces) = load()?;
        let stored = StoredRecord { record: record.map(Arc::new), pieces };
        self.cache.records.insert(user, stored.clone());
        Ok(stored)
    }

    /// The first `limit` users on a list, from the rows.
    pub(super) fn listed(&self, user: &UserId, list: ListKind, limit: usize) -> Result<Vec<UserId>, ReadError> {
        let prefix = key::list_rows(user, list);
        let other = |(key, sealed): (Vec<u8>, Vec<u8>)| {
            self.decode::<UnixMs>(&sealed)?; // a corrupt row must not count
            parse_user_id(&key[prefix.len()..])
        };
        self.scan(&prefix, &key::after(&prefix)).take(limit).map(|row| other(row?)).collect()
    }

    /// The first `limit` contacts of the user.
    pub(super) fn contacts(&self, user: &UserId, limit: usize) -> Result<Vec<UserId>, ReadError> {
        if let Some(cached) = self.cache.contacts.get(user) {
            debug_assert!(
                cached.iter().eq(self.listed(user, ListKind::Contacts, usize::MAX)?.iter().map(UserId::as_str))
            );
            return cached.iter().take(limit).map(|id| parse_user_id(id.as_bytes())).collect();
        }
        let contacts = self.listed(user, ListKind::Contacts, limit)?;
        let is_complete = contacts.len() < limit;
        if is_complete && let Some(packed) = PackedIds::new(&contacts) {
            self.cache.contacts.insert(user, Arc::new(packed));
        }
        Ok(contacts)
    }

    /// The time of an entry of the user's history.
    pub(super) fn history_time(&self, user: &UserId, seq: u64) -> Result<Option<UnixMs>, ReadError> {
        let load = || self.get::<HistoryEntry>(&key::history(user, seq)).map(|entry| entry.map(|entry| entry.at));
        if let Some(cached) = self.cache.history_times.get(user).filter(|cached| cached.seq == seq) {
            debug_assert_eq!(Some(cached.at), load()?);
            return Ok(Some(cached.at));
        }
        Ok(load()?.inspect(|&at| self.cache.history_times.insert(user, HistoryTime { seq, at })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{disk::SledDisk, metadata::Digest};
    use rollcall_presence::{PartitionId, history::Reason, status::TrueStatus};

    fn id(name: &str) -> UserId {
        UserId::new(name).unwrap()
    }

    fn contact(name: &str) -> Vec<u8> {
        key::listed(&id("alice"), ListKind::Contacts, &id(name))
    }

    fn entry(at: UnixMs) -> HistoryEntry {
        HistoryEntry { seq: 0, version: 1, at, status: TrueStatus::Online, text: None, reason: Reason::Connected }
    }

    /// What the cache can have of alice: the count of her contacts in the record, the contacts, and the time of her first entry.
    fn read(rows: &Rows) -> (Option<u32>, Vec<UserId>, Option<UnixMs>) {
        let alice = id("alice");
        let count = rows.record(&alice).unwrap().record.map(|record| record.contacts);
        (count, rows.contacts(&alice, 10).unwrap(), rows.history_time(&alice, 0).unwrap())
    }

    /// Rows in which alice was read before and after she came to be.
    fn cached(dir: &tempfile::TempDir) -> Rows {
        let disk = Arc::new(SledDisk::open(dir.path(), 1 << 20).unwrap());
        let (mut rows, alice) = (Rows::new(PartitionId(1), disk, 0, Digest::default(), 1 << 20), id("alice"));
        assert_eq!(read(&rows), (None, vec![], None));
        rows.store_record(&alice, &Pieces::default(), Some(UserRecord { contacts: 1, ..UserRecord::unknown() }));
        rows.set(&contact("bob"), &1u64).unwrap();
        rows.set_new(&key::history(&alice, 0), &entry(5));
        assert_eq!(read(&rows), (Some(1), vec![id("bob")], Some(5)));
        rows
    }

    #[test]
    fn what_was_read_stays_cached_while_other_rows_change() {
        let dir = tempfile::tempdir().unwrap();
        let (mut rows, alice) = (cached(&dir), id("alice"));
        let before = rows.record(&alice).unwrap().record.unwrap();
        rows.set_new(&key::history(&alice, 1), &entry(6));
        assert!(Arc::ptr_eq(&before, &rows.record(&alice).unwrap().record.unwrap()));
        assert!(rows.cache.contacts.get(&alice).is_some() && rows.cache.history_times.get(&alice).is_some());
        assert_eq!(rows.history_time(&alice, 1).unwrap(), Some(6));
    }

    #[test]
    fn changed_and_deleted_rows_are_not_read_from_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let (mut rows, alice) = (cached(&dir), id("alice"));
        rows.set_long(&key::user_row(&alice, UserRowKind::Record), Some(&UserRecord::unknown())).unwrap();
        rows.remove(&contact("bob")).unwrap();
        rows.set(&key::history(&alice, 0), &entry(4)).unwrap();
        assert_eq!(read(&rows), (Some(0), vec![], Some(4)));
        rows.remove_all(&key::user(&alice)).unwrap();
        assert_eq!(read(&rows), (None, vec![], None));
    }

    #[test]
    fn an_installed_snapshot_empties_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let mut rows = cached(&dir);
        rows.switch(1, Digest::default());
        assert_eq!(read(&rows), (None, vec![], None));
    }

    #[test]
    fn a_part_of_a_list_is_not_taken_for_all_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut rows = cached(&dir);
        rows.set(&contact("carol"), &1u64).unwrap();
        assert_eq!(rows.contacts(&id("alice"), 1).unwrap(), [id("bob")]);
        assert_eq!(read(&rows).1, [id("bob"), id("carol")]);
    }
}
