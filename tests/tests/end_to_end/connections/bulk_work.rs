//! Bulk calls to a partition without a quorum do not hold up the queue.

use futures::future::join_all;
use rollcall_tests::ProcessCluster;
use serde_json::json;

#[tokio::test]
async fn calls_without_a_quorum_fail_at_their_home_and_not_in_the_queue() {
    let plan = ProcessCluster::plan(3).set("cluster.partitions", 1).set("limits.bulk_work_per_core", 1);
    let mut cluster = plan.start().await;
    let home = cluster.home_of(0, "alice").await;
    (0..3).filter(|at| *at != home).for_each(|at| cluster.kill9(at));
    let (job, ids) = (cluster.service(home), Vec::from_iter((0..200).map(|n| format!("u{n}"))));
    // If each kept its turn for as long as it may, the last ones would time out in the queue.
    for reply in join_all((0..120).map(|_| job.post("/v1/users/alice/contacts", json!({"add": ids})))).await {
        assert!(!reply.problem(503, "unavailable").contains("bulk"), "{reply:?}");
    }
}
