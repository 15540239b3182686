//! What monitoring sees of an outage.

use rollcall_tests::{ProcessCluster, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_count_a_partition_as_led_only_with_a_quorum() {
    let mut cluster = ProcessCluster::of(5).await;
    // The leader of partition 0 survives, and reaches a majority of the nodes but neither of its followers.
    let status = cluster.until_status(0, "partition 0 has a leader", |s| s.partitions()[0]["leader"].is_string()).await;
    let partition = &status.partitions()[0];
    for follower in partition["replicas"].as_array().unwrap().iter().filter(|name| **name != partition["leader"]) {
        cluster.kill9(cluster.place(follower.as_str().unwrap()));
    }
    eventually("the metrics of all survivors agree with the status", async || {
        let status = cluster.status(cluster.running()[0]).await?;
        let down = status.partitions().iter().filter(|partition| partition["leader"].is_null()).count() as u64;
        let (mut led, mut agree) = (0, status.partitions()[0]["leader"].is_null());
        for at in cluster.running() {
            led += cluster.node(at).metric("rollcall_partitions_led").await;
            agree &= cluster.node(at).metric("rollcall_partitions_leaderless").await == down;
        }
        (agree && led + down == status.partitions().len() as u64).then_some(())
    })
    .await;
}
