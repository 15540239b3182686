//! Clusters in one process whose links are cut.
//!
//! Users stay online while a node is only unreachable, and a node without a majority acknowledges nothing. A temporarily wrong clock has no
//! lasting effect.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

mod cut_off;
mod groups;
mod lagging_replica;
mod one_frame_per_node;
mod one_link;
mod three_of_five;
mod three_regions;
mod wrong_clock;

use rollcall_tests::HttpCluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_in_process_cluster_can_be_started_and_stopped_twice() {
    for _ in 0..2 {
        let cluster = HttpCluster::plan(1).with(|s| s.presence.grace_ms = 1_000).start().await;
        let alice = cluster.client(0, "alice", "user");
        alice.open("web", "active").await;
        assert_eq!(alice.sees("me").await["status"], "online");
        assert_eq!(cluster.home_of(0, "alice").await, 0);
        cluster.stop().await;
    }
}
