//! The history of statistics outlives the nodes that it describes.

use rollcall_tests::{ProcessCluster, eventually};
use serde_json::Value;

/// The points of the node `name`, as the node at `via` serves them.
async fn points(cluster: &ProcessCluster, via: usize, name: &str) -> Vec<Value> {
    let figures = cluster.admin(via).get("/v1/cluster/figures").await.must(200);
    let node = figures["nodes"].as_array().expect("nodes").iter().find(|node| node["name"] == name);
    node.and_then(|node| node["points"].as_array()).cloned().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_points_of_a_node_outlive_its_death_and_the_restart_of_every_node() {
    let mut cluster = ProcessCluster::of(3).await;
    let user = cluster.person(2, "counted");
    let _socket = user.connect("watch=none").await;
    let past = eventually("the points have the user and the request", async || {
        let past = points(&cluster, 2, "n3").await;
        let latest = past.last()?;
        let mut online = latest["online"].as_u64()?;
        for name in ["n1", "n2"] {
            online += points(&cluster, 2, name).await.iter().find(|p| p["at"] == latest["at"])?["online"].as_u64()?;
        }
        (online == 1 && past.iter().any(|point| point["requests"].as_u64() > Some(0))).then_some(past)
    })
    .await;
    for point in &past {
        assert_eq!(point["at"].as_u64().map(|at| at % 5_000), Some(0), "{point}");
        assert_eq!(point["request_p99_ms"].is_number(), point["requests"] != 0, "{point}");
        assert_eq!(point["errors"], 0, "{point}");
    }
    let is_served = async |cluster: &ProcessCluster, via: usize, what: &str| {
        eventually(what, async || points(cluster, via, "n3").await.starts_with(&past).then_some(())).await;
    };
    is_served(&cluster, 0, "another node has the same points").await;
    cluster.kill9(2);
    is_served(&cluster, 0, "a survivor has the points of the dead node").await;
    cluster.restart(1);
    is_served(&cluster, 1, "a restarted node has the points of the dead node").await;
    cluster.kill9(0);
    cluster.restart(2);
    is_served(&cluster, 2, "the node has its own points again").await;
}
