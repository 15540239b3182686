//! What `GET /v1/cluster/top` counts. `top_drill.rs` uses it on a busy cluster.

use rollcall_tests::{ProcessCluster, eventually};
use serde_json::{Value, json};

/// Waits for an entry, since a node that responds late is left out.
async fn assert_listed(cluster: &ProcessCluster, list: &str, entry: Value) {
    eventually(&format!("{list} has {entry}"), async || {
        let top = cluster.admin(0).get("/v1/cluster/top").await.json();
        eprintln!("{}", top[list]);
        top[list].as_array()?.contains(&entry).then_some(())
    })
    .await;
}

async fn assert_caller(cluster: &ProcessCluster, subject: &str, scope: &str, [work, requests, rejected]: [u64; 3]) {
    let entry = json!({"subject": subject, "scope": scope, "work": work, "requests": requests, "rejected": rejected});
    assert_listed(cluster, "callers", entry).await;
}

#[tokio::test]
async fn calls_frames_and_deliveries_are_summed_over_the_nodes() {
    let cluster = ProcessCluster::plan(2).set("cluster.election_ms", 1_500).start().await;
    for job in [0, 1].map(|at| cluster.client(at, "nightly", "service")) {
        let _ = job.post("/v1/presence/query", json!({"users": ["a", "b", "c"]})).await.must(200);
        job.get("/v1/cluster/top").await.problem(403, "forbidden");
    }
    assert_caller(&cluster, "nightly", "service", [8, 4, 2]).await;

    let mut alice = cluster.client(1, "alice", "user").connect("watch=none").await;
    alice.watch(json!(["alice", "b", "c"])).await;
    assert_eq!(alice.ask(json!({"type": "unknown"})).await["type"], "error");
    assert_caller(&cluster, "alice", "user", [5, 3, 1]).await;

    let _ = cluster.service(0).put("/v1/users/alice/status", json!({"status": "dnd"})).await.must(200);
    alice.until_status("alice", "dnd").await;
    assert_listed(&cluster, "users", json!({"user": "alice", "deliveries": 1})).await;

    let mut gateway = cluster.service(1).gateway("").await;
    gateway.ask(json!({"type": "open", "streams": [{"stream": 1, "user": "bob"}]})).await;
    gateway.send(&json!({"type": "send", "frames": [{"stream": 1, "frame": {"type": "ping"}}]})).await;
    assert_caller(&cluster, "bob", "user", [2, 2, 0]).await;

    for n in 0..25 {
        cluster.client(n % 2, &format!("user-{n}"), "user").get("/v1/users/me/status").await;
    }
    eventually("the list is cut to the 20 largest", async || {
        let top = cluster.admin(1).get("/v1/cluster/top").await.must(200);
        let callers = top["callers"].as_array()?;
        assert!(callers.iter().rev().is_sorted_by_key(|caller| caller["work"].as_u64()), "{top}");
        (callers.len() == 20).then_some(())
    })
    .await;
}
