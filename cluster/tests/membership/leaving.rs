//! Nodes are drained, are removed, or leave.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    self,
    test_cluster::{TestCluster, node},
};
use rollcall_cluster::{AdminError, Options, StartError, recover};
use rollcall_presence::MemberState;

async fn several_of(nodes: u64) -> TestCluster {
    let several = TestCluster::new(8);
    several.start(1).await;
    for n in 2..=nodes {
        several.start(n).await;
    }
    several.settled(usize::try_from(nodes).unwrap(), 3, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several
}

/// Asserts that a removed node neither starts again nor makes a cluster of its own.
async fn assert_of_no_use(several: &TestCluster, n: u64) {
    let started = several.try_start(n, several.options(n, &[2, 3]), b"key").await;
    assert!(matches!(started, Err(StartError::Removed(_))));
    let remains = recover::inspect(&several.dir.path().join(format!("n{n}"))).await;
    assert!(matches!(remains, Err(StartError::Removed(_))));
}

#[tokio::test(start_paused = true)]
async fn a_drained_node_leads_nothing_and_keeps_its_replicas() {
    let several = several_of(3).await;
    several.get(3).drain(&node(1)).await.unwrap();
    support::until("it is drained", || several.placement().members[&node(1)].state == MemberState::Drained).await;
    support::until("it leads nothing", || several.led()[&node(1)] == 0).await;
    assert_eq!(several.get(1).hosted_partitions().len(), 8);
    support::until("nor the placement", || several.get(2).placement_leader() != Some(node(1))).await;
    assert_eq!(several.get(2).drain(&node(9)).await, Err(AdminError::Unknown));
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_is_rebuilt_elsewhere_forgotten_and_stops_serving() {
    let several = several_of(4).await;
    several.get(4).remove(&node(1)).await.unwrap();
    let gone = several.get(1);
    support::until("it is forgotten", || !several.get(2).placement().borrow().members.contains_key(&node(1))).await;
    support::until("it knows", || gone.is_removed()).await;
    support::until("it holds nothing", || gone.hosted_partitions().is_empty()).await;
    several.stop(1).await;
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    assert_of_no_use(&several, 1).await;

    // With an empty directory, a node can join again under the same name.
    std::fs::remove_dir_all(several.dir.path().join("n1")).unwrap();
    several.try_start(1, several.options(1, &[2, 3]), b"key").await.unwrap();
    several.settled(4, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn of_two_nodes_either_can_be_removed_and_the_last_cannot() {
    let several = TestCluster::new(4);
    several.start(1).await;
    several.start(2).await;
    several.settled(2, 2, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several.get(2).remove(&node(1)).await.unwrap();
    support::until("the founder is forgotten", || several.get(2).placement().borrow().members.len() == 1).await;
    several.stop(1).await;
    several.settled(1, 1, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    assert_eq!(several.get(2).remove(&node(2)).await, Err(AdminError::LastReplica));
    assert!(several.get(2).leave(support::DEADLINE).await, "alone it may go at once");
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_removed_while_down_learns_of_it_at_its_next_start() {
    let several = several_of(4).await;
    several.kill(4).await;
    support::until("it is held for dead", || several.placement().members[&node(4)].is_down()).await;
    several.get(1).remove(&node(4)).await.unwrap();
    support::until("it is forgotten", || !several.placement().members.contains_key(&node(4))).await;
    several.settled(3, 3, 0).await;
    match several.try_start(4, several.options(4, &[1, 2]), b"key").await {
        Ok(back) => {
            // Its Raft groups are stopped, and its data stays.
            let confirmed = back.quorum_contact();
            support::until("it serves nothing", || back.is_removed()).await;
            support::until("nobody confirms it", || !confirmed.borrow().confirmed).await;
            several.stop(4).await;
            assert_of_no_use(&several, 4).await;
        }
        Err(error) => assert!(matches!(error, StartError::Rejected { .. }), "{error}"),
    }
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn one_of_two_nodes_can_leave_and_the_other_leads_all_partitions() {
    let several = TestCluster::new(4);
    several.start(1).await;
    several.start(2).await;
    several.settled(2, 2, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    assert!(several.get(2).leave(support::DEADLINE).await);
    assert_eq!(several.led()[&node(2)], 0);
    support::until("the other leads everything", || several.led()[&node(1)] == 4).await;
    // A node that is about to stop drains again if an operator cancels its drain.
    several.get(1).undrain(&node(2)).await.unwrap();
    let drains = || several.get(1).events(100).unwrap().iter().filter(|event| event.kind() == "drain_started").count();
    support::until("it drains again", || drains() == 2).await;
    assert!(several.get(2).leave(support::DEADLINE).await);
    several.stop(2).await;
    several.start(2).await;
    several.settled(2, 2, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}

/// A node stops its Raft groups when it learns that it was removed. By then, no other node may need them.
#[tokio::test(start_paused = true)]
async fn the_only_placement_voter_is_not_forgotten_before_another_node_becomes_a_voter() {
    let several = TestCluster::new(4);
    let alone = Options { replication: 1, ..several.options(1, &[]) };
    several.try_start(1, alone, b"key").await.unwrap();
    several.start(2).await;
    support::until("there are two", || several.placement().members.len() == 2).await;
    several.get(1).drain(&node(1)).await.unwrap();
    support::until("it is drained", || several.placement().members[&node(1)].state == MemberState::Drained).await;
    several.get(2).remove(&node(1)).await.unwrap();
    support::until("it is forgotten", || several.get(2).placement().borrow().members.len() == 1).await;
    several.stop(1).await;
    // The placement still has a leader.
    several.try_start(3, several.options(3, &[2]), b"key").await.unwrap();
    support::until("another one is in", || several.get(2).placement().borrow().members.len() == 2).await;
    several.stop_all().await;
}
