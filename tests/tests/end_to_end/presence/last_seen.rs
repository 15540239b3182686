//! The time at which users were last seen, after all nodes that had it in memory were killed.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Server, eventually, eventually_within, now_ms};
use serde_json::{Value, json};
use std::{fs, time::Duration};

/// Within this time, the node has saved until when its users were online.
const NOTED_MAX: Duration = Duration::from_secs(90);

#[tokio::test]
async fn a_kill_loses_less_than_a_minute_of_last_seen_for_online_users() {
    let settings = [("presence.session_ttl_ms", 6_000), ("presence.heartbeat_ms", 2_000), ("presence.grace_ms", 500)];
    let launch = settings.into_iter().fold(Server::launch(), |launch, (name, value)| launch.set(name, value));
    let mut server = launch.start();
    let [hal, ana] = server.people(["hal", "ana"]);
    let session = format!("/v1/users/me/sessions/{}", hal.open("web", "active").await);
    let mut socket = ana.connect("watch=none").await;
    let connected = now_ms();
    // Both users stay alive without any change that would be written to disk.
    eventually_within(NOTED_MAX, "a note of a time after both had connected", async || {
        let _ = hal.put_bare(&session).await.must(204);
        assert_eq!(socket.ask(json!({"type": "ping"})).await["type"], "pong");
        let noted = fs::read(server.data.join("alive-until")).ok()?;
        let noted: Value = serde_json::from_slice(&noted).ok()?;
        let partitions = noted.as_object().expect("partitions");
        let later = partitions.values().filter_map(Value::as_u64).filter(|until| *until > connected + 1_000);
        (later.count() >= 1).then_some(())
    })
    .await;
    let killed = now_ms();
    server.restart();
    for user in [&hal, &ana] {
        let user = server.client(&user.id, "user");
        let seen = eventually("the session of before ends", async || user.sees("me").await["last_seen"].as_u64()).await;
        assert!(
            seen > connected + 1_000,
            "seen {} ms after connecting, killed {} ms after",
            seen - connected,
            killed - connected
        );
        assert!(seen <= killed, "nobody was seen while the node was down");
    }
}
