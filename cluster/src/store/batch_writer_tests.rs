//! Tests of what a batch leaves on disk.

use super::*;
use crate::store::metadata::StateHeader;
use crate::store::{disk::SledDisk, watermark::Watermark};

const P: PartitionId = PartitionId(1);

fn id(index: u64) -> StoredLogId {
    StoredLogId { term: 1, index }
}

#[test]
fn entries_that_are_given_up_in_the_round_that_appends_them_go_with_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(SledDisk::open(&dir.path().join("store"), 1 << 20).unwrap());
    let watermark = Watermark::create(&dir.path().join("watermark")).unwrap();
    // The state is ahead of the log: the other replicas committed entries that this node had yet to write.
    let position = WriterState { applied: BTreeMap::from([(P, id(10))]), ..WriterState::default() };
    let mut rounds = BatchWriter::new(Arc::clone(&disk), WatermarkWriter::inline(watermark), position);
    let entries = (0..=10).map(|index| SealedEntry { id: id(index), sealed: vec![7; 20] }).collect();
    let append = LogWork::Append { partition: P, entries, permit: None, done: Box::new(|| {}) };
    let mut taken = BatchWork { log: vec![append, LogWork::Purge(P, id(8))], ..BatchWork::default() };
    loop {
        let mut round = rounds.collect(taken).unwrap();
        rounds.write(&mut round).unwrap();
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

#[test]
fn a_round_writes_only_the_last_value_of_a_row_and_of_a_header() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SledDisk::open(&dir.path().join("store"), 1 << 20).unwrap());
    let marker = WatermarkWriter::inline(Watermark::create(&dir.path().join("watermark")).unwrap());
    let header = |n: u8| StateHeader { applied: Some(id(n.into())), ..StateHeader::default() };
    let step = |n: u8| StateWork {
        partition: P,
        rows: vec![(b"row".into(), Some(vec![n].into()))],
        header: header(n),
        bytes: 4,
        permit: None,
        done: Box::new(|| {}),
    };
    let taken = BatchWork { state: (1..=3).map(step).collect(), ..BatchWork::default() };
    let round = BatchWriter::new(disk, marker, WriterState::default()).collect(taken).unwrap();
    assert_eq!(round.done.len(), 3, "each step is answered");
    let rows = round.batch.into_rows();
    for (key, last) in [(b"row".to_vec(), vec![3]), (key::state_header(P), header(3).sealed())] {
        let values: Vec<_> = rows.iter().filter(|row| row.0 == key).map(|row| row.1.as_deref()).collect();
        assert_eq!(values, [Some(&last[..])]);
    }
}
