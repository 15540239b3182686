//! A session without a sign of life ends, even if its user is active in other ways, and the node frees what it used.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{DEADLINE, Server, Socket, eventually, eventually_within};
use serde_json::json;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_whose_socket_died_with_the_node_ends_although_its_user_keeps_writing() {
    const GRACE_MS: u64 = 4_000;
    let mut server = Server::launch().set("presence.grace_ms", GRACE_MS).start();
    let alice = server.client("alice", "user");
    let socket = alice.connect("device=web&watch=none").await;
    server.kill9();
    server.restart();
    drop(socket);
    let alice = server.client("alice", "user");
    alice.set_status(json!({"status": "dnd"})).await;
    // After a cluster start, grace periods pause for four periods.
    eventually_within(DEADLINE + Duration::from_millis(4 * GRACE_MS), "the session to end", async || {
        (alice.sees("alice").await["status"] == "offline").then_some(())
    })
    .await;
    assert_eq!(alice.reasons().await, ["connected", "status_set", "node_lost"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_connection_leaves_no_actor_behind() {
    let mut server = Server::launch()
        .set("limits.sessions", 1)
        .set("presence.session_ttl_ms", 3_000)
        .set("presence.heartbeat_ms", 1_000)
        .start();
    server.client("alice", "user").open("web", "active").await;
    // After a restart, this connection is what starts the user's actor.
    server.restart();
    let alice = server.client("alice", "user");
    let token = format!("Bearer {}", alice.token);
    let refused = Socket::open(&server.address, "watch=none", &[("authorization", &token)]).await;
    assert_eq!(refused.expect_err("a refusal").status, 422);
    let admin = server.admin();
    eventually("the actor to go with the session", async || {
        let status = admin.get("/v1/cluster/status").await.must(200);
        let node = &status["nodes"][0];
        (node["sessions"] == 0 && node["user_actors"] == 0).then_some(())
    })
    .await;
}
