//! Nodes that have the same cluster key, but belong to different clusters.

use rollcall_tests::{FORMING_MAX, ProcessCluster, StatusAnswer, eventually};
use serde_json::json;

fn warns_of_n1(status: &StatusAnswer) -> bool {
    status.warnings("foreign_cluster").any(|warning| warning["nodes"] == json!(["n1"]))
}

async fn readiness(cluster: &ProcessCluster, at: usize) -> Option<u16> {
    Some(cluster.admin(at).try_send("GET", "/readyz", &[], None).await.ok()?.status)
}

/// Three nodes, of which the first has no `cluster.join`, has lost its data directory and has started again, without serving a write.
async fn with_second_cluster(await_restore: bool) -> ProcessCluster {
    let mut cluster = ProcessCluster::of(3).await;
    let says_so = |at: usize| cluster.node(at).output().err().contains("has peers, but no cluster.join");
    assert!(says_so(0) && !says_so(1));
    cluster.wipe(0);
    cluster.relaunch(0, |launch| launch.set("cluster.await_restore", await_restore));
    cluster.awake(0);
    let alice = cluster.person(0, "alice");
    eventually("it reports the other cluster", async || {
        let block = alice.try_send("PUT", "/v1/users/me/blocks/mallory", &[], None).await;
        assert!(block.ok().is_none_or(|reply| reply.status == 503), "the second cluster has served a write");
        cluster.status(0).await.filter(warns_of_n1)
    })
    .await;
    cluster.until_status(1, "the other side warns too", warns_of_n1).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_node_that_lost_its_volume_serves_nobody_and_keeps_no_member_from_starting() {
    let mut cluster = with_second_cluster(false).await;
    let is_suspended = async || {
        let reply = cluster.admin(0).get("/readyz").await;
        (reply.status == 503 && reply.body.contains("second cluster")).then_some(())
    };
    eventually("it is not ready", is_suspended).await;
    cluster.person(0, "mallory").get("/v1/users/alice/presence").await.problem(503, "unavailable");
    cluster.admin(0).get("/v1/cluster/backup").await.problem(409, "conflict");

    // The address of n1 is the first in their lists, and the only one that responds at first.
    (1..3).for_each(|at| cluster.kill9(at));
    (1..3).for_each(|at| cluster.awake(at));
    (1..3).for_each(|at| cluster.server(at).get_ready().expect("a member starts"));
    assert_eq!(readiness(&cluster, 0).await, Some(503));
    let joined = cluster.join_another();
    let id = async |at| cluster.status(at).await.expect("a status").0["cluster_id"].clone();
    assert_eq!(id(joined).await, id(1).await, "a new node joins the real cluster");

    cluster.wipe(0);
    assert_eq!(cluster.remove(1, 0).await.status, 202);
    cluster.until_status(1, "n1 is removed", |status| status.nodes().len() == 3).await;
    let join = cluster.peer(1).to_owned();
    cluster.relaunch(0, |launch| launch.set("cluster.join", join));
    cluster.restart(0);
    cluster.await_formed(FORMING_MAX).await;
    cluster.until_status(1, "the warning clears", |status| !warns_of_n1(status)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_was_founded_for_a_restore_only_warns() {
    let cluster = with_second_cluster(true).await;
    assert_eq!(cluster.admin(0).post("/v1/cluster/restore/complete", json!({})).await.status, 204);
    eventually("it is ready", async || readiness(&cluster, 0).await.filter(|status| *status == 200)).await;
    cluster.person(0, "alice").open("web", "active").await;
    assert!(warns_of_n1(&cluster.status(0).await.expect("a status")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_join_needs_the_same_cluster_name() {
    let mut cluster = ProcessCluster::plan(1).set("cluster.name", "production").start().await;
    let staging = cluster.try_join(|launch| launch.set("cluster.name", "staging")).expect_err("another name");
    assert!(staging.printed.contains(r#"is "staging" on this node, but "production" at"#), "{}", staging.printed);
    let unnamed = cluster.try_join(|launch| launch.unset("cluster.name")).expect_err("no name");
    assert!(unnamed.printed.contains("is not set on this node"), "{}", unnamed.printed);
    let member = cluster.join_another();
    cluster.await_formed(FORMING_MAX).await;

    // A member starts with any name, and new nodes are compared with the one that they ask.
    for at in [0, member] {
        cluster.relaunch(at, |launch| launch.unset("cluster.name"));
    }
    cluster.restart_all();
    let named = cluster.try_join(|launch| launch).expect_err("the members have no name");
    assert!(named.printed.contains("but not set at"), "{}", named.printed);
}
