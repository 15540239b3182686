//! Cluster events, `undrain`, `status --expect-nodes` and the time of the last backup, as an operator sees them on one cluster.

use rollcall_tests::{Piped, ProcessCluster, eventually, exchange, now_ms};
use serde_json::{Value, json};

/// Starts a client command against n1.
pub(crate) fn start(cluster: &ProcessCluster, args: &[&str]) -> Piped {
    let url = format!("http://{}", cluster.node(0).address);
    let key = cluster.keys.join("auth.key").display().to_string();
    Piped::start(&cluster.keys, &[args, &["--url", &url, "--auth-key", &key]].concat(), &[])
}

/// Waits for the end of a command, and checks its exit code and a part of its output.
pub(crate) fn assert_ends(mut command: Piped, code: i32, wanted: &str) -> Piped {
    let (status, output) = (command.finish(), command.output.to_string());
    assert!(status.code() == Some(code) && output.contains(wanted), "{status}, without {wanted:?}: {output}");
    command
}

/// The events that the node at `at` has, oldest first.
async fn events(cluster: &ProcessCluster, at: usize) -> Vec<Value> {
    let body = cluster.admin(at).get("/v1/cluster/events?limit=1000").await.must(200);
    body["events"].as_array().expect("events").iter().rev().cloned().collect()
}

/// Waits until n1 has an event of `kind` about `node`, and checks that it has only one.
async fn only_event(cluster: &ProcessCluster, kind: &str, node: Option<&str>) -> Value {
    eventually(kind, async || {
        let mut found = events(cluster, 0).await;
        found.retain(|event| event["kind"] == kind && event["node"].as_str() == node);
        assert!(found.len() <= 1, "{found:?}");
        found.pop()
    })
    .await
}

async fn readiness(cluster: &ProcessCluster, at: usize) -> u16 {
    exchange(&cluster.node(at).address, "GET /readyz HTTP/1.1", b"").await.status
}

async fn backup_gauge(cluster: &ProcessCluster, at: usize) -> u64 {
    let metrics = cluster.admin(at).get("/metrics").await.body;
    let value = metrics.lines().find_map(|line| line.strip_prefix("rollcall_last_backup_timestamp_seconds "));
    value.expect("the gauge").parse().expect("an integer")
}

async fn drain_and_undrain(cluster: &ProcessCluster) {
    let alice = cluster.person(2, "alice");
    let mut socket = alice.connect("watch=none&device=web").await;
    assert_eq!(cluster.admin(1).delete("/v1/cluster/nodes/n3/drain").await.must(202), json!({}), "not draining");
    for via in [0, 1] {
        assert_eq!(cluster.drain(via, 2).await.must(202), json!({}));
    }
    socket.ends_with("drain", 4000, true).await;
    cluster.until_status(0, "n3 is drained", |status| status.state("n3") == "drained").await;
    assert_eq!(readiness(cluster, 2).await, 503);
    assert_ends(start(cluster, &["status", "--expect-nodes", "3"]), 3, "2 of 3 expected nodes up: n3 is drained");
    assert_ends(start(cluster, &["status", "--expect-nodes", "2"]), 0, "n3");

    let waiting = start(cluster, &["status", "--wait", "60s", "--expect-nodes", "3"]);
    assert_ends(start(cluster, &["undrain", "n9"]), 1, "no such node");
    assert_ends(start(cluster, &["undrain", "n3"]), 0, "unless it is shutting down");
    assert_ends(waiting, 0, "healthy");
    cluster.until_status(2, "n3 leads partitions again", |status| status.led().contains_key("n3")).await;
    assert_eq!(readiness(cluster, 2).await, 200);
    alice.connect("watch=none&device=web").await;
    for kind in ["drain_started", "drain_finished", "drain_canceled"] {
        only_event(cluster, kind, Some("n3")).await;
    }
}

/// Returns the time of the backup.
async fn back_up_and_restore(cluster: &ProcessCluster) -> Value {
    assert_eq!(cluster.status(1).await.expect("a status").0["last_backup_at"], Value::Null);
    assert_eq!(backup_gauge(cluster, 1).await, 0);
    let began = now_ms();
    assert_ends(start(cluster, &["backup", "users.backup"]), 0, "backed up");
    let status = cluster.until_status(1, "n2 knows of the backup", |status| status.0["last_backup_at"].is_u64()).await;
    let at = status.0["last_backup_at"].as_u64().expect("a time");
    assert!((began..=now_ms()).contains(&at), "{at} is not the time of the backup");
    assert_eq!(backup_gauge(cluster, 1).await, at / 1_000);

    for _ in 0..2 {
        assert_ends(start(cluster, &["restore", "users.backup"]), 0, "skipped");
    }
    only_event(cluster, "restore", None).await;
    json!(at)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_follows_a_cluster_through_a_drain_a_restore_and_an_outage() {
    let mut cluster = ProcessCluster::of(3).await;
    for (kind, node) in [("cluster_created", "n1"), ("node_joined", "n2"), ("node_joined", "n3")] {
        only_event(&cluster, kind, Some(node)).await;
    }
    drain_and_undrain(&cluster).await;
    let backup_at = back_up_and_restore(&cluster).await;

    cluster.kill9(2);
    let death = only_event(&cluster, "node_down", Some("n3")).await;
    assert_eq!(death["message"], "Node n3 was declared dead");
    let status = cluster.until_status(1, "n3 is down", |status| status.node("n3")["down_since"] == death["at"]).await;
    assert_eq!(status.node("n2")["down_since"], Value::Null);

    // n1 is alone, and responds from its own copy.
    let before = events(&cluster, 0).await;
    cluster.kill9(1);
    let status = cluster.until_status(0, "n1 has no quorum", |status| status.state("n3") == "unknown").await;
    assert_eq!(status.node("n3")["down_since"], death["at"]);
    cluster.admin(0).post("/v1/cluster/backup/confirm", json!({})).await.problem(503, "unavailable");
    assert_ends(start(&cluster, &["events"]), 0, "Node n3 was declared dead");
    let newest = assert_ends(start(&cluster, &["events", "--json", "--limit", "1"]), 0, "events").output.out().concat();
    assert_eq!(serde_json::from_str::<Value>(&newest).expect("JSON")["events"].as_array().map(Vec::len), Some(1));

    cluster.restart_all();
    only_event(&cluster, "node_restarted", Some("n3")).await;
    for at in 0..3 {
        let status = cluster.until_status(at, "n3 is up", |status| status.state("n3") == "up").await;
        // A confirmation that failed with 503 may still be committed later.
        assert!(status.0["last_backup_at"].as_u64() >= backup_at.as_u64(), "{}", status.0);
        assert_eq!(status.node("n3")["down_since"], Value::Null);
        eventually("the events have survived", async || events(&cluster, at).await.starts_with(&before).then_some(()))
            .await;
    }
}
