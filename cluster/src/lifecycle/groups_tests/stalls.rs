//! Tests of replicas that stop: for a while because of their disk, or permanently.

use super::*;
use crate::{protocol::types::Vote, replicas::maintenance::group_failure};
use futures::future::join_all;
use openraft::raft::AppendEntriesRequest;

/// More than any queue of a group holds, except the one for its own notices.
const APPENDS: u64 = 600;

#[tokio::test]
async fn a_replica_responds_to_all_appends_that_arrived_during_a_disk_stall() {
    let mut three = TestGroup::with_writer_threads();
    three.start_node(1).await;
    let node = &three.nodes[&1];
    node.replica_set.open(P).await.unwrap();
    // The writer completes no work until `run` is dropped.
    let (go_on, stands_still) = std::sync::mpsc::channel::<()>();
    let stand_still = Box::new(move || {
        let _ = stands_still.recv();
    });
    node.writer.queue().log(LogWork::Probation(P, true, stand_still));

    let leader = Peer { name: name(2), raft_id: 2, generation: 1 };
    // Each append has another term. The group sends itself a notice once that term is on disk.
    let append = |term| {
        let vote = Vote::new_committed(term, 2);
        let append = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        node.replica_set.raft(&leader, P, RaftRequest::Append(append))
    };
    let mut responses = Box::pin(tokio::task::unconstrained(join_all((1..=APPENDS).map(append))));
    assert!(futures::poll!(&mut responses).is_pending());
    drop(go_on);
    let responses = tokio::time::timeout(DEADLINE, responses).await.expect("the group goes on");
    assert!(responses.iter().all(Option::is_some));
    three.stop().await;
}

#[tokio::test]
async fn a_group_that_panicked_is_detected_and_one_that_was_shut_down_is_no_failure() {
    let mut three = TestGroup::with_writer_threads();
    three.start_node(1).await;
    let replica_set = &three.nodes[&1].replica_set;
    let panics = PartitionId(1);
    replica_set.open(P).await.unwrap();
    replica_set.open(panics).await.unwrap();
    let (ended, panicked) = (replica_set.replica(P).unwrap(), replica_set.replica(panics).unwrap());
    assert_eq!((group_failure(P, &ended), group_failure(panics, &panicked)), (None, None));
    panicked.group().external_request(|_| panic!("planned")).await.unwrap();
    until("it is noticed", || group_failure(panics, &panicked).is_some_and(|reason| reason.contains("panicked"))).await;
    ended.shutdown().await;
    assert_eq!(group_failure(P, &ended), None);
    drop((ended, panicked));
    three.stop().await;
}

/// Such a group would still lead, and reject every write.
#[tokio::test]
async fn a_group_whose_proposer_died_is_detected() {
    let mut three = TestGroup::with_writer_threads();
    three.start_node(1).await;
    let replica_set = &three.nodes[&1].replica_set;
    replica_set.open(P).await.unwrap();
    let replica = replica_set.replica(P).unwrap();
    assert_eq!(group_failure(P, &replica), None);
    replica.proposer().kill();
    until("it is noticed", || group_failure(P, &replica).is_some_and(|reason| reason.contains("proposes"))).await;
    drop(replica);
    three.stop().await;
}

/// Callers with timers that depend on a write must learn of its outcome, however late.
#[tokio::test]
async fn propose_until_applied_outlasts_a_stall_that_times_out_a_normal_proposal() {
    let mut three = TestGroup::with_writer_threads();
    three.start_node(1).await;
    let node = &three.nodes[&1];
    node.replica_set.bootstrap(P).await.unwrap();
    wait_for_home(node).await;
    let term = metrics(&node.group()).current_term;
    let (go_on, stands_still) = std::sync::mpsc::channel::<()>();
    node.writer.queue().log(LogWork::Probation(
        P,
        false,
        Box::new(move || {
            let _ = stands_still.recv();
        }),
    ));
    let command = |user| Command { user: user_id(user), term, at: 1, key: None, intent: Intent::ClearStatus };
    let mut settles = Box::pin(node.partition().propose_until_applied(command(1)));
    assert!(futures::poll!(&mut settles).is_pending());
    assert_eq!(node.partition().propose(command(2)).await.unwrap_err(), ProposeError::Unknown);
    assert!(futures::poll!(&mut settles).is_pending());
    drop(go_on);
    tokio::time::timeout(DEADLINE, settles).await.expect("it is applied").unwrap();
    three.stop().await;
}
