//! Three nodes that an old release has stored start on this build, and advance as far as `cluster.auto_finalize` allows.

use super::{BUILDS, await_protocol, finalize, is_all_there, kept, output_of, read};
use rollcall_tests::{ProcessCluster, eventually};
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
        await_protocol(&cluster, 10, false).await;
        is_all_there(cluster.node(1), build).await;
    }
}

#[tokio::test]
async fn one_node_holds_the_cluster_at_version_9_until_the_upgrade_is_finalized() {
    let mut cluster = stored_by(BUILDS[0]).await;
    cluster.relaunch(1, |launch| launch.set("cluster.auto_finalize", false));
    (0..2).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    eventually("a quorum is enough for version 9", async || {
        let status = cluster.admin(0).get("/v1/cluster/status").await.json();
        (status["protocol"] == 9).then_some(())
    })
    .await;
    cluster.restart(2);
    await_protocol(&cluster, 9, true).await;
    let alice = cluster.client(0, "alice", "user");
    let socket = alice.connect("watch=none&activity=idle").await;
    assert_eq!((&socket.welcome["protocol"], &alice.sees("me").await["status"]), (&json!(9), &json!("away")));

    cluster.kill9(2);
    assert!(finalize(&cluster.admin(0)).await.problem(409, "conflict").contains("n3 is down"));
    assert_eq!(cluster.node(2).downgrade(), Ok(()));
    cluster.restart(2);
    await_protocol(&cluster, 9, true).await;
    let version = output_of(&["--version"]);
    for node in cluster.admin(0).get("/v1/cluster/status").await.must(200)["nodes"].as_array().expect("nodes") {
        assert_eq!((&node["version"], &node["protocol"]), (&json!(env!("CARGO_PKG_VERSION")), &json!(10)));
        assert!(version.contains(&format!("commit {},", node["build"].as_str().unwrap_or("unknown"))), "{node}");
    }

    finalize(&cluster.service(0)).await.problem(403, "forbidden");
    let (url, key) =
        (format!("http://{}", cluster.node(2).address), cluster.keys.join("auth.key").display().to_string());
    assert!(output_of(&["finalize", "--url", &url, "--auth-key", &key]).contains("protocol version 10"));
    assert_eq!(finalize(&cluster.admin(0)).await.must(200), json!({"protocol": 10}));
    await_protocol(&cluster, 10, false).await;
    cluster.restart_all();
    await_protocol(&cluster, 10, false).await;
    is_all_there(cluster.node(0), BUILDS[0]).await;
    cluster.terminate(2);
    assert!(cluster.node(2).downgrade().unwrap_err().contains("restore a backup"));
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
    await_protocol(&cluster, 10, false).await;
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

#[tokio::test]
async fn a_new_cluster_is_never_held() {
    let cluster = ProcessCluster::plan(3).set("cluster.auto_finalize", false).start().await;
    await_protocol(&cluster, 10, false).await;
}
