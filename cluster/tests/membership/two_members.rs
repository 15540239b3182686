//! A cluster of two acknowledges only what both disks have. The tests run in virtual time.

use crate::support::{
    DEADLINE, open_session,
    test_cluster::{TestCluster, node},
    until, user,
};
use rollcall_cluster::{Role, repair::RepairStage};
use rollcall_presence::{Command, partition_of};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const USERS: u64 = 24;

/// Starts `count` nodes, and waits until each leads a partition and all users have written.
async fn cluster_of(count: u64) -> TestCluster {
    let nodes = TestCluster::new(4);
    for n in 1..=count {
        nodes.start(n).await;
    }
    until("every node leads", || nodes.led().values().all(|led| *led > 0)).await;
    for n in 0..USERS {
        nodes.write(n).await;
    }
    nodes
}

/// Whether node `n` acknowledges a write for any of some new users.
async fn acknowledges(nodes: &TestCluster, n: u64) -> bool {
    let cluster = nodes.get(n);
    let attempts = (USERS..2 * USERS).map(async |number| {
        let partition = cluster.partition(partition_of(&user(number), nodes.partitions));
        let Role::Leader { term } = partition.role().borrow().clone() else { return false };
        let command = Command { user: user(number), term, at: 1, key: None, intent: open_session(number) };
        partition.propose(command).await.is_ok()
    });
    futures::future::join_all(attempts).await.contains(&true)
}

#[tokio::test(start_paused = true)]
async fn neither_acknowledges_alone_until_a_repair_which_loses_nothing() {
    for (survivor, lost) in [(1, 2), (2, 1)] {
        let nodes = cluster_of(2).await;
        nodes.kill(lost).await;
        assert!(!acknowledges(&nodes, survivor).await, "n{survivor} has acknowledged a write with one disk");
        nodes.start(lost).await;
        nodes.settled(2, 2, 0).await;
        nodes.until_placement_voters(2).await;
        nodes.write(2 * USERS).await;

        nodes.kill(lost).await;
        let (cluster, lost) = (nodes.get(survivor), [node(lost)]);
        let repairing = async {
            while !cluster.repair(&lost, false).await.is_ok_and(|plan| plan.stage == RepairStage::Done) {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(DEADLINE, repairing).await.expect("a repair in time");
        nodes.settled(1, 1, 0).await;
        assert!(nodes.missing(2 * USERS + 1).iter().all(|n| (USERS..2 * USERS).contains(n)));
        assert!(acknowledges(&nodes, survivor).await);
        nodes.stop_all().await;
    }
}

#[tokio::test(start_paused = true)]
async fn three_nodes_keep_serving_if_one_is_removed_just_as_another_has_died() {
    let nodes = cluster_of(3).await;
    nodes.settled(3, 3, 0).await;
    nodes.until_placement_voters(3).await;
    nodes.kill(2).await;
    until("a placement leader", || nodes.get(1).placement_leader().is_some_and(|leader| leader != node(2))).await;
    nodes.get(1).remove(&node(3)).await.unwrap();
    until("n2 is declared dead", || nodes.placement().members[&node(2)].is_down()).await;
    nodes.settled(1, 3, 0).await;
    for n in USERS..2 * USERS {
        nodes.write(n).await;
    }
    nodes.start(2).await;
    until("n3 is forgotten", || nodes.get(1).placement().borrow().members.len() == 2).await;
    nodes.stop(3).await;
    nodes.settled(2, 2, 0).await;
    until("nothing is lost", || nodes.missing(2 * USERS).is_empty()).await;
    nodes.stop_all().await;
}
