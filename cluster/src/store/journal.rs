//! The write-ahead log (WAL): the changes of the latest batches, in two alternating files.
//!
//! Each batch adds one record, and one sync of a few bytes makes it durable. While the batches of one file get into the database, the other
//! file takes new ones. Files are written again from their beginning, and never get shorter: so a sync has nothing to do but write the
//! record.

use super::{
    disk::{Bytes, ChangedRow},
    envelope::{self, ContentKind},
    key,
    ledger::{Described, Digest, RoundRow},
    uncached::forget,
};
use rollcall_presence::codec;
use std::{fs::File, io, os::unix::fs::FileExt};

/// Why a WAL cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct DamagedJournal(String);

fn damaged(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, DamagedJournal(why.into()))
}

/// The changes of a batch.
pub(super) type Rows = Vec<ChangedRow>;

/// How far a file grows at once, bytes. Each growth makes one sync slower, since the file system has to write down the new length, too.
const GROWTH_BYTES: u64 = 256 * 1_024;
/// A page of the system's cache, bytes. New space is written in such pieces: the cache keeps together what came with one write, and a sync
/// writes all of it again for one changed byte.
const PAGE_BYTES: usize = 4_096;

/// A file of the WAL. Tests simulate one that dies.
pub(super) trait JournalFile: Send + 'static {
    /// Reads the whole file.
    fn content(&self) -> io::Result<Vec<u8>>;
    /// Writes `bytes` at `place`. They survive the end of the process.
    fn write(&self, place: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes what was written survive a power cut.
    fn sync(&self) -> io::Result<()>;
}

impl JournalFile for File {
    fn content(&self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; usize::try_from(self.metadata()?.len()).map_err(io::Error::other)?];
        self.read_exact_at(&mut content, 0)?;
        // The cache also keeps together what was read at once.
        forget(self)?;
        Ok(content)
    }

    fn write(&self, place: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, place)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

/// The changes of one batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct JournalRecord {
    /// The number of the batch.
    pub round: u64,
    /// The digest of the batch before it.
    pub before: Digest,
    /// The rows, among them the one with the batch's number.
    pub rows: Rows,
}

struct Turn<F> {
    file: F,
    /// The length of the file.
    len: u64,
    /// The length of the records written since this file became the active one.
    end: u64,
}

impl<F: JournalFile> Turn<F> {
    /// Makes room for the next records.
    fn grow(&mut self) -> io::Result<()> {
        let len = (self.end + GROWTH_BYTES).next_multiple_of(PAGE_BYTES as u64);
        self.len = self.end;
        while self.len < len {
            let rest_of_page = PAGE_BYTES - self.len as usize % PAGE_BYTES;
            self.file.write(self.len, &[0; PAGE_BYTES][..rest_of_page])?;
            self.len += rest_of_page as u64;
        }
        Ok(())
    }
}

/// The WAL, open for writing.
pub(super) struct Journal<F> {
    turns: [Turn<F>; 2],
    /// Which file takes new records.
    now: usize,
    /// Marks the records that were written since the WAL was opened. Older ones lie behind them in the files.
    opening: u64,
    /// The digest of the last batch. Each record has that of the batch before it, so that it fits one history alone.
    before: Digest,
    /// Records that are not written yet.
    unwritten: Vec<u8>,
    is_synced: bool,
}

impl<F: JournalFile> Journal<F> {
    /// Opens the WAL in `files`. Returns the records after the batch `after`, in order.
    ///
    /// # Errors
    /// When the files cannot be read, records are missing, or they belong to a database with another history.
    pub(super) fn open(files: [F; 2], after: RoundRow) -> io::Result<(Self, Vec<JournalRecord>)> {
        let contents = [files[0].content()?, files[1].content()?];
        let records = records_after(&contents, after.number)?;
        if records.first().is_some_and(|record| record.before != after.digest) {
            return Err(damaged("the write-ahead log belongs to a different copy of the database"));
        }
        let before = records.last().map_or(Ok(after), |record| round_of(&record.rows))?.digest;
        let lens = contents.map(|content| content.len() as u64);
        let turns = files.into_iter().zip(lens).map(|(file, len)| Turn { file, len, end: 0 });
        let turns: [Turn<F>; 2] =
            turns.collect::<Vec<_>>().try_into().map_err(|_| io::Error::other("expected two WAL files"))?;
        let opening = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        Ok((Self { turns, now: 0, opening, before, unwritten: Vec::new(), is_synced: true }, records))
    }

    /// Adds a record. [`write`](Self::write) hands it to the operating system.
    pub(super) fn add(&mut self, round: RoundRow, rows: &Rows) {
        let rows: Vec<(&[u8], Option<&[u8]>)> = rows.iter().map(|(key, value)| (&**key, value.as_deref())).collect();
        let record = (self.opening, self.before, round.number, rows);
        envelope::append(&mut self.unwritten, ContentKind::JournalRecord, |bytes| codec::append(bytes, &record));
        self.before = round.digest;
        self.is_synced = false;
    }

    /// Writes the added records, so that they survive the end of the process.
    pub(super) fn write(&mut self) -> io::Result<()> {
        if self.unwritten.is_empty() {
            return Ok(());
        }
        let segment = &mut self.turns[self.now];
        segment.file.write(segment.end, &self.unwritten)?;
        segment.end += self.unwritten.len() as u64;
        self.unwritten.clear();
        if segment.end > segment.len { segment.grow() } else { Ok(()) }
    }

    /// Makes the written records survive a power cut.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.turns[self.now].file.sync()?;
        self.is_synced = self.unwritten.is_empty();
        Ok(())
    }

    /// Whether all records survive a power cut.
    pub(super) const fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// The length of the records since the last rotation.
    pub(super) const fn len(&self) -> u64 {
        self.turns[self.now].end + self.unwritten.len() as u64
    }

    /// Rotates to the other file, from its beginning. All records must be synced, and those of the other file in the database.
    pub(super) const fn turn(&mut self) {
        self.now = 1 - self.now;
        self.turns[self.now].end = 0;
    }
}

/// The records after batch `after`, in order.
fn records_after(contents: &[Vec<u8>; 2], after: u64) -> io::Result<Vec<JournalRecord>> {
    let (mut records, mut rests, mut last) = (Vec::new(), Vec::new(), None);
    for content in contents {
        let (found, rest) = read(content);
        last = last.max(found.last().map(|(opening, record)| (record.round, *opening)));
        records.extend(found.into_iter().map(|(_, record)| record).filter(|record| record.round > after));
        rests.push(rest);
    }
    records.sort_by_key(|record| record.round);
    let gap = records.iter().zip(after + 1..).find(|(record, wanted)| record.round != *wanted);
    let gap = gap.map(|(record, wanted)| (record.round, wanted));
    // Each record is written only after the one before it was synced. So only the last one may be missing.
    let gap = gap.or_else(|| {
        let (round, opening) = last?;
        // What the database has already is not missed.
        let round = round.max(after);
        let later = rests.iter().find_map(|rest| later_record(rest, opening, round))?;
        Some((later, round + 1))
    });
    match gap {
        Some((found, wanted)) => {
            Err(damaged(format!("gap in the write-ahead log: expected batch {wanted}, found {found}")))
        }
        None => Ok(records),
    }
}

/// The records at the beginning of a file, each with the id of the WAL instance that wrote it, and the bytes after them. They end where one
/// is torn, or an older one follows.
fn read(content: &[u8]) -> (Vec<(u64, JournalRecord)>, &[u8]) {
    let (mut records, mut rest): (Vec<(u64, JournalRecord)>, _) = (Vec::new(), content);
    while let Some((opening, record, after)) = first_record(rest) {
        if records.last().is_some_and(|(same, before)| (*same, before.round + 1) != (opening, record.round)) {
            break;
        }
        records.push((opening, record));
        rest = after;
    }
    (records, rest)
}

/// The batch number of an intact record somewhere in `rest` that this WAL instance wrote after `round`. Users cannot forge one, since the
/// instance id is a random number that is never exposed.
fn later_record(rest: &[u8], opening: u64, round: u64) -> Option<u64> {
    let places = (0..rest.len()).filter(|place| rest[*place..].starts_with(&envelope::MAGIC));
    let records = places.filter_map(|place| first_record(&rest[place..]));
    records.filter(|(by, record, _)| *by == opening && record.round > round).map(|(_, record, _)| record.round).next()
}

fn first_record(content: &[u8]) -> Option<(u64, JournalRecord, &[u8])> {
    let (sealed, rest) = content.split_at_checked(envelope::sealed_len(content).ok()?)?;
    let payload = envelope::open(ContentKind::JournalRecord, sealed).ok()?;
    // The checksum was right, so the lengths inside are as they were written. They need no limit.
    type Decoded = (u64, Digest, u64, Vec<(Vec<u8>, Option<Vec<u8>>)>);
    let decoded = bincode::decode_from_slice::<Decoded, _>(payload, bincode::config::standard());
    let ((opening, before, round, rows), _) = decoded.ok()?;
    let rows = rows.into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from))).collect();
    Some((opening, JournalRecord { round, before, rows }, rest))
}

/// The batch row among these changes.
///
/// # Errors
/// When they contain none.
pub(super) fn round_of(rows: &Rows) -> io::Result<RoundRow> {
    let row = rows.iter().rev().find(|(key, _)| **key == *key::ROUND).and_then(|(_, value)| value.as_ref());
    let round = row.and_then(|sealed| RoundRow::opened(sealed).ok());
    round.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the batch has no batch number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(number: u64) -> RoundRow {
        RoundRow { number, digest: Digest(number * 7) }
    }

    fn rows(n: u64) -> Rows {
        let changed = (Bytes::from(&[1, n as u8]), Some(vec![n as u8; 40].into()));
        vec![changed, (key::ROUND.into(), Some(at(n).sealed().into()))]
    }

    fn files(folder: &std::path::Path) -> [File; 2] {
        let open = |name| File::options().read(true).write(true).create(true).truncate(false).open(folder.join(name));
        [open("a").unwrap(), open("b").unwrap()]
    }

    fn numbers(records: &[JournalRecord]) -> Vec<u64> {
        records.iter().map(|record| record.round).collect()
    }

    fn add(journal: &mut Journal<File>, rounds: std::ops::RangeInclusive<u64>) {
        for round in rounds {
            journal.add(at(round), &rows(round));
            journal.write().unwrap();
            journal.sync().unwrap();
        }
    }

    #[test]
    fn records_are_found_again_in_order_and_without_older_ones() {
        let folder = tempfile::tempdir().unwrap();
        let (mut journal, found) = Journal::open(files(folder.path()), at(0)).unwrap();
        assert_eq!(found, []);
        add(&mut journal, 1..=5);
        journal.turn();
        add(&mut journal, 6..=9);
        let (_, found) = Journal::open(files(folder.path()), at(0)).unwrap();
        assert_eq!(numbers(&found), (1..=9).collect::<Vec<_>>());
        assert_eq!(found[3].rows, rows(4));
        journal.turn();
        add(&mut journal, 10..=11);
        let (mut journal, found) = Journal::open(files(folder.path()), at(5)).unwrap();
        assert_eq!(numbers(&found), (6..=11).collect::<Vec<_>>(), "the third record is an older one");
        add(&mut journal, 12..=12);
        let (_, found) = Journal::open(files(folder.path()), at(11)).unwrap();
        assert_eq!(numbers(&found), [12]);
    }

    fn flip(file: &File, place: u64) {
        let mut byte = [0];
        file.read_exact_at(&mut byte, place).unwrap();
        file.write_all_at(&[byte[0] ^ 1], place).unwrap();
    }

    #[test]
    fn a_damaged_record_is_noticed_by_those_after_it() {
        let folder = tempfile::tempdir().unwrap();
        let (mut journal, _) = Journal::open(files(folder.path()), at(0)).unwrap();
        add(&mut journal, 1..=1);
        let len = journal.len();
        add(&mut journal, 2..=5);
        let refused = |what| {
            let Err(error) = Journal::open(files(folder.path()), at(0)) else { panic!("{what} is not missed") };
            assert!(error.to_string().contains("gap in the write-ahead log"), "{what}: {error}");
        };
        let [first, second] = files(folder.path());
        flip(&first, 2 * len + 20);
        refused("round 3, by round 4 in the same file");
        flip(&first, 2 * len + 20);
        journal.turn();
        add(&mut journal, 6..=8);
        flip(&first, 4 * len + 20);
        refused("round 5, by round 6 in the other file");
        flip(&first, 4 * len + 20);
        flip(&second, 20);
        refused("round 6, by round 7");
        flip(&second, 20);
        flip(&second, 2 * len + 20);
        let (_, found) = Journal::open(files(folder.path()), at(0)).unwrap();
        assert_eq!(numbers(&found), (1..=7).collect::<Vec<_>>(), "the last one may never have been synced");
        flip(&second, 20);
        let (_, found) = Journal::open(files(folder.path()), at(8)).unwrap();
        assert_eq!(found, [], "what the database has is not missed");
    }

    #[test]
    fn a_journal_goes_on_with_its_own_database_alone() {
        let folder = tempfile::tempdir().unwrap();
        let (mut journal, _) = Journal::open(files(folder.path()), at(0)).unwrap();
        add(&mut journal, 1..=9);
        let other = RoundRow { digest: Digest(1), ..at(4) };
        let Err(error) = Journal::open(files(folder.path()), other) else { panic!("round 4 was another one") };
        assert!(error.to_string().contains("a different copy"), "{error}");
        assert_eq!(numbers(&Journal::open(files(folder.path()), at(4)).unwrap().1), [5, 6, 7, 8, 9]);
    }
}
