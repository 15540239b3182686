//! Logs are purged behind durable snapshots, and nothing is lost.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{TestNode, add_contacts, put_status, until, user};
use futures::future::join_all;
use rollcall_presence::PartitionId;

/// More than the log of one group may hold: each call writes 28 KiB.
const CALLS: u64 = 200;
/// Few enough that no proposal times out, even on a busy machine.
const AT_ONCE: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grown_log_is_purged_and_the_state_survives() {
    let bench = TestNode::new(1);
    let cluster = bench.start().await;
    for first in (0..CALLS).step_by(AT_ONCE) {
        join_all((first..first + AT_ONCE as u64).map(|n| {
            let (bench, cluster) = (&bench, &cluster);
            async move { bench.propose(cluster, &user(n), add_contacts(1_000)).await.unwrap() }
        }))
        .await;
    }
    until("cut", || cluster.partition(PartitionId(0)).status().unwrap().purged.is_some()).await;
    bench.propose(&cluster, &user(1), put_status(1)).await.unwrap();
    let before = bench.dump(&cluster, CALLS);
    cluster.stop().await;
    let cluster = bench.start().await;
    assert_eq!(bench.dump(&cluster, CALLS), before);
    until("purged after the restart too", || cluster.partition(PartitionId(0)).status().unwrap().purged.is_some())
        .await;
    cluster.stop().await;
}
