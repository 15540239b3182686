//! Tests of the order in which batches take work.

use super::*;
use crate::{
    protocol::wire::StoredVote,
    storage::{
        inbox::{BatchWork, BulkTurn},
        metadata::StateHeader,
        work::SealedEntry,
    },
};
use futures::FutureExt as _;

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

fn shape(taken: &BatchWork<LogBacklog>) -> Vec<(char, u16)> {
    let letter = |w: &LogWork| match w {
        LogWork::Vote(p, ..) => ('v', p.0),
        LogWork::Append { partition, .. } => ('a', partition.0),
        LogWork::Truncate(p, ..) => ('t', p.0),
        LogWork::Purge(p, _) => ('p', p.0),
        LogWork::DropReplica(p, ..) => ('f', p.0),
        LogWork::Probation(p, ..) => ('n', p.0),
        LogWork::PutMetadata(..) | LogWork::RaiseFormat(..) | LogWork::Checkpoint(..) => ('d', 0),
    };
    taken.work.log.iter().map(letter).collect()
}

#[test]
fn votes_overtake_other_groups_but_not_their_own() {
    let queue = WorkQueue::default();
    queue.log(append(1, 1, BATCH_APPEND_MAX_BYTES));
    queue.log(append(2, 1, 10));
    queue.log(vote(2));
    queue.log(vote(3));
    assert_eq!(shape(&queue.logs.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 1), ('v', 3)]);
    assert_eq!(shape(&queue.logs.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 2), ('v', 2)]);
}

#[test]
fn a_truncation_waits_until_what_it_removes_is_written() {
    let queue = WorkQueue::default();
    queue.log(append(1, 5, 10));
    queue.log(LogWork::Truncate(PartitionId(1), None, Box::new(|| {})));
    queue.log(append(1, 1, 10));
    assert_eq!(shape(&queue.logs.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('a', 1)]);
    assert_eq!(shape(&queue.logs.take(BulkTurn::Unfinished, std::time::Instant::now()).unwrap()), [('t', 1), ('a', 1)]);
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

#[tokio::test]
async fn a_drop_discards_the_replicas_rows_and_waits_for_the_running_checkpoint() {
    let queue = WorkQueue::default();
    queue.state(state(1, 10));
    queue.state(state(2, 20));
    queue.committed(PartitionId(1), StoredLogId { term: 1, index: 5 });
    queue.drop_replica(PartitionId(1), LastVote::Keep, Box::new(|| {}));
    queue.log(vote(2));
    let logs = queue.logs.next(BulkTurn::Admitted).await.unwrap();
    assert_eq!((shape(&logs), logs.work.committed.len()), (vec![('v', 2)], 0));
    let states = queue.states.next(BulkTurn::Admitted).await.unwrap().work;
    assert_eq!((states.steps.len(), states.bytes, states.drops.len()), (1, 20, 1));
}

#[test]
fn a_closed_queue_drains_pending_work_and_then_ends() {
    let queue = WorkQueue::default();
    queue.log(append(1, 1, 10));
    queue.logs.close();
    assert!(queue.logs.take(BulkTurn::Admitted, std::time::Instant::now()).is_some());
    assert!(queue.logs.take(BulkTurn::Admitted, std::time::Instant::now()).is_none());
}

#[tokio::test(start_paused = true)]
async fn applied_rows_are_batched_until_an_age_limit_a_size_limit_or_a_flush() {
    let queue = WorkQueue::default();
    let taken = || queue.states.next(BulkTurn::Admitted).now_or_never().flatten().map(|taken| taken.work.steps.len());
    queue.state(state(1, 10));
    assert_eq!(taken(), None);
    tokio::time::advance(Duration::from_millis(STATE_CHECKPOINT_MS)).await;
    assert_eq!(taken(), Some(1), "old");
    queue.state(state(1, STATE_CHECKPOINT_BYTES));
    queue.state(state(1, 10));
    assert_eq!([taken(), taken()], [Some(1), None], "many");
    queue.flush_state();
    assert_eq!(taken(), Some(1), "wanted");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_writer_takes_applied_rows_although_no_append_comes() {
    let queue = std::sync::Arc::new(WorkQueue::default());
    let own = queue.clone();
    let writer = tokio::spawn(async move { own.states.next(BulkTurn::Admitted).await.unwrap().work.steps.len() });
    tokio::task::yield_now().await;
    queue.state(state(1, 10));
    queue.state(state(2, 10));
    assert_eq!(tokio::time::timeout(Duration::from_secs(1), writer).await.unwrap().unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn deferred_bulk_work_stays_queued_while_appends_are_taken() {
    let queue = WorkQueue::default();
    queue.bulk(BulkWork::DeleteRange(key::LOGS.into(), key::STATES.into(), Box::new(|| {})));
    queue.log(append(1, 1, 10));
    let taken = queue.logs.next(BulkTurn::Deferred).await.unwrap();
    assert!(taken.bulk.is_none() && taken.work.log.len() == 1);
    assert!(queue.logs.next(BulkTurn::Deferred).await.unwrap().defers_bulk, "the writer gets to check again");
    assert!(queue.logs.next(BulkTurn::Admitted).await.unwrap().bulk.is_some());
    queue.bulk(BulkWork::DeleteRange(key::LOGS.into(), key::STATES.into(), Box::new(|| {})));
    queue.logs.close();
    assert!(queue.logs.next(BulkTurn::Deferred).await.unwrap().bulk.is_some(), "a closing queue is drained");
}
