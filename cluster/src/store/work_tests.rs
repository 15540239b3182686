//! Tests of the order in which batches take work.

use super::*;

fn append(partition: u16, index: u64, bytes: usize) -> LogWork {
    LogWork::Append {
        partition: PartitionId(partition),
        entries: vec![SealedEntry { id: StoredLogId { term: 1, index }, sealed: vec![0; bytes] }],
        permit: None,
        done: Box::new(|| {}),
    }
}

fn vote(partition: u16) -> LogWork {
    let vote = StoredVote { term: 1, node: 1, committed: false };
    LogWork::Vote(PartitionId(partition), vote, Box::new(|| {}))
}

fn shape(taken: &BatchWork) -> Vec<(char, u16)> {
    let letter = |w: &LogWork| match w {
        LogWork::Vote(p, ..) => ('v', p.0),
        LogWork::Append { partition, .. } => ('a', partition.0),
        LogWork::Truncate(p, ..) => ('t', p.0),
        LogWork::Purge(p, _) => ('p', p.0),
        LogWork::DropReplica(p, ..) => ('f', p.0),
        LogWork::Probation(p, ..) => ('n', p.0),
        LogWork::PutMetadata(..) => ('d', 0),
    };
    taken.log.iter().map(letter).collect()
}

#[test]
fn votes_overtake_other_groups_but_not_their_own() {
    let queue = WorkQueue::default();
    queue.log(append(1, 1, BATCH_APPEND_MAX_BYTES));
    queue.log(append(2, 1, 10));
    queue.log(vote(2));
    queue.log(vote(3));
    assert_eq!(shape(&queue.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 1), ('v', 3)]);
    assert_eq!(shape(&queue.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 2), ('v', 2)]);
}

#[test]
fn a_truncation_waits_until_what_it_removes_is_written() {
    let queue = WorkQueue::default();
    queue.log(append(1, 5, 10));
    queue.log(LogWork::Truncate(PartitionId(1), None, Box::new(|| {})));
    queue.log(append(1, 1, 10));
    assert_eq!(shape(&queue.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 1)]);
    assert_eq!(shape(&queue.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('t', 1), ('a', 1)]);
}

fn state(partition: u16, bytes: usize) -> StateWork {
    let partition = PartitionId(partition);
    StateWork {
        partition,
        rows: Vec::new(),
        header: StateHeader::default(),
        bytes,
        permit: None,
        done: Box::new(|| {}),
    }
}

#[test]
fn what_a_replica_still_had_to_write_of_its_state_goes_with_it() {
    let queue = WorkQueue::default();
    queue.log(append(1, 5, 10));
    queue.state(state(1, 10));
    queue.state(state(2, 20));
    queue.committed(PartitionId(1), StoredLogId { term: 1, index: 5 });
    queue.drop_replica(PartitionId(1), LastVote::Keep, Box::new(|| {}));
    queue.log(append(1, 1, 10));
    let taken = queue.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap();
    assert_eq!(shape(&taken), [('a', 1), ('f', 1), ('a', 1)], "in this order");
    assert!(taken.committed.is_empty());
    assert_eq!(taken.state.iter().map(|work| work.partition.0).collect::<Vec<_>>(), [2]);
    assert_eq!(queue.waiting.lock().state_bytes, 0);
}

#[test]
fn a_closed_queue_gives_out_what_waits_and_then_ends() {
    let queue = WorkQueue::default();
    queue.log(append(1, 1, 10));
    queue.close();
    assert!(queue.take(BulkTurn::Admitted, std::time::Instant::now()).is_some());
    assert!(queue.take(BulkTurn::Admitted, std::time::Instant::now()).is_none());
}

#[tokio::test(start_paused = true)]
async fn applied_rows_gather_until_they_are_old_or_many_or_wanted() {
    let queue = WorkQueue::default();
    let taken_after = async |bytes| {
        queue.state(state(1, bytes));
        queue.log(append(1, 1, 10));
        queue.next(BulkTurn::Admitted).await.unwrap().state.len()
    };
    assert_eq!(taken_after(10).await, 0);
    tokio::time::advance(Duration::from_millis(LAZY_GATHER_MS)).await;
    assert_eq!(taken_after(10).await, 2, "old");
    assert_eq!(taken_after(LAZY_GATHER_BYTES).await, 1, "many");
    assert_eq!(taken_after(10).await, 0);
    queue.flush_state();
    assert_eq!(taken_after(10).await, 2, "wanted");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_writer_takes_applied_rows_although_no_append_comes() {
    let queue = std::sync::Arc::new(WorkQueue::default());
    let own = queue.clone();
    let writer = tokio::spawn(async move { own.next(BulkTurn::Admitted).await.unwrap().state.len() });
    tokio::task::yield_now().await;
    queue.state(state(1, 10));
    queue.state(state(2, 10));
    assert_eq!(tokio::time::timeout(Duration::from_secs(1), writer).await.unwrap().unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn deferred_bulk_work_stays_queued_while_appends_are_taken() {
    let queue = WorkQueue::default();
    queue.bulk(BulkWork::Rows(Vec::new(), Box::new(|| {})));
    queue.log(append(1, 1, 10));
    let taken = queue.next(BulkTurn::Deferred).await.unwrap();
    assert!(taken.bulk.is_none() && taken.log.len() == 1 && !taken.is_deferral());
    assert!(queue.next(BulkTurn::Deferred).await.unwrap().is_deferral(), "the writer gets to check again");
    assert!(queue.next(BulkTurn::Admitted).await.unwrap().bulk.is_some());
    queue.bulk(BulkWork::Rows(Vec::new(), Box::new(|| {})));
    queue.close();
    assert!(queue.next(BulkTurn::Deferred).await.unwrap().bulk.is_some(), "a closing queue is drained");
}
