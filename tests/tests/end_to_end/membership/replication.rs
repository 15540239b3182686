//! Five replicas: changing the replication factor under load, and losing two nodes at once.

use crate::monitoring::events::{assert_ends, start};
use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster, Server, eventually};
use serde_json::json;
use std::time::Duration;

const PATH: &str = "/v1/cluster/replication";

/// Waits until every partition has `factor` replicas.
async fn await_factor(cluster: &ProcessCluster, factor: u8) {
    cluster.await_formed(FORMING_MAX).await;
    assert_eq!(cluster.status(0).await.expect("a status").0["ring"]["replication"], factor);
}

/// Waits until every partition and the placement group work without the killed nodes.
async fn await_failover(cluster: &ProcessCluster) {
    let at = cluster.running()[0];
    cluster
        .until_status(at, "three nodes lead all partitions", |status| status.healthy() && status.0["nodes_up"] == 3)
        .await;
    let (admin, undrain) = (cluster.admin(at), format!("/v1/cluster/nodes/{}/drain", cluster.name(at)));
    eventually("the placement group commits", async || (admin.delete(&undrain).await.status == 202).then_some(()))
        .await;
    admin.put(PATH, json!({"replication": 5})).await.problem(409, "conflict");
}

/// Goes from three replicas to five and back under load, and kills each of `pairs` in between.
async fn change_and_kill(partitions: usize, pairs: &[[usize; 2]]) {
    let plan = ProcessCluster::plan(5).set("cluster.partitions", partitions).set("limits.history_entries", 100_000);
    let mut cluster = plan.start().await;
    let users = 3 * partitions;
    let plan = LoadPlan { users, pace: Duration::from_millis(200), ..LoadPlan::default() };
    let load = Load::begin(Endpoints::of(&cluster), plan).await;
    load.more(users).await;
    assert_ends(start(&cluster, &["replication", "5"]), 0, "the replication factor is 5");
    await_factor(&cluster, 5).await;
    let mut kills = Vec::new();
    for pair in pairs {
        load.more(3 * users).await;
        pair.iter().for_each(|at| cluster.kill9(*at));
        kills.push(load.now());
        await_failover(&cluster).await;
        load.more(5 * users).await;
        // Their setting still says three.
        pair.iter().for_each(|at| cluster.awake(*at));
        cluster.get_ready();
        await_factor(&cluster, 5).await;
    }
    assert_eq!(cluster.admin(0).put(PATH, json!({"replication": 3})).await.must(202), json!({}));
    await_factor(&cluster, 3).await;
    load.more(users).await;
    let result = load.settle().await;
    for (pair, at) in pairs.iter().zip(kills) {
        let slowest = result.first_sent_after(at).into_values().max().expect("a write");
        eprintln!("killed {:?}: all users wrote again within {slowest:.2?}", pair.map(|at| cluster.name(at)));
    }
    eprintln!("{}", result.summary());
    result.must_be_faultless();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_is_lost_when_the_factor_changes_and_two_nodes_fail() {
    change_and_kill(5, &[[0, 1]]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes"]
async fn every_pair_of_five_nodes_may_fail() {
    let pairs: Vec<_> = (0..5).flat_map(|first| (first + 1..5).map(move |second| [first, second])).collect();
    change_and_kill(32, &pairs).await;
}

#[tokio::test]
async fn the_setting_creates_five_replicas_and_a_removal_leaves_three() {
    let mut cluster = ProcessCluster::plan(5).set("cluster.partitions", 2).set("cluster.replication", 5).start().await;
    await_factor(&cluster, 5).await;
    assert_ends(start(&cluster, &["remove", "n5"]), 0, "five replicas need five nodes");
    cluster.kill9(4);
    await_factor(&cluster, 3).await;
    assert_ends(start(&cluster, &["replication", "5"]), 1, "5 replicas need 5 nodes");
    assert_ends(start(&cluster, &["replication", "4"]), 2, "3, 5");
    (1..4).for_each(|at| cluster.kill9(at));
    eventually("a node without a quorum is unavailable", async || {
        (cluster.admin(0).put(PATH, json!({"replication": 3})).await.status == 503).then_some(())
    })
    .await;
}

#[tokio::test]
async fn lowering_the_factor_keeps_the_live_replicas_when_two_nodes_have_just_failed() {
    let mut cluster = ProcessCluster::plan(5).set("cluster.partitions", 32).set("cluster.replication", 5).start().await;
    await_factor(&cluster, 5).await;
    (3..5).for_each(|at| cluster.kill9(at));
    eventually("the change is accepted", async || {
        (cluster.admin(0).put(PATH, json!({"replication": 3})).await.status == 202).then_some(())
    })
    .await;
    cluster
        .until_status(0, "every partition has three voters and a quorum", |status| {
            let has_three =
                |partition: &serde_json::Value| partition["replicas"].as_array().expect("replicas").len() == 3;
            status.healthy() && status.0["nodes_up"] == 3 && status.partitions().iter().all(has_three)
        })
        .await;
    for partition in cluster.status(0).await.expect("a status").partitions() {
        let replicas = partition["replicas"].to_string();
        assert!(["n1", "n2", "n3"].iter().all(|live| replicas.contains(live)), "{partition}");
    }
}

#[tokio::test]
async fn invalid_changes_are_rejected() {
    let server = Server::launch().start();
    for factor in [json!(null), json!(1), json!(4), json!(261), json!("5")] {
        let detail = server.admin().put(PATH, json!({"replication": factor})).await.problem(400, "invalid_request");
        assert!(detail.contains("3 or 5"), "{factor}: {detail}");
    }
    server.client("backend", "service").put(PATH, json!({"replication": 3})).await.problem(403, "forbidden");
    server.admin().put(PATH, json!({"replication": 3})).await.problem(409, "conflict");
}
