//! Reads and changes a user's history, in both layouts.
//!
//! A packed user's newest entries are in the record's tail. When that is full, they move to chunks, each of which holds a fixed range of
//! sequence numbers. An unpacked user has a row for each entry. A restored history may lack entries.

use super::{
    format::{self, record::Tail},
    pieces::Pieces,
    read_error::ReadError,
    rows::Rows,
    stored_record::StoredRecord,
};
use crate::{
    base::limits::{HISTORY_CHUNK_ENTRIES, HISTORY_TAIL_MAX_BYTES},
    storage::key::{self, UserRowKind},
};
use rollcall_presence::{HistoryEntry, UnixMs, UserId, UserRecord};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Range,
};

#[derive(Default)]
struct Chunk {
    stored: Pieces,
    entries: Vec<HistoryEntry>,
    is_changed: bool,
}

/// The history of a packed user, with the changes so far. It reads each chunk at most once.
pub(super) struct PackedHistory<'a> {
    user: &'a UserId,
    /// The sequence numbers that stored chunks may have. Later ones are in the tail.
    closed: Range<u64>,
    tail: Vec<HistoryEntry>,
    /// The sequence number and time of the oldest entry, as the record has them.
    oldest: Option<(u64, UnixMs)>,
    chunks: BTreeMap<u64, Chunk>,
}

/// The numbers of the chunks that cover these sequence numbers.
pub(super) fn chunks_of(seqs: &Range<u64>) -> Range<u64> {
    if seqs.is_empty() { 0..0 } else { seqs.start / HISTORY_CHUNK_ENTRIES..seqs.end.div_ceil(HISTORY_CHUNK_ENTRIES) }
}

fn upsert(entries: &mut Vec<HistoryEntry>, entry: HistoryEntry) {
    match entries.binary_search_by_key(&entry.seq, |entry| entry.seq) {
        Ok(at) => entries[at] = entry,
        Err(at) => entries.insert(at, entry),
    }
}

impl<'a> PackedHistory<'a> {
    /// The stored history. It is empty unless the user is packed.
    pub(super) fn new(rows: &Rows, user: &'a UserId, stored: &StoredRecord) -> Result<Self, ReadError> {
        let mut history = Self { user, closed: 0..0, tail: Vec::new(), oldest: None, chunks: BTreeMap::new() };
        if let (Some(record), Some(tail)) = (&stored.record, &stored.tail) {
            history.tail = rows.decoded(tail.entries(record))?;
            history.closed = record.history_first..history.tail.first().map_or(record.history_next, |entry| entry.seq);
            history.oldest = tail.oldest.map(|at| (record.history_first, at));
        }
        Ok(history)
    }

    fn chunk(&mut self, rows: &Rows, number: u64) -> Result<&mut Chunk, ReadError> {
        Ok(match self.chunks.entry(number) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) if !chunks_of(&self.closed).contains(&number) => new.insert(Chunk::default()),
            Entry::Vacant(unread) => {
                let stored = rows.pieces(&key::history_chunk(self.user, number))?;
                let entries = rows.decoded(stored.joined().as_deref().map(format::history::open).transpose())?;
                unread.insert(Chunk { stored, entries: entries.unwrap_or_default(), is_changed: false })
            }
        })
    }

    /// The entry with this sequence number, if it is kept.
    pub(super) fn get(&mut self, rows: &Rows, seq: u64) -> Result<Option<&HistoryEntry>, ReadError> {
        let entries =
            if seq < self.closed.end { &self.chunk(rows, seq / HISTORY_CHUNK_ENTRIES)?.entries } else { &self.tail };
        Ok(entries.binary_search_by_key(&seq, |entry| entry.seq).ok().map(|at| &entries[at]))
    }

    /// The time of that entry. The oldest one's needs no chunk.
    pub(super) fn time(&mut self, rows: &Rows, seq: u64) -> Result<Option<UnixMs>, ReadError> {
        match self.oldest {
            Some((oldest, at)) if oldest == seq => Ok(Some(at)),
            _ => Ok(self.get(rows, seq)?.map(|entry| entry.at)),
        }
    }

    /// Adds or replaces an entry.
    pub(super) fn set(&mut self, rows: &Rows, entry: HistoryEntry) -> Result<(), ReadError> {
        self.oldest.take_if(|(seq, _)| *seq == entry.seq);
        if entry.seq < self.closed.end {
            return self.set_in_chunk(rows, entry);
        }
        upsert(&mut self.tail, entry);
        Ok(())
    }

    fn set_in_chunk(&mut self, rows: &Rows, entry: HistoryEntry) -> Result<(), ReadError> {
        let chunk = self.chunk(rows, entry.seq / HISTORY_CHUNK_ENTRIES)?;
        chunk.is_changed = true;
        upsert(&mut chunk.entries, entry);
        Ok(())
    }

    /// Removes the entries with these sequence numbers.
    pub(super) fn remove(&mut self, rows: &Rows, seqs: &Range<u64>) -> Result<(), ReadError> {
        self.oldest.take_if(|(seq, _)| seqs.contains(seq));
        self.tail.retain(|entry| !seqs.contains(&entry.seq));
        for number in chunks_of(&(seqs.start..seqs.end.min(self.closed.end))) {
            let chunk = self.chunk(rows, number)?;
            chunk.is_changed = true;
            chunk.entries.retain(|entry| !seqs.contains(&entry.seq));
        }
        Ok(())
    }

    /// Writes the changed chunks. Returns the tail, which must be stored with `record`.
    pub(super) fn store(mut self, rows: &mut Rows, record: &UserRecord) -> Result<Tail, ReadError> {
        let oldest = self.time(rows, record.history_first)?;
        let mut tail = Tail::new(record, oldest, &self.tail);
        if tail.bytes() > HISTORY_TAIL_MAX_BYTES {
            std::mem::take(&mut self.tail).into_iter().try_for_each(|entry| self.set_in_chunk(rows, entry))?;
            tail = Tail::new(record, oldest, &[]);
        }
        for (number, chunk) in self.chunks.iter().filter(|(_, chunk)| chunk.is_changed) {
            let sealed = if chunk.entries.is_empty() { Vec::new() } else { format::history::seal(&chunk.entries) };
            rows.store_sealed(&key::history_chunk(self.user, *number), &chunk.stored, &sealed);
        }
        Ok(tail)
    }

    /// At most `limit` entries before the sequence number `end`, newest first.
    fn newest(&mut self, rows: &Rows, end: u64, limit: usize) -> Result<Vec<HistoryEntry>, ReadError> {
        let mut found = Vec::new();
        let mut add = |entries: &[HistoryEntry]| {
            let room = limit - found.len();
            found.extend(entries.iter().rev().filter(|entry| entry.seq < end).take(room).cloned());
            found.len() < limit
        };
        let mut numbers = chunks_of(&(self.closed.start..self.closed.end.min(end)));
        let mut has_room = add(&self.tail);
        while has_room && let Some(number) = numbers.next_back() {
            has_room = add(&self.chunk(rows, number)?.entries);
        }
        Ok(found)
    }
}

impl Rows {
    /// The time of the user's oldest history entry.
    pub(super) fn oldest_time(&self, user: &UserId, stored: &StoredRecord) -> Result<Option<UnixMs>, ReadError> {
        match (&stored.record, &stored.tail) {
            (Some(record), None) => {
                Ok(self.get::<HistoryEntry>(&key::history(user, record.history_first))?.map(|entry| entry.at))
            }
            (_, tail) => Ok(tail.as_ref().and_then(|tail| tail.oldest)),
        }
    }

    /// At most `limit` entries with a time in `times` and a sequence number before `end`, newest first. Reads few others, however many are
    /// newer.
    pub(super) fn history(
        &self,
        user: &UserId,
        stored: &StoredRecord,
        times: Range<UnixMs>,
        mut end: u64,
        limit: usize,
    ) -> Result<Vec<HistoryEntry>, ReadError> {
        let Some(record) = &stored.record else { return Ok(Vec::new()) };
        let mut packed = PackedHistory::new(self, user, stored)?;
        let mut newest = |end, limit| -> Result<Vec<HistoryEntry>, ReadError> {
            if stored.tail.is_some() {
                return packed.newest(self, end, limit);
            }
            let (from, to) = (key::user_row(user, UserRowKind::History), key::history(user, end));
            self.scan_back(&from, &to).take(limit).map(|row| self.decode(&row?.1)).collect()
        };
        // Entries are in order of time, so a binary search finds the first one that is too new.
        if let Some(last) = newest(end, 1)?.pop().filter(|last| last.at >= times.end) {
            let mut low = record.history_first;
            end = last.seq;
            while low < end {
                let middle = low.midpoint(end);
                match newest(middle + 1, 1)?.pop() {
                    Some(entry) if entry.at >= times.end => end = entry.seq,
                    _ => low = middle + 1,
                }
            }
        }
        let entries = newest(end, limit)?.into_iter().take_while(|entry| entry.at >= times.start);
        Ok(entries.filter(|entry| entry.at < times.end).collect())
    }
}
