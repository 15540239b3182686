//! Reads contacts and blocks, in both layouts.
//!
//! The key of a row ends with the last id in it, except that the last chunk of a packed list has a fixed key. So the first row at or after
//! an id is the only one that can hold it, and a list of one chunk is found without a scan.

use super::{
    format::list::{ListRow, Listed},
    read_error::ReadError,
    rows::{Rows, Source},
};
use crate::{base::limits::LIST_CHUNK_MAX_IDS, storage::key};
use rollcall_presence::{ListKind, UnixMs, UserId, UserRecord};

/// The length of a list, according to the record.
pub(super) fn len_of(record: Option<&UserRecord>, list: ListKind) -> usize {
    record.map_or(0, |record| match list {
        ListKind::Contacts => record.contacts as usize,
        ListKind::Blocks => record.blocks as usize,
    })
}

impl Rows {
    /// When `other` was added to a list of `user`. The record decides which rows are read, if any.
    pub(super) fn added_at(&self, user: &UserId, list: ListKind, other: &UserId) -> Result<Option<UnixMs>, ReadError> {
        if self.resident.read().is_listed(user, list, other) == Some(false) {
            return Ok(None);
        }
        let stored = self.record(user)?;
        let len = len_of(stored.record.as_deref(), list);
        if len == 0 {
            return Ok(None);
        }
        if stored.tail.is_none() {
            return self.get(&key::listed(user, list, other));
        }
        match self.read_only_chunk(user, list, len, |row| self.decoded(row.find(other)))? {
            Some(added) => Ok(added),
            None => self.seek_listed(Source::Any, user, list, other),
        }
    }

    /// Whether `other` is on a list of `user`. This takes the same reads whatever the list's length, and for an unknown user.
    pub(super) fn is_listed(
        &self,
        source: Source,
        user: &UserId,
        list: ListKind,
        other: &UserId,
    ) -> Result<bool, ReadError> {
        if source == Source::Any
            && let Some(is_listed) = self.resident.read().is_listed(user, list, other)
        {
            return Ok(is_listed);
        }
        Ok(self.seek_listed(source, user, list, other)?.is_some())
    }

    /// Like [`added_at`](Self::added_at), but always with one seek, whether or not the user exists.
    fn seek_listed(
        &self,
        source: Source,
        user: &UserId,
        list: ListKind,
        other: &UserId,
    ) -> Result<Option<UnixMs>, ReadError> {
        let prefix = key::list_rows(user, list);
        let (from, to) = (key::listed(user, list, other), key::after(&prefix));
        let row = match source {
            Source::Any => self.scan(&from, &to).next(),
            Source::Stored => self.scan_stored(&from, &to, false).next(),
        };
        let Some((key, sealed)) = row.transpose()? else { return Ok(None) };
        self.decoded(ListRow::open(&key[prefix.len()..], &sealed).and_then(|row| row.find(other)))
    }

    /// Calls `read` with the last chunk of a list, if there is one. This is one get.
    pub(super) fn read_last_chunk<T>(
        &self,
        source: Source,
        user: &UserId,
        list: ListKind,
        read: impl FnOnce(&ListRow<'_>) -> Result<Option<T>, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        let Some(sealed) = self.raw_from(source, &key::last_chunk(user, list))? else { return Ok(None) };
        read(&self.decoded(ListRow::open(&[], &sealed))?)
    }

    /// Calls `read` with the chunk of a list of `len` users, if they are all in one.
    fn read_only_chunk<T>(
        &self,
        user: &UserId,
        list: ListKind,
        len: usize,
        read: impl FnOnce(&ListRow<'_>) -> Result<T, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        if len > LIST_CHUNK_MAX_IDS {
            return Ok(None);
        }
        self.read_last_chunk(Source::Any, user, list, |row| (row.len == len).then(|| read(row)).transpose())
    }

    /// At most `limit` users on a list of `user`, after `after`, in byte order. `record` is the user's.
    pub(super) fn list(
        &self,
        user: &UserId,
        record: Option<&UserRecord>,
        list: ListKind,
        after: Option<&UserId>,
        limit: usize,
    ) -> Result<Vec<Listed>, ReadError> {
        let len = len_of(record, list);
        if len == 0 {
            return Ok(Vec::new());
        }
        let is_after = |(other, _): &Listed| Some(other) > after;
        if let Some(all) = self.read_only_chunk(user, list, len, |row| self.decoded(row.entries()))? {
            return Ok(all.into_iter().filter(is_after).take(limit).collect());
        }
        let prefix = key::list_rows(user, list);
        let from = after.map_or_else(|| prefix.clone(), |other| key::just_after(key::listed(user, list, other)));
        let end = key::after(&prefix);
        let (mut rows, mut listed) = (self.scan(&from, &end), Vec::new());
        while listed.len() < limit
            && let Some((key, sealed)) = rows.next().transpose()?
        {
            let entries = self.decoded(ListRow::open(&key[prefix.len()..], &sealed).and_then(|row| row.entries()))?;
            listed.extend(entries.into_iter().filter(is_after));
        }
        listed.truncate(limit);
        Ok(listed)
    }
}
