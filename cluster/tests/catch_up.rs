//! A replica that is behind catches up from the log, as long as that fits into the budget and holds no data that must be erased.

use crate::support::{add_contacts, put_status, test_cluster::TestCluster, until, user};
use rollcall_cluster::{Cluster, PartitionReport, ReplicationStats};
use rollcall_presence::{Intent, PartitionId};
use std::sync::Arc;

const P: PartitionId = PartitionId(0);
/// Enough entries for a snapshot, and for a purge behind it.
const WRITES: u64 = 150;

fn status(node: &Cluster) -> PartitionReport {
    node.partition(P).status().unwrap()
}

/// Three nodes with one partition, of which one follower was stopped.
struct OneAway {
    nodes: TestCluster,
    leader: Arc<Cluster>,
    away: u64,
    /// The last entry that the stopped follower may have.
    left_at: Option<u64>,
}

impl OneAway {
    async fn start(change: impl FnOnce(&mut TestCluster)) -> Self {
        let mut nodes = TestCluster::new(1);
        nodes.snapshot_entries = Some(50);
        change(&mut nodes);
        tokio::join!(nodes.start(1), nodes.start(2), nodes.start(3));
        nodes.settled(3, 3, 0).await;
        let home = nodes.home(P).unwrap().0;
        let number = (1..=3).find(|n| nodes.get(*n).identity().node == home).unwrap();
        let (leader, away) = (nodes.get(number), number % 3 + 1);
        nodes.kill(away).await;
        Self { left_at: status(&leader).committed, nodes, leader, away }
    }

    async fn write(&self, count: u64) {
        for n in 0..count {
            self.nodes.propose(&user(n), put_status(status(&self.leader).committed.unwrap())).await;
        }
    }

    async fn until_leader(&self, what: &str, wanted: impl Fn(&ReplicationStats) -> bool) {
        until(what, || wanted(&self.leader.replication_stats())).await;
    }

    async fn until_purged(&self) {
        until("purged", || self.nodes.running().iter().all(|node| status(node).purged > self.left_at)).await;
    }

    /// Waits until the follower has caught up, and returns the number of snapshots that it has received.
    async fn caught_up(&self) -> u64 {
        let (follower, end) = (self.nodes.get(self.away), status(&self.leader).committed);
        until("caught up", || status(&follower).applied >= end).await;
        self.until_leader("no lag", |stats| stats.lags.iter().all(|lag| lag.entries == 0)).await;
        follower.replication_stats().received.completed
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_absent_follower_catches_up_from_the_log_which_is_then_purged() {
    let one = OneAway::start(|_| {}).await;
    one.write(WRITES).await;
    let retains = |node: &Arc<Cluster>| node.replication_stats().retained_log_bytes > 0;
    until("the leader and the other follower retain", || one.nodes.running().iter().all(retains)).await;
    one.until_leader("a lag", |stats| stats.lags.iter().any(|lag| lag.entries >= WRITES && lag.behind_ms > 0)).await;
    one.nodes.start(one.away).await;
    assert_eq!(one.caught_up().await, 0);
    until("purged", || status(&one.leader).purged > one.left_at).await;
    one.until_leader("nothing retained", |stats| stats.retained_log_bytes == 0).await;
    one.nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn beyond_the_budget_one_snapshot_is_enough_although_the_log_grows_meanwhile() {
    let one = OneAway::start(|nodes| nodes.retained_log_bytes = Some(32 * 1_024)).await;
    for n in 0..6 {
        one.nodes.propose(&user(n), add_contacts(1_000)).await;
    }
    one.write(WRITES).await;
    one.until_purged().await;
    let held = one.nodes.network.hold_snapshots().await;
    one.nodes.start(one.away).await;
    one.until_leader("a transfer", |stats| stats.lags.iter().any(|lag| lag.snapshot_percent.is_some())).await;
    one.write(WRITES).await;
    one.until_leader("the log is retained for it", |stats| stats.retained_log_bytes > 0).await;
    drop(held);
    assert_eq!(one.caught_up().await, 1);
    assert!(one.leader.replication_stats().sent.bytes > 0);
    one.nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_purges_the_log_for_an_absent_follower_and_during_a_transfer() {
    let one = OneAway::start(|nodes| nodes.erase_within_s = 1).await;
    one.write(2).await;
    one.nodes.propose(&user(0), Intent::DeleteUser).await;
    one.until_purged().await;
    let held = one.nodes.network.hold_snapshots().await;
    one.nodes.start(one.away).await;
    one.until_leader("a transfer", |stats| stats.lags.iter().any(|lag| lag.snapshot_percent.is_some())).await;
    one.nodes.propose(&user(1), Intent::DeleteUser).await;
    let deleted = status(&one.leader).committed;
    until("erased", || status(&one.leader).purged >= deleted).await;
    drop(held);
    assert!(one.caught_up().await > 0);
    one.nodes.stop_all().await;
}
