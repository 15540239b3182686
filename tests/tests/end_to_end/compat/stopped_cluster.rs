//! Three nodes that an earlier release has stored start on this build, and rise to its protocol version.

use super::{BUILDS, await_protocol, is_all_there, kept, output_of, read};
use rollcall_presence::PROTOCOL_VERSION;
use rollcall_tests::{Client, ProcessCluster, Socket, eventually};
use serde_json::json;

async fn stored_by(build: &str) -> ProcessCluster {
    let plan = ProcessCluster::plan(3).set("cluster.partitions", 4).set("limits.history_age_s", 315_360_000);
    let cluster = plan.prepare().await;
    (0..3).for_each(|at| cluster.node(at).copy_data_from(&kept(build, "cluster").join(cluster.name(at))));
    cluster
}

#[tokio::test]
async fn a_stopped_cluster_reaches_the_newest_protocol_version_in_one_start() {
    for build in BUILDS {
        let mut cluster = stored_by(build).await;
        cluster.restart_all();
        await_protocol(&cluster, PROTOCOL_VERSION).await;
        is_all_there(cluster.node(1), build).await;
    }
}

#[tokio::test]
async fn a_quorum_raises_the_protocol_version_whatever_auto_finalize_says() {
    for build in [BUILDS[0], BUILDS[BUILDS.len() - 1]] {
        let mut cluster = stored_by(build).await;
        (0..3).for_each(|at| cluster.relaunch(at, |launch| launch.set("cluster.auto_finalize", false)));
        (0..2).for_each(|at| cluster.awake(at));
        cluster.get_ready();
        let alice = cluster.client(0, "alice", "user");
        // A node is ready before each of its partitions has a home.
        let connect = async || Socket::try_connect(&alice.address, &alice.token, "watch=none").await.ok();
        assert_eq!(eventually("alice connects", connect).await.welcome["protocol"], PROTOCOL_VERSION);

        cluster.restart(2);
        await_protocol(&cluster, PROTOCOL_VERSION).await;
        let version = output_of(&["--version"]);
        for node in cluster.admin(0).get("/v1/cluster/status").await.must(200)["nodes"].as_array().expect("nodes") {
            assert_eq!(node["version"], env!("CARGO_PKG_VERSION"));
            assert_eq!(node["protocol"], PROTOCOL_VERSION);
            assert!(version.contains(&format!("commit {},", node["build"].as_str().unwrap_or("unknown"))), "{node}");
        }
        is_all_there(cluster.node(2), build).await;
    }
}

#[tokio::test]
async fn finalizing_needs_an_admin_and_can_be_repeated() {
    let cluster = ProcessCluster::plan(3).set("cluster.auto_finalize", false).start().await;
    // A new cluster is never held.
    await_protocol(&cluster, PROTOCOL_VERSION).await;
    let finalize = async |client: Client| client.send("POST", "/v1/cluster/finalize", &[], None).await;
    finalize(cluster.service(0)).await.problem(403, "forbidden");
    assert_eq!(finalize(cluster.admin(0)).await.must(200), json!({"protocol": PROTOCOL_VERSION}));
    let (url, key) =
        (format!("http://{}", cluster.node(2).address), cluster.keys.join("auth.key").display().to_string());
    let printed = output_of(&["finalize", "--url", &url, "--auth-key", &key]);
    assert!(printed.contains(&format!("protocol version {PROTOCOL_VERSION}")), "{printed}");
}

#[tokio::test]
async fn a_gateway_resumes_the_sessions_that_an_earlier_release_stored() {
    for build in &BUILDS[3..] {
        resume_gateway(build).await;
    }
}

async fn resume_gateway(build: &str) {
    let stored = read(build, "gateway.json");
    let mut cluster = stored_by(build).await;
    (0..3).for_each(|at| cluster.relaunch(at, |launch| launch.set("presence.grace_ms", "2m")));
    cluster.restart_all();
    await_protocol(&cluster, PROTOCOL_VERSION).await;
    let service = cluster.service(0);
    let mut gateway = service.gateway(&format!("resume={}", stored["resume"].as_str().expect("a string"))).await;
    // The first user has left meanwhile.
    let streams = &stored["streams"].as_array().expect("streams")[1..];
    let opened = gateway.ask(json!({"type": "open", "streams": streams})).await;
    assert_eq!((&opened["new"], &opened["failed"]), (&json!([]), &json!([])));
    gateway.must(json!({"type": "synced"})).await;
    assert_eq!(service.sees("player0").await["status"], "offline");
    for user in streams.iter().map(|stream| stream["user"].as_str().expect("a string")) {
        let sessions = service.get(&format!("/v1/users/{user}/sessions")).await.must(200);
        assert_eq!(sessions["sessions"][0]["session"], stored["sessions"][user]);
        assert_eq!(service.sees(user).await, stored["presences"][user]);
    }
}
