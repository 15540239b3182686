//! Tests of what a batch leaves on disk.

use super::*;
use crate::storage::{sled_disk::SledDisk, watermark::Watermark};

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
