//! The rows of one user in memory. A chunk of a list holds [interned ids](super::ids); other rows keep their stored form.

use super::{
    byte_strings::ByteStrings,
    ids::{IdHandle, IdTable},
};
use crate::{
    state::format::{
        self,
        list::{self, ListRow, Listed},
    },
    storage::{disk::Bytes, key::UserRowKind},
};
use rollcall_presence::{ListKind, Status, UserId, UserRecord, codec};
use std::{
    hint::black_box,
    ops::{ControlFlow, Range},
    sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed},
};

/// The memory of a user without its id and rows: a bucket in a table that is two thirds full.
const USER_BYTES: usize = 62;
/// The position of the first row, after the id.
const FIRST_ROW: usize = 1;

// The reasons to keep a user in memory. The one with the lowest sum is evicted first.
/// The user was read since the last eviction passed it.
pub(in crate::state) const USED: u8 = 1;
/// The user was [`WATCHED`] then. Another such read is still served from memory, and renews that.
pub(in crate::state) const WAS_WATCHED: u8 = 2;
/// A permitted viewer has read the user since the last eviction passed it.
pub(in crate::state) const WATCHED: u8 = 4;
/// The user has a session.
const ONLINE: u8 = 8;
/// Viewers see that the user is online.
pub(in crate::state) const VISIBLE: u8 = 16;

/// Whether memory holds the rows whose key has this suffix after the user's id.
pub(in crate::state) fn is_resident(suffix: &[u8]) -> bool {
    const ON_DISK: [u8; 5] = [
        UserRowKind::History as u8,
        UserRowKind::Part as u8,
        UserRowKind::HistoryChunk as u8,
        UserRowKind::RestoredFrom as u8,
        UserRowKind::Edits as u8,
    ];
    suffix.first().is_some_and(|kind| !ON_DISK.contains(kind))
}

fn kind_of(list: ListKind) -> u8 {
    match list {
        ListKind::Contacts => UserRowKind::Contact as u8,
        ListKind::Blocks => UserRowKind::Block as u8,
    }
}

/// The length of the key's suffix, the number of handles, the suffix, the handles, and then the differences between their times. A row
/// without handles has its stored value there. Trailing differences of zero are left out, as in a list that was imported at once.
struct ResidentRow<'a>(&'a [u8]);

impl<'a> ResidentRow<'a> {
    fn encode(suffix: &[u8], value: &[u8], ids: &IdTable) -> Vec<u8> {
        let is_list = [ListKind::Contacts, ListKind::Blocks].map(kind_of).contains(&suffix[0]);
        let interned = is_list.then(|| intern(value, ids)).flatten();
        let (handles, rest) = interned.as_ref().map_or((&[][..], value), |(handles, times)| (handles, times));
        // A suffix is a kind and at most an id.
        [&[suffix.len() as u8, handles.len() as u8], suffix, handles.as_flattened(), rest].concat()
    }

    fn suffix(&self) -> &'a [u8] {
        &self.0[2..][..usize::from(self.0[0])]
    }

    fn content(&self) -> (&'a [IdHandle], &'a [u8]) {
        let (handles, rest) =
            self.0[2 + self.suffix().len()..].split_at(usize::from(self.0[1]) * size_of::<IdHandle>());
        (handles.as_chunks().0, rest)
    }

    /// The stored form. A chunk has only one encoding, so this gives the bytes that the digest has counted.
    fn value(&self, ids: &IdTable) -> Option<Bytes> {
        let ((handles, mut rest), mut time) = (self.content(), 0);
        if handles.is_empty() {
            return Some(rest.into());
        }
        let entry = |id| {
            let delta = if rest.is_empty() { 0 } else { format::take(&mut rest).ok()? };
            Some((id, format::add_delta(&mut time, delta)))
        };
        Some(list::seal(&ids.ids(handles).into_iter().map(entry).collect::<Option<Vec<Listed>>>()?).into())
    }

    fn release(&self, ids: &IdTable) {
        ids.release(self.content().0);
    }
}

/// The handles and the times of a chunk. `None` for any other row, whose reader then reports what is wrong with it.
fn intern(sealed: &[u8], ids: &IdTable) -> Option<(Vec<IdHandle>, Vec<u8>)> {
    let chunk =
        ListRow::open(&[], sealed).ok().filter(|row| row.is_chunk() && (1..=u8::MAX.into()).contains(&row.len))?;
    let (mut text, mut ranges) = (Vec::with_capacity(sealed.len()), Vec::with_capacity(chunk.len));
    let (mut times, mut time, mut needed) = (Vec::with_capacity(2 * chunk.len), 0, 0);
    let collect = |id: &[u8], added| {
        ranges.push(text.len()..text.len() + id.len());
        text.extend_from_slice(id);
        let delta = format::delta(&mut time, added);
        codec::append(&mut times, &delta);
        if delta != 0 {
            needed = times.len();
        }
        ControlFlow::<()>::Continue(())
    };
    chunk.visit(collect).ok()?;
    times.truncate(needed);
    Some((ids.acquire(&ranges.into_iter().map(|range| &text[range]).collect::<Vec<_>>())?, times))
}

/// All resident rows of a user. The holder must [release](Self::release) it.
pub(in crate::state) struct ResidentUser {
    /// The id, and then the rows in the order of their keys.
    strings: ByteStrings,
    reasons: AtomicU8,
    /// As in the record; 0 without one.
    lists_revision: AtomicU64,
    /// That of the presence in the record. It is valid only with a `lists_revision`.
    version: AtomicU64,
}

const _: () = assert!(size_of::<ResidentUser>() <= 40);

impl ResidentUser {
    /// `rows` are the suffixes of keys and their values, in order.
    pub(super) fn new<'a>(id: &[u8], rows: impl Iterator<Item = (&'a [u8], &'a [u8])>, ids: &IdTable) -> Self {
        let rows: Vec<_> = rows.map(|(suffix, value)| ResidentRow::encode(suffix, value, ids)).collect();
        let strings = ByteStrings::new([id].into_iter().chain(rows.iter().map(Vec::as_slice)));
        let user = Self { strings, reasons: AtomicU8::new(0), lists_revision: 0.into(), version: 0.into() };
        let pieces: Vec<_> = user.rows_of(UserRowKind::Record as u8).map(|row| row.content().1).collect();
        if let Ok((record, _)) = format::record::open(&pieces.concat()) {
            user.note_record(&record);
        }
        user
    }

    pub(super) fn id(&self) -> &[u8] {
        self.strings.get(0)
    }

    /// Loads the id, the record and the first contacts into the CPU's cache.
    pub(super) fn prefetch(&self) {
        const CACHE_LINES: [usize; 7] = [0, 64, 128, 192, 256, 320, 384];
        if let Some(bytes) = self.strings.packed() {
            black_box(CACHE_LINES.iter().fold(0, |bits, at| bits | bytes[(bytes.len() - 1).min(*at)]));
        }
    }

    /// The stored record, if it has one piece.
    pub(in crate::state) fn sealed_record(&self) -> Option<&[u8]> {
        let mut pieces = self.rows_of(UserRowKind::Record as u8);
        pieces.next().filter(|_| pieces.next().is_none()).map(|row| row.content().1)
    }

    fn rows(&self, positions: Range<usize>) -> impl DoubleEndedIterator<Item = ResidentRow<'_>> {
        self.strings.range(positions).map(ResidentRow)
    }

    fn rows_from(&self, position: usize) -> impl Iterator<Item = ResidentRow<'_>> {
        self.rows(position..self.strings.len())
    }

    /// The position of the first row whose suffix fails `is_before`.
    fn first_not(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.strings.partition_point(FIRST_ROW, |row| is_before(ResidentRow(row).suffix()))
    }

    /// Where the row with `suffix` belongs, and that row if it exists.
    fn find(&self, suffix: &[u8]) -> (usize, Option<ResidentRow<'_>>) {
        let at = self.first_not(|other| other < suffix);
        (at, self.rows_from(at).next().filter(|row| row.suffix() == suffix))
    }

    fn rows_of(&self, kind: u8) -> impl Iterator<Item = ResidentRow<'_>> {
        self.rows_from(self.first_not(|suffix| suffix[0] < kind)).take_while(move |row| row.suffix()[0] == kind)
    }

    pub(super) fn get(&self, suffix: &[u8], ids: &IdTable) -> Option<Bytes> {
        self.find(suffix).1?.value(ids)
    }

    /// The first or the last row with a suffix in `from..to`.
    pub(super) fn end_of(&self, from: &[u8], to: &[u8], is_last: bool, ids: &IdTable) -> Option<(&[u8], Bytes)> {
        let mut rows = self.rows(self.find(from).0..self.find(to).0);
        let row = if is_last { rows.next_back() } else { rows.next() }?;
        Some((row.suffix(), row.value(ids)?))
    }

    pub(super) fn set(&mut self, suffix: &[u8], value: Option<&[u8]>, ids: &IdTable) {
        if suffix[0] == UserRowKind::Record as u8 {
            *self.lists_revision.get_mut() = 0;
        }
        // First, so that the ids that both rows have stay interned.
        let new = value.map(|value| ResidentRow::encode(suffix, value, ids));
        let (at, old) = self.find(suffix);
        let replaced = usize::from(old.inspect(|old| old.release(ids)).is_some());
        self.strings.splice(at..at + replaced, new.as_deref());
    }

    /// Whether `other`, which has this `handle` or none, is on a list. `None` if the row that could hold it is not interned.
    pub(super) fn is_listed(&self, list: ListKind, other: &UserId, handle: Option<IdHandle>) -> Option<bool> {
        let wanted = (&[kind_of(list)][..], other.as_bytes());
        let chunk = self.rows_from(self.first_not(|suffix| suffix.split_at(1) < wanted)).next();
        match chunk.filter(|row| row.suffix()[0] == kind_of(list)).map(|row| row.content().0) {
            None => Some(false),
            Some([]) => None,
            Some(handles) => Some(handle.is_some_and(|handle| handles.contains(&handle))),
        }
    }

    /// The first `limit` ids on a list. `None` if it is not interned.
    pub(super) fn listed(&self, list: ListKind, limit: usize, ids: &IdTable) -> Option<Vec<UserId>> {
        let chunks = || self.rows_of(kind_of(list)).map(|row| row.content().0);
        chunks()
            .all(|handles| !handles.is_empty())
            .then(|| ids.ids(&chunks().flatten().take(limit).copied().collect::<Vec<_>>()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.strings.len() == FIRST_ROW
    }

    pub(super) fn bytes(&self) -> usize {
        USER_BYTES + self.strings.bytes()
    }

    pub(super) fn release(self, ids: &IdTable) {
        self.rows_from(FIRST_ROW).for_each(|row| row.release(ids));
    }

    /// The revision of the lists; 0 if no record is known.
    pub(super) fn lists_revision(&self) -> u64 {
        self.lists_revision.load(Relaxed)
    }

    /// The version of the presence and the revision of the lists, if a record is known.
    pub(super) fn stamp(&self) -> Option<(u64, u64)> {
        Some((self.version.load(Relaxed), self.lists_revision())).filter(|(_, lists_revision)| *lists_revision > 0)
    }

    /// Updates what follows from the user's record.
    pub(in crate::state) fn note_record(&self, record: &UserRecord) {
        self.version.store(record.shown.version, Relaxed);
        self.lists_revision.store(record.revisions.lists, Relaxed);
        self.reasons.fetch_and(!(ONLINE | VISIBLE), Relaxed);
        self.add_reason(
            if record.sessions.is_empty() { 0 } else { ONLINE }
                | if record.shown.status == Status::Offline { 0 } else { VISIBLE },
        );
    }

    pub(in crate::state) fn add_reason(&self, reason: u8) {
        // Most users have it already, and a write would take the cache line from other cores.
        if self.reasons() & reason != reason {
            self.reasons.fetch_or(reason, Relaxed);
        }
    }

    pub(in crate::state) fn reasons(&self) -> u8 {
        self.reasons.load(Relaxed)
    }

    /// Returns the reasons, and ages the reads among them.
    pub(super) fn age(&self) -> u8 {
        let reasons = self.reasons.fetch_and(ONLINE | VISIBLE, Relaxed);
        if reasons & WATCHED != 0 {
            self.add_reason(WAS_WATCHED);
        }
        reasons
    }
}
