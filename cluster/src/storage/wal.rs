//! The write-ahead log (WAL): the changes of the latest batches, in two alternating files.
//!
//! Each batch adds one record, and one sync of a few bytes makes it durable. While the batches of one file are checkpointed, the other file
//! receives new ones. Files are overwritten from their beginning and never shrink, so a sync only has to write the record.

use super::{
    disk::{Bytes, ChangedRow},
    key,
    metadata::{BatchRow, Digest, MetadataRow},
    page_cache::evict,
};
use crate::protocol::envelope::{self, ContentKind};
use rollcall_presence::codec;
use std::{fs::File, io, os::unix::fs::FileExt, sync::Arc};

/// Why a WAL cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct CorruptWal(String);

fn corrupt(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, CorruptWal(reason.into()))
}

pub(super) type Rows = Vec<ChangedRow>;

/// How far a file grows at once, bytes. Each growth makes one sync slower, since the file system has to record the new length, too.
const GROWTH_BYTES: u64 = 256 * 1_024;
/// A page of the system's cache, bytes. New space is written in such pieces: the cache keeps together what came with one write, and a sync
/// writes all of it again for one changed byte.
const PAGE_BYTES: usize = 4_096;

/// A file of the WAL. Tests simulate one that dies.
pub(super) trait WalFile: Send + Sync + 'static {
    /// Reads the whole file.
    fn content(&self) -> io::Result<Vec<u8>>;
    /// Writes `bytes` at `offset`. They survive the end of the process.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes what was written survive a power cut.
    fn sync(&self) -> io::Result<()>;
}

impl WalFile for File {
    fn content(&self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; usize::try_from(self.metadata()?.len()).map_err(io::Error::other)?];
        self.read_exact_at(&mut content, 0)?;
        // The cache also keeps together what was read at once.
        evict(self)?;
        Ok(content)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

/// The changes of one batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WalRecord {
    pub batch: u64,
    /// The digest of the batch before it.
    pub before: Digest,
    /// The rows, among them the one with the batch's number.
    pub rows: Rows,
}

struct Segment<F> {
    file: Arc<F>,
    /// The length of the file.
    len: u64,
    /// The length of the records written since this file became the active one.
    end: u64,
}

impl<F: WalFile> Segment<F> {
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
pub(super) struct Wal<F> {
    segments: [Segment<F>; 2],
    /// Which file receives new records.
    active: usize,
    /// Marks the records that were written since the WAL was opened. Older ones lie behind them in the files.
    instance_id: u64,
    /// The digest of the last batch. Each record has that of the batch before it, so that it matches only one history.
    before: Digest,
    /// Records that are not written yet.
    unwritten: Vec<u8>,
    is_synced: bool,
}

impl<F: WalFile> Wal<F> {
    /// Opens the WAL in `files`. Returns the records after the batch `after`, in order.
    ///
    /// # Errors
    /// When the files cannot be read, records are missing, or they belong to a database with another history.
    pub(super) fn open(files: [F; 2], after: BatchRow) -> io::Result<(Self, Vec<WalRecord>)> {
        let contents = [files[0].content()?, files[1].content()?];
        let records = records_after(&contents, after.number)?;
        if records.first().is_some_and(|record| record.before != after.digest) {
            return Err(corrupt("the write-ahead log belongs to a different copy of the database"));
        }
        let before = records.last().map_or(Ok(after), |record| batch_row_of(&record.rows))?.digest;
        let lens = contents.map(|content| content.len() as u64);
        let segments = files.into_iter().zip(lens).map(|(file, len)| Segment { file: Arc::new(file), len, end: 0 });
        let segments: [Segment<F>; 2] =
            segments.collect::<Vec<_>>().try_into().map_err(|_| io::Error::other("expected two WAL files"))?;
        let instance_id = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        Ok((Self { segments, active: 0, instance_id, before, unwritten: Vec::new(), is_synced: true }, records))
    }

    /// Adds a record. [`write`](Self::write) hands it to the operating system.
    pub(super) fn add(&mut self, batch: BatchRow, rows: &Rows) {
        let rows: Vec<(&[u8], Option<&[u8]>)> = rows.iter().map(|(key, value)| (&**key, value.as_deref())).collect();
        let record = (self.instance_id, self.before, batch.number, rows);
        envelope::append(&mut self.unwritten, ContentKind::WalRecord, |bytes| codec::append(bytes, &record));
        self.before = batch.digest;
        self.is_synced = false;
    }

    /// Writes the added records, so that they survive the end of the process.
    pub(super) fn write(&mut self) -> io::Result<()> {
        if self.unwritten.is_empty() {
            return Ok(());
        }
        let segment = &mut self.segments[self.active];
        segment.file.write(segment.end, &self.unwritten)?;
        segment.end += self.unwritten.len() as u64;
        self.unwritten.clear();
        if segment.end > segment.len { segment.grow() } else { Ok(()) }
    }

    /// Makes the written records survive a power cut.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.segments[self.active].file.sync()?;
        self.is_synced = self.unwritten.is_empty();
        Ok(())
    }

    /// Whether all records survive a power cut.
    pub(super) const fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// The length of the records since the last rotation.
    pub(super) const fn len(&self) -> u64 {
        self.segments[self.active].end + self.unwritten.len() as u64
    }

    /// Returns a function that overwrites the file that is not active with zeros. Call it once the file's records are in the database, and
    /// before the next rotation.
    pub(super) fn wiper(&self) -> impl FnOnce() -> io::Result<()> + use<F> {
        let Segment { file, len, .. } = &self.segments[1 - self.active];
        let (file, len) = (Arc::clone(file), *len);
        move || {
            for offset in (0..len).step_by(PAGE_BYTES) {
                file.write(offset, &[0; PAGE_BYTES][..PAGE_BYTES.min((len - offset) as usize)])?;
            }
            file.sync()
        }
    }

    /// Rotates to the other file, from its beginning. All records must be synced, and those of the other file in the database.
    pub(super) const fn rotate(&mut self) {
        self.active = 1 - self.active;
        self.segments[self.active].end = 0;
    }
}

/// The records after batch `after`, in order.
fn records_after(contents: &[Vec<u8>; 2], after: u64) -> io::Result<Vec<WalRecord>> {
    let (mut records, mut rests, mut last) = (Vec::new(), Vec::new(), None);
    for content in contents {
        let (found, rest) = read(content);
        last = last.max(found.last().map(|(instance_id, record)| (record.batch, *instance_id)));
        records.extend(found.into_iter().map(|(_, record)| record).filter(|record| record.batch > after));
        rests.push(rest);
    }
    records.sort_by_key(|record| record.batch);
    let gap = records.iter().zip(after + 1..).find(|(record, wanted)| record.batch != *wanted);
    let gap = gap.map(|(record, wanted)| (record.batch, wanted));
    // Each record is written only after the one before it was synced. So only the last one may be missing.
    let gap = gap.or_else(|| {
        let (batch, instance_id) = last?;
        // Batches that the database already has are not a gap.
        let batch = batch.max(after);
        let later = rests.iter().find_map(|rest| later_record(rest, instance_id, batch))?;
        Some((later, batch + 1))
    });
    match gap {
        Some((found, wanted)) => {
            Err(corrupt(format!("gap in the write-ahead log: expected batch {wanted}, found {found}")))
        }
        None => Ok(records),
    }
}

/// The records at the beginning of a file, each with the id of the WAL instance that wrote it, and the bytes after them. They end where one
/// is torn, or an older one follows.
fn read(content: &[u8]) -> (Vec<(u64, WalRecord)>, &[u8]) {
    let (mut records, mut rest): (Vec<(u64, WalRecord)>, _) = (Vec::new(), content);
    while let Some((instance_id, record, after)) = first_record(rest) {
        if records.last().is_some_and(|(same, before)| (*same, before.batch + 1) != (instance_id, record.batch)) {
            break;
        }
        records.push((instance_id, record));
        rest = after;
    }
    (records, rest)
}

/// The batch number of an intact record somewhere in `rest` that this WAL instance wrote after `batch`. Users cannot forge one, since the
/// instance id is a random number that is never exposed.
fn later_record(rest: &[u8], instance_id: u64, batch: u64) -> Option<u64> {
    let offsets = (0..rest.len()).filter(|offset| rest[*offset..].starts_with(&envelope::MAGIC));
    let records = offsets.filter_map(|offset| first_record(&rest[offset..]));
    records
        .filter(|(by, record, _)| *by == instance_id && record.batch > batch)
        .map(|(_, record, _)| record.batch)
        .next()
}

fn first_record(content: &[u8]) -> Option<(u64, WalRecord, &[u8])> {
    let (sealed, rest) = content.split_at_checked(envelope::sealed_len(content).ok()?)?;
    let payload = envelope::open(ContentKind::WalRecord, sealed).ok()?;
    // The checksum was right, so the lengths inside are as they were written. They need no limit.
    type Decoded = (u64, Digest, u64, Vec<(Vec<u8>, Option<Vec<u8>>)>);
    let decoded = bincode::decode_from_slice::<Decoded, _>(payload, bincode::config::standard());
    let ((instance_id, before, batch, rows), _) = decoded.ok()?;
    let rows = rows.into_iter().map(|(key, value)| (key.into(), value.map(Bytes::from))).collect();
    Some((instance_id, WalRecord { batch, before, rows }, rest))
}

/// The batch row among these changes.
///
/// # Errors
/// When they contain none.
pub(super) fn batch_row_of(rows: &Rows) -> io::Result<BatchRow> {
    let row = rows.iter().rev().find(|(key, _)| **key == *key::LAST_BATCH).and_then(|(_, value)| value.as_ref());
    let batch = row.and_then(|sealed| BatchRow::opened(sealed).ok());
    batch.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the batch has no batch number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(number: u64) -> BatchRow {
        BatchRow { number, digest: Digest(number * 7) }
    }

    fn rows(n: u64) -> Rows {
        let changed = (Bytes::from(&[1, n as u8]), Some(vec![n as u8; 40].into()));
        vec![changed, (key::LAST_BATCH.into(), Some(at(n).sealed().into()))]
    }

    fn files(dir: &std::path::Path) -> [File; 2] {
        let open = |name| File::options().read(true).write(true).create(true).truncate(false).open(dir.join(name));
        [open("a").unwrap(), open("b").unwrap()]
    }

    fn numbers(records: &[WalRecord]) -> Vec<u64> {
        records.iter().map(|record| record.batch).collect()
    }

    fn add(journal: &mut Wal<File>, rounds: std::ops::RangeInclusive<u64>) {
        for batch in rounds {
            journal.add(at(batch), &rows(batch));
            journal.write().unwrap();
            journal.sync().unwrap();
        }
    }

    #[test]
    fn records_are_recovered_in_order_without_obsolete_ones() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, found) = Wal::open(files(dir.path()), at(0)).unwrap();
        assert_eq!(found, []);
        add(&mut journal, 1..=5);
        journal.rotate();
        add(&mut journal, 6..=9);
        let (_, found) = Wal::open(files(dir.path()), at(0)).unwrap();
        assert_eq!(numbers(&found), (1..=9).collect::<Vec<_>>());
        assert_eq!(found[3].rows, rows(4));
        journal.rotate();
        add(&mut journal, 10..=11);
        let (mut journal, found) = Wal::open(files(dir.path()), at(5)).unwrap();
        assert_eq!(numbers(&found), (6..=11).collect::<Vec<_>>(), "the third record is an older one");
        add(&mut journal, 12..=12);
        let (_, found) = Wal::open(files(dir.path()), at(11)).unwrap();
        assert_eq!(numbers(&found), [12]);
    }

    fn flip(file: &File, offset: u64) {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).unwrap();
        file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
    }

    #[test]
    fn a_damaged_record_is_detected_as_a_gap_before_later_records() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, _) = Wal::open(files(dir.path()), at(0)).unwrap();
        add(&mut journal, 1..=1);
        let len = journal.len();
        add(&mut journal, 2..=5);
        let rejected = |what| {
            let Err(error) = Wal::open(files(dir.path()), at(0)) else { panic!("{what} is not missed") };
            assert!(error.to_string().contains("gap in the write-ahead log"), "{what}: {error}");
        };
        let [first, second] = files(dir.path());
        flip(&first, 2 * len + 20);
        rejected("round 3, by round 4 in the same file");
        flip(&first, 2 * len + 20);
        journal.rotate();
        add(&mut journal, 6..=8);
        flip(&first, 4 * len + 20);
        rejected("round 5, by round 6 in the other file");
        flip(&first, 4 * len + 20);
        flip(&second, 20);
        rejected("round 6, by round 7");
        flip(&second, 20);
        flip(&second, 2 * len + 20);
        let (_, found) = Wal::open(files(dir.path()), at(0)).unwrap();
        assert_eq!(numbers(&found), (1..=7).collect::<Vec<_>>(), "the last one may never have been synced");
        flip(&second, 20);
        let (_, found) = Wal::open(files(dir.path()), at(8)).unwrap();
        assert_eq!(found, [], "what the database has is not missed");
    }

    #[test]
    fn a_wal_from_a_different_copy_of_the_database_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, _) = Wal::open(files(dir.path()), at(0)).unwrap();
        add(&mut journal, 1..=9);
        let other = BatchRow { digest: Digest(1), ..at(4) };
        let Err(error) = Wal::open(files(dir.path()), other) else { panic!("round 4 was another one") };
        assert!(error.to_string().contains("a different copy"), "{error}");
        assert_eq!(numbers(&Wal::open(files(dir.path()), at(4)).unwrap().1), [5, 6, 7, 8, 9]);
    }
}
