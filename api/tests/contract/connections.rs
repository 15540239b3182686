//! Connections that the service closes, delays or floods, and the detection of live and dead clients.

use crate::stage::{DEADLINE, Stage, until};
use futures::SinkExt;
use reqwest::Method;
use rollcall_api::service::{Disconnect, GoodbyeReason};
use rollcall_config::Presence;
use rollcall_presence::Cause;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

#[tokio::test]
async fn each_goodbye_has_its_reason_and_close_code() {
    for (reason, name, code, reconnect) in [
        (GoodbyeReason::Drain, "drain", 4_000, true),
        (GoodbyeReason::TokenExpired, "token_expired", 4_001, true),
        (GoodbyeReason::Replaced, "replaced", 4_002, false),
        (GoodbyeReason::Revoked, "revoked", 4_003, false),
        (GoodbyeReason::Slow, "slow", 4_004, true),
        (GoodbyeReason::Shutdown, "shutdown", 4_005, true),
        (GoodbyeReason::Isolated, "isolated", 4_006, true),
    ] {
        let stage = Stage::new().await;
        let mut socket = stage.observe("alice", "?watch=none").await;
        stage.fake.goodbye(reason, 1_200);
        let goodbye = socket.next().await;
        assert_eq!(goodbye, json!({ "type": "goodbye", "reason": name, "reconnect": reconnect, "after_ms": 1_200 }));
        assert_eq!(socket.closed().await, code);
        let endings = timeout(DEADLINE, stage.fake.endings()).await.expect("the connection has ended");
        assert_eq!(endings[0] == Disconnect::Closed, reason == GoodbyeReason::Revoked, "{name}");
    }
}

#[tokio::test]
async fn an_event_stream_ends_with_a_reason_and_a_retry_delay() {
    for (reason, name) in
        [(GoodbyeReason::Drain, "drain"), (GoodbyeReason::Shutdown, "shutdown"), (GoodbyeReason::Isolated, "isolated")]
    {
        let stage = Stage::new().await;
        let stream = stage.by("alice", Method::GET, "/v1/events").send().await.unwrap();
        stage.fake.goodbye(reason, 1_200);
        let sent_text = timeout(DEADLINE, stream.text()).await.expect("the stream ends").unwrap();
        let lines: Vec<&str> = sent_text.trim_end().rsplit("\n\n").next().unwrap().lines().collect();
        assert_eq!((lines[0], lines[3]), ("event: goodbye", "retry: 1200"), "{sent_text}");
        let data: Value = serde_json::from_str(lines[2].strip_prefix("data: ").unwrap()).unwrap();
        let said = (&data["reason"], &data["reconnect"], &data["after_ms"]);
        assert_eq!(said, (&json!(name), &json!(true), &json!(1_200)), "{sent_text}");
    }
}

#[tokio::test]
async fn a_head_request_for_the_event_stream_opens_no_connection() {
    let stage = Stage::new().await;
    let head = stage.by("alice", Method::HEAD, "/v1/events").send().await.unwrap();
    assert_eq!(head.status(), 200);
    assert_eq!(stage.fake.calls.load(Ordering::Relaxed), 0, "the service received a connection request");
    assert_eq!(stage.connections.open(), 0);
}

#[tokio::test]
async fn shutdown_waits_for_goodbyes_and_leaves_no_connection_open() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let fake = stage.fake.clone();
    let connections = stage.connections.clone();
    let stopping = tokio::spawn(stage.stop());
    fake.goodbye(GoodbyeReason::Shutdown, 0);
    assert_eq!(socket.closed().await, 4_005);
    drop(socket);
    stopping.await.unwrap();
    assert_eq!(connections.open(), 0);
}

#[tokio::test]
async fn any_frame_keeps_the_connection_alive() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    socket.0.send(Message::Ping(Vec::new().into())).await.unwrap();
    until("the ping was heard", || stage.fake.heard() == 1).await;
    socket.round_trip(json!({ "type": "ping" })).await;
    assert_eq!(stage.fake.heard(), 2);
}

#[tokio::test]
async fn a_client_that_responds_to_pings_stays_connected() {
    let stage = Stage::with(Presence { ping_interval_ms: 50, ..Presence::default() }).await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    tokio::select! {
        frame = socket.next() => panic!("nothing but pings comes: {frame}"),
        () = until("pongs are signs of life", || stage.fake.heard() >= 5) => {}
    }
}

#[tokio::test]
async fn a_client_that_does_not_respond_to_pings_is_disconnected() {
    let stage = Stage::new().await;
    let connecting = tokio::time::Instant::now();
    let _socket = stage.observe("alice", "?watch=none").await;
    // With paused time, the clock jumps to the next timer whenever all tasks are idle. The client reads no pings, so it sends no pongs.
    tokio::time::pause();
    let started = tokio::time::Instant::now();
    timeout(Duration::from_secs(120), stage.fake.endings()).await.expect("it ends");
    // The silence began between these two moments.
    let (at_most_s, at_least_s) = (connecting.elapsed().as_secs(), started.elapsed().as_secs());
    assert!(at_most_s >= 44 && at_least_s <= 46, "twice the interval of 20 s and 5 s: {at_least_s} to {at_most_s}");
}

#[tokio::test]
async fn changes_are_delivered_while_a_write_is_in_flight() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    socket.round_trip(json!({ "type": "watch", "id": 1, "users": ["bob"] })).await;
    let held = stage.fake.hold_writes();
    socket.say(json!({ "type": "status", "id": 2, "status": "dnd" })).await;
    stage.fake.open_quietly("bob");
    assert_eq!(socket.next().await["type"], "presence");
    drop(held);
    assert_eq!(socket.next().await, json!({ "type": "ok", "id": 2 }));
}

#[tokio::test]
async fn a_quiet_connection_is_notified_at_once_and_a_busy_one_gets_coalesced_frames() {
    let stage = Stage::with(Presence { flush_ms: 300, ..Presence::default() }).await;
    stage.fake.open_quietly("bob");
    let mut socket = stage.observe("alice", "?watch=none").await;
    socket.round_trip(json!({ "type": "watch", "id": 1, "users": ["bob"] })).await;
    stage.fake.describe_quietly("bob", 0);
    let first = socket.next().await;
    for n in 1..=40 {
        stage.fake.describe_quietly("bob", n);
    }
    let second = socket.next().await;
    assert_eq!(second["presences"][0]["meta"]["k"].as_str().unwrap().len(), 40, "the latest state");
    let version = |frame: &Value| frame["presences"][0]["version"].as_u64().unwrap();
    assert!(version(&second) >= version(&first) + 40);
    assert_eq!(stage.fake.deliveries(), 2);
}

#[tokio::test]
async fn simultaneous_events_are_all_sent_in_order() {
    let stage = Stage::with(Presence { flush_ms: 0, ..Presence::default() }).await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    socket.round_trip(json!({ "type": "ping" })).await;
    stage.fake.unwatch(&["bob", "carol", "dave"]);
    for user in ["bob", "carol", "dave"] {
        assert_eq!(socket.next().await, json!({ "type": "unwatched", "users": [user] }));
    }
}

#[tokio::test]
async fn changes_arrive_complete_and_in_order_despite_partial_socket_writes() {
    let stage = Stage::with(Presence { flush_ms: 0, ..Presence::default() }).await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let users: Vec<String> = (0..40).map(|n| format!("u{n}")).collect();
    users.iter().for_each(|user| stage.fake.open_quietly(user));
    socket.round_trip(json!({ "type": "watch", "id": 1, "users": users })).await;
    // The client does not read yet, and the changes are more than the buffers of both sides hold. So one frame stays in the middle.
    for round in 0..20 {
        users.iter().for_each(|user| stage.fake.describe_quietly(user, 1_900 + round % 2));
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let delivered = stage.fake.deliveries();
    users.iter().for_each(|user| stage.fake.describe_quietly(user, 10));
    let mut versions = BTreeMap::new();
    let mut latest = 0;
    while latest < users.len() {
        for presence in socket.next().await["presences"].as_array().unwrap() {
            let version = presence["version"].as_u64().unwrap();
            let before = versions.insert(presence["user"].to_string(), version);
            assert!(before < Some(version), "versions rise");
            latest += usize::from(presence["meta"]["k"].as_str().unwrap().len() == 10);
        }
    }
    assert!(delivered < 20, "the socket took everything, which proves nothing");
}

#[tokio::test]
async fn a_client_that_reads_nothing_for_30_s_is_closed_as_slow() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    // The client does not read, and the snapshots are more than the buffers of both sides hold. So the server's writes block.
    let users: Vec<String> = (0..400).map(|n| format!("u{n}")).collect();
    for user in &users {
        stage.fake.open_quietly(user);
        stage.fake.describe_quietly(user, 2_000);
    }
    let started = tokio::time::Instant::now();
    for _ in 0..16 {
        socket.say(json!({ "type": "watch", "users": users })).await;
    }
    // With paused time, the clock jumps to the next timer whenever all tasks are idle.
    tokio::time::pause();
    let endings = timeout(Duration::from_secs(120), stage.fake.endings()).await.expect("it ends");
    assert!(started.elapsed() >= Duration::from_secs(30));
    assert!(matches!(endings[..], [Disconnect::Lost { cause: Some(Cause::Slow), .. }]), "{endings:?}");
    tokio::time::resume();
    let mut last = socket.next().await;
    while last["type"] != "goodbye" {
        last = socket.next().await;
    }
    assert_eq!((&last["reason"], &last["reconnect"]), (&json!("slow"), &json!(true)));
    assert_eq!(socket.closed().await, 4_004);
}

#[tokio::test]
async fn a_backup_waits_for_a_reader_that_pauses() {
    let stage = Stage::new().await;
    let response = stage.by("ops@admin", Method::GET, "/v1/cluster/backup").send().await.unwrap();
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(600)).await;
    tokio::time::resume();
    assert_eq!(timeout(DEADLINE, response.bytes()).await.unwrap().unwrap().len(), 16 << 20);
}

#[tokio::test]
async fn a_snapshot_names_its_unconfirmed_users_on_both_transports() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let snapshot = socket.round_trip(json!({ "type": "watch", "users": ["bob", "unreachable"] })).await;
    assert_eq!(snapshot["unconfirmed"], json!(["unreachable"]));
    let stream = stage.by("alice", Method::GET, "/v1/events?users=bob,unreachable").send().await.unwrap();
    stage.fake.goodbye(GoodbyeReason::Drain, 0);
    let text = timeout(DEADLINE, stream.text()).await.expect("the stream ends").unwrap();
    let event: Value =
        serde_json::from_str(text.lines().find_map(|line| line.strip_prefix("data: ")).unwrap()).unwrap();
    assert_eq!(event["unconfirmed"], json!(["unreachable"]));
}
