//! Changes a packed list during one command. It reads the chunks that the command needs, and writes those that changed, each once.
//!
//! A chunk that grows beyond its limits is split. One that shrinks to a quarter of them is merged with a neighbor. No chunk is empty, and a
//! list that is not empty has a [last chunk](key::last_chunk).

use super::{
    format::list::{self, ListRow, Listed},
    read_error::ReadError,
    rows::Rows,
};
use crate::{
    base::limits::{LIST_CHUNK_MAX_BYTES, LIST_CHUNK_MAX_IDS},
    storage::{disk::Bytes, key},
};
use rollcall_presence::{ListKind, UnixMs, UserId};
use std::{collections::BTreeMap, ops::Bound};

#[derive(Default)]
struct Chunk {
    /// The stored row; `None` for the first chunk of an empty list.
    stored: Option<Bytes>,
    entries: Vec<Listed>,
    /// No other chunk has a key between this one and the chunk's own. It is empty if the chunk is known to be the first.
    from: Vec<u8>,
    is_changed: bool,
}

/// A list of one user, with the changes so far.
pub(super) struct ListEditor<'a> {
    user: &'a UserId,
    list: ListKind,
    /// The length of the stored list.
    len: usize,
    /// The chunks that were read, by their stored keys.
    chunks: BTreeMap<Vec<u8>, Chunk>,
}

impl<'a> ListEditor<'a> {
    pub(super) fn new(user: &'a UserId, list: ListKind, len: usize) -> Self {
        Self { user, list, len, chunks: BTreeMap::new() }
    }

    /// When `other` was added; `None` if not on the list.
    pub(super) fn added_at(&mut self, rows: &Rows, other: &UserId) -> Result<Option<UnixMs>, ReadError> {
        if self.len == 0 && self.chunks.is_empty() {
            return Ok(None);
        }
        let entries = &self.chunk_at(rows, &key::listed(self.user, self.list, other))?.1.entries;
        Ok(entries.binary_search_by(|(id, _)| id.cmp(other)).ok().map(|at| entries[at].1))
    }

    /// Puts `other` on the list with this time, or removes it.
    pub(super) fn set(&mut self, rows: &Rows, other: &UserId, added: Option<UnixMs>) -> Result<(), ReadError> {
        let (_, chunk) = self.chunk_at(rows, &key::listed(self.user, self.list, other))?;
        chunk.is_changed = true;
        match (chunk.entries.binary_search_by(|(id, _)| id.cmp(other)), added) {
            (Ok(at), Some(added)) => chunk.entries[at].1 = added,
            (Ok(at), None) => drop(chunk.entries.remove(at)),
            (Err(at), Some(added)) => chunk.entries.insert(at, (other.clone(), added)),
            (Err(_), None) => {}
        }
        Ok(())
    }

    /// The first chunk whose key is at or after `at`, with that key.
    fn chunk_at(&mut self, rows: &Rows, at: &[u8]) -> Result<(&Vec<u8>, &mut Chunk), ReadError> {
        if self.chunks.is_empty() && self.len <= LIST_CHUNK_MAX_IDS {
            let last = key::last_chunk(self.user, self.list);
            let stored = if self.len == 0 { None } else { rows.raw(&last)? };
            let mut chunk = stored.map(|stored| decode(rows, stored)).transpose()?.unwrap_or_default();
            if chunk.entries.len() < self.len {
                chunk.from.clone_from(&last);
            }
            self.chunks.insert(last, chunk);
        }
        let onward = (Bound::Included(at), Bound::Unbounded);
        if self.chunks.range::<[u8], _>(onward).next().is_none_or(|(_, chunk)| at < chunk.from.as_slice()) {
            let end = key::after(&key::list_rows(self.user, self.list));
            let (key, stored) = rows.scan(at, &end).next().transpose()?.ok_or_else(|| rows.missing_row())?;
            let chunk = self.chunks.remove(&key).map_or_else(|| decode(rows, stored.into()), Ok)?;
            self.chunks.insert(key, Chunk { from: at.to_vec(), ..chunk });
        }
        self.chunks.range_mut::<[u8], _>(onward).next().ok_or_else(|| rows.missing_row())
    }

    /// Writes the changed chunks.
    pub(super) fn store(mut self, rows: &mut Rows) -> Result<(), ReadError> {
        while let Some((key, chunk)) = self.chunks.pop_first() {
            if chunk.is_changed {
                self.store_chunk(rows, key, chunk)?;
            }
        }
        Ok(())
    }

    /// Writes a chunk, merged or split if necessary. All chunks before it are written already.
    fn store_chunk(&mut self, rows: &mut Rows, first: Vec<u8>, chunk: Chunk) -> Result<(), ReadError> {
        let (prefix, last) = (key::list_rows(self.user, self.list), key::last_chunk(self.user, self.list));
        let end = key::after(&prefix);
        let (mut entries, mut upper) = (chunk.entries, first.clone());
        let mut replaced = BTreeMap::from([(first.clone(), chunk.stored)]);
        while upper != last && is_small(&entries) {
            let next = rows.scan(&key::just_after(upper), &end).next().transpose()?;
            let (key, stored) = next.ok_or_else(|| rows.missing_row())?;
            let next = self.chunks.remove(&key).map_or_else(|| decode(rows, stored.into()), Ok)?;
            entries.extend(next.entries);
            replaced.insert(key.clone(), next.stored);
            upper = key;
        }
        if !chunk.from.is_empty()
            && is_small(&entries)
            && let Some((key, stored)) = rows.scan_back(&prefix, &first).next().transpose()?
        {
            let previous = decode(rows, stored.into())?;
            entries.splice(..0, previous.entries);
            replaced.insert(key, previous.stored);
        }
        let mut parts = split(&entries).into_iter().peekable();
        while let Some((last_id, sealed)) = parts.next() {
            let is_last = upper == last && parts.peek().is_none();
            let key = if is_last { last.clone() } else { key::listed(self.user, self.list, last_id) };
            rows.replace(&key, replaced.remove(&key).flatten().as_deref(), Some(sealed.into()));
        }
        for (key, stored) in replaced {
            rows.replace(&key, stored.as_deref(), None);
        }
        Ok(())
    }
}

fn decode(rows: &Rows, stored: Bytes) -> Result<Chunk, ReadError> {
    let entries = rows.decoded(ListRow::open(&[], &stored).and_then(|row| row.entries()))?;
    Ok(Chunk { stored: Some(stored), entries, ..Chunk::default() })
}

fn is_small(entries: &[Listed]) -> bool {
    entries.len() < LIST_CHUNK_MAX_IDS / 4 && list::seal(entries).len() < LIST_CHUNK_MAX_BYTES / 4
}

/// Cuts `entries` into chunks of about equal length that are within the limits. Returns the last id and the stored form of each.
fn split(entries: &[Listed]) -> Vec<(&UserId, Vec<u8>)> {
    let Some((last_id, _)) = entries.last() else { return Vec::new() };
    let sealed = list::seal(entries);
    match sealed.len().div_ceil(LIST_CHUNK_MAX_BYTES).max(entries.len().div_ceil(LIST_CHUNK_MAX_IDS)) {
        1 => vec![(last_id, sealed)],
        parts => entries.chunks(entries.len().div_ceil(parts)).flat_map(split).collect(),
    }
}
