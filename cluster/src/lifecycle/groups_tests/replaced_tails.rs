//! Tests of a replica whose uncommitted tail is replaced by a snapshot that is longer, but ends in an earlier term.
//!
//! openraft 0.10.2 has a debug assertion against that, so the tests write to the store what an install writes.

use super::*;
use crate::{
    protocol::{
        types::{RaftEntry, Vote},
        wire::StoredLogId,
    },
    storage::{
        checks,
        metadata::{LogMetadata, StateHeader},
        work::StateWork,
    },
};
use openraft::{entry::RaftEntry as _, raft::AppendEntriesRequest};

const TAIL: StoredLogId = StoredLogId { term: 3, index: 0 };
const SNAPSHOT: StoredLogId = StoredLogId { term: 2, index: 10 };

/// Node 1 with a log that ends at [`TAIL`], and the state of [`SNAPSHOT`] on its disk. Its log is not purged yet.
async fn with_installed_snapshot() -> TestGroup {
    let mut one = TestGroup::with_capacity(1, ELECTION_MS);
    one.start_node(1).await;
    let node = &one.nodes[&1];
    node.replica_set.open(P).await.unwrap();
    let (vote, entries) = (Vote::new_committed(TAIL.term, 2), vec![RaftEntry::new_blank(TAIL.into())]);
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: None };
    node.group().append_entries(append).await.unwrap().unwrap();
    let (header, (done, written)) = (StateHeader { applied: Some(SNAPSHOT), ..StateHeader::default() }, completion());
    node.writer.queue().state(StateWork { partition: P, rows: Vec::new(), header, bytes: 0, permit: None, done });
    node.writer.queue().flush_state();
    written.await.unwrap();
    one
}

/// Purges the log up to the snapshot, and returns its metadata once its rows are gone.
async fn purge(node: &GroupNode) -> LogMetadata {
    node.writer.queue().log(LogWork::Purge(P, SNAPSHOT));
    until("the purge is on disk", || stored_log(node).first > SNAPSHOT.index).await;
    stored_log(node)
}

fn stored_log(node: &GroupNode) -> LogMetadata {
    LogMetadata::opened(&checks::read_metadata(&*node.disks.log).unwrap()[&key::log_metadata(P)]).unwrap()
}

async fn assert_restarts_after_the_snapshot(mut one: TestGroup) {
    for _ in 0..2 {
        one.stop_node(1).await;
        one.start_node(1).await;
        assert_eq!(one.nodes[&1].replica_set.replica(P).unwrap().log().last_id(), Some(SNAPSHOT));
    }
    one.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_purge_behind_a_snapshot_ends_the_log_there() {
    let one = with_installed_snapshot().await;
    assert_eq!(purge(&one.nodes[&1]).await.last, Some(SNAPSHOT));
    assert_restarts_after_the_snapshot(one).await;
}

#[tokio::test(start_paused = true)]
async fn a_start_finishes_a_purge_that_a_crash_has_prevented() {
    assert_restarts_after_the_snapshot(with_installed_snapshot().await).await;
}

#[tokio::test(start_paused = true)]
async fn a_store_in_which_an_earlier_release_has_kept_the_end_of_the_tail_opens() {
    let one = with_installed_snapshot().await;
    let node = &one.nodes[&1];
    let (log, (done, written)) = (LogMetadata { last: Some(TAIL), ..purge(node).await }, completion());
    node.writer.queue().log(LogWork::PutMetadata(key::log_metadata(P), log.sealed(), done));
    written.await.unwrap();
    assert_restarts_after_the_snapshot(one).await;
}
