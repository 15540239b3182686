//! Tests of what a batch leaves on disk.

use super::*;
use crate::{
    base::limits::PURGE_STEP_BYTES,
    storage::{
        disk::{Bytes, Scan},
        sled_disk::SledDisk,
        watermark::Watermark,
    },
};
use std::{
    ops::Range,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

const P: PartitionId = PartitionId(1);

fn id(index: u64) -> StoredLogId {
    StoredLogId { term: 1, index }
}

#[test]
fn entries_purged_in_the_batch_that_appends_them_are_deleted_in_the_next_batch() {
    let dir = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(SledDisk::open(&dir.path().join("store"), 1 << 20).unwrap());
    let watermark = Watermark::create(&dir.path().join("watermark")).unwrap();
    // The state is ahead of the log: the other replicas committed entries that this node had yet to write.
    let position = WriterState { applied: BTreeMap::from([(P, id(10))]), ..WriterState::default() };
    let mut rounds = BatchWriter::new(Arc::clone(&disk), WatermarkWriter::inline(watermark), position);
    let entries = (0..=10).map(|index| SealedEntry { id: id(index), sealed: vec![7; 20] }).collect();
    let append = LogWork::Append { partition: P, entries, permit: None, done: Box::new(|| {}) };
    let mut taken = BatchWork {
        work: LogBacklog { log: [append, LogWork::Purge(P, id(8))].into(), ..LogBacklog::default() },
        ..BatchWork::default()
    };
    loop {
        let mut round = rounds.collect(taken).unwrap();
        rounds.write(&mut round, &super::BatchClock::new()).unwrap();
        if rounds.bulk_turn() != BulkTurn::Unfinished {
            break;
        }
        taken = BatchWork::default();
    }
    let (from, to) = key::log_range(P);
    let left: Vec<u64> = disk.scan(&from, &to).map(|row| key::log_index(&row.unwrap().0).unwrap()).collect();
    assert_eq!(left, [9, 10]);
    disk.close();
}

/// Rows in memory, with a checkpoint that the test starts and ends.
#[derive(Default)]
struct StagedDisk {
    rows: parking_lot::Mutex<BTreeMap<Bytes, Option<Bytes>>>,
    is_checkpointing: AtomicBool,
}

impl Disk for StagedDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        Ok(self.rows.lock().get(key).cloned().flatten())
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let rows = self.rows.lock();
        let rows = rows.range(Bytes::from(from)..Bytes::from(to));
        Box::new(Vec::from_iter(rows.filter_map(|(key, value)| Some(Ok((key.clone(), value.clone()?))))).into_iter())
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.rows.lock().extend(batch.into_rows());
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn close(&self) {}

    fn is_checkpointing(&self) -> bool {
        self.is_checkpointing.load(Relaxed)
    }
}

#[test]
fn a_purge_takes_small_steps_outside_checkpoints_unless_appends_outrun_it() {
    const ENTRY_BYTES: usize = 1_024;
    let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::<StagedDisk>::default());
    let watermark = WatermarkWriter::inline(Watermark::create(&dir.path().join("watermark")).unwrap());
    let position = WriterState { applied: BTreeMap::from([(P, id(999))]), ..WriterState::default() };
    let mut writer = BatchWriter::new(disk.clone(), watermark, position);
    let append = |indexes: Range<u64>| {
        let entries = indexes.map(|index| SealedEntry { id: id(index), sealed: vec![7; ENTRY_BYTES] }).collect();
        LogWork::Append { partition: P, entries, permit: None, done: Box::new(|| {}) }
    };
    // Writes a batch, and returns the number of entries that are left to purge, and the next turn.
    let mut write = |work| {
        let work = LogBacklog { log: [work].into(), ..LogBacklog::default() };
        let mut pending = writer.collect(BatchWork { work, ..BatchWork::default() }).unwrap();
        writer.apply(&mut pending).unwrap();
        (disk.scan(&key::log(P, 0, 0), &key::log(P, 1_000, 0)).count(), writer.bulk_turn())
    };
    assert_eq!(write(append(0..1_000)), (1_000, BulkTurn::Admitted));
    let left = 1_000 - PURGE_STEP_BYTES / ENTRY_BYTES;
    assert_eq!(write(LogWork::Purge(P, id(999))), (left, BulkTurn::Unfinished));

    disk.is_checkpointing.store(true, Relaxed);
    assert_eq!(write(append(1_000..1_010)), (left, BulkTurn::Deferred));
    let last = (1_010..2_000).step_by(10).map(|first| write(append(first..first + 10))).last();
    assert_eq!(last, Some((0, BulkTurn::Admitted)), "the purge must outrun the appends in an endless checkpoint");
}

#[test]
fn a_stop_finishes_a_purge() {
    let (dir, disk, queue) = (tempfile::tempdir().unwrap(), Arc::<StagedDisk>::default(), WorkQueue::default());
    let watermark = WatermarkWriter::inline(Watermark::create(&dir.path().join("watermark")).unwrap());
    let position = WriterState { applied: BTreeMap::from([(P, id(9))]), ..WriterState::default() };
    let entries = (0..10).map(|index| SealedEntry { id: id(index), sealed: vec![7; 20] }).collect();
    queue.log(LogWork::Append { partition: P, entries, permit: None, done: Box::new(|| {}) });
    queue.log(LogWork::Purge(P, id(8)));
    queue.logs.close();
    disk.is_checkpointing.store(true, Relaxed);
    BatchWriter::new(disk.clone(), watermark, position).run(&queue, &BatchClock::new()).unwrap();
    let (from, to) = key::log_range(P);
    assert_eq!(disk.scan(&from, &to).count(), 1);
}

#[test]
fn a_long_purge_does_not_hold_up_that_of_a_later_partition() {
    let (dir, disk, later) = (tempfile::tempdir().unwrap(), Arc::<StagedDisk>::default(), PartitionId(P.0 + 1));
    let watermark = WatermarkWriter::inline(Watermark::create(&dir.path().join("watermark")).unwrap());
    let position = WriterState { applied: BTreeMap::from([(P, id(999)), (later, id(0))]), ..WriterState::default() };
    let mut writer = BatchWriter::new(disk.clone(), watermark, position);
    let append = |partition, count| {
        let entries = (0..count).map(|index| SealedEntry { id: id(index), sealed: vec![7; 1_024] }).collect();
        LogWork::Append { partition, entries, permit: None, done: Box::new(|| {}) }
    };
    for work in [append(P, 1_000), append(later, 1), LogWork::Purge(P, id(999)), LogWork::Purge(later, id(0))] {
        let work = LogBacklog { log: [work].into(), ..LogBacklog::default() };
        let mut pending = writer.collect(BatchWork { work, ..BatchWork::default() }).unwrap();
        writer.apply(&mut pending).unwrap();
    }
    assert_eq!([P, later].map(key::log_range).map(|(from, to)| disk.scan(&from, &to).count() > 0), [true, false]);
}
