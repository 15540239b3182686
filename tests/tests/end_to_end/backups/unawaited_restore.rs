//! A node has `cluster.await_restore`, but the node that created the cluster may not.

use crate::settings::reload_mistakes::warned_nodes;
use rollcall_tests::{ProcessCluster, eventually};
use serde_json::json;

const CODE: &str = "restore_not_awaited";

#[tokio::test]
async fn the_warning_lasts_across_restarts_until_the_restore_is_completed() {
    let mut cluster = ProcessCluster::plan(1).set("cluster.partitions", 1).start().await;
    assert!(cluster.try_join(|launch| launch.set("cluster.await_restore", true)).is_ok());
    let admin = cluster.admin(0);
    let is_raised = async || (warned_nodes(&admin, CODE).await == ["n2"]).then_some(());
    eventually("the warning", is_raised).await;
    cluster.restart(1);
    eventually("the warning after a restart", is_raised).await;
    let complete = async || (admin.post("/v1/cluster/restore/complete", json!({})).await.status == 204).then_some(());
    eventually("the completion", complete).await;
    assert_eq!(warned_nodes(&admin, CODE).await, [""; 0]);
    cluster.restart(1);
    assert_eq!(warned_nodes(&cluster.admin(1), CODE).await, [""; 0]);
}

#[tokio::test]
async fn there_is_no_warning_if_the_first_node_has_await_restore_or_it_is_added_later() {
    for from_start in [true, false] {
        let mut cluster =
            ProcessCluster::plan(2).set("cluster.partitions", 1).set("cluster.await_restore", from_start).start().await;
        cluster.relaunch(1, |launch| launch.set("cluster.await_restore", true));
        cluster.restart(1);
        assert_eq!(warned_nodes(&cluster.admin(1), CODE).await, [""; 0]);
    }
}
