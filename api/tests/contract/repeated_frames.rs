//! Frames that a client sends faster than the service completes them.

use crate::stage::{Socket, Stage, until};
use rollcall_api::service::{GoodbyeReason, ServiceError};
use serde_json::{Value, json};
use std::{ops::RangeInclusive, sync::atomic::Ordering};

async fn send_states(socket: &mut Socket, ids: RangeInclusive<u64>) {
    for id in ids {
        socket.say(json!({ "type": "state", "id": id, "room": "slow", "state": { "x": id } })).await;
    }
}

async fn expect_oks(socket: &mut Socket, ids: RangeInclusive<u64>) {
    for id in ids {
        assert_eq!(socket.next().await, json!({ "type": "ok", "id": id }));
    }
}

async fn expect_pong(socket: &mut Socket) {
    assert_eq!(socket.round_trip(json!({ "type": "ping", "id": 0 })).await, json!({ "type": "pong", "id": 0 }));
}

#[tokio::test]
async fn the_newest_state_replaces_a_waiting_one_and_other_frames_do_not_wait() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let held = stage.fake.hold_writes();
    // Five seconds at 120 states a second fit both the default rate limit and the limit of pending responses.
    send_states(&mut socket, 1..=600).await;
    expect_pong(&mut socket).await;
    let other = socket.round_trip(json!({ "type": "state", "id": 0, "room": "other", "state": {} })).await;
    assert_eq!(other, json!({ "type": "ok", "id": 0 }));
    socket.say(json!({ "type": "leave", "id": 601, "room": "slow" })).await;
    until("the leave is read", || stage.fake.heard() == 603).await;
    drop(held);
    expect_oks(&mut socket, 1..=601).await;
    expect_pong(&mut socket).await;
    assert_eq!(*stage.fake.room_log.lock(), ["other {}", r#"slow {"x":1}"#, r#"slow {"x":600}"#, "slow leave"]);
}

#[tokio::test]
async fn a_failed_state_fails_each_frame_that_it_replaced() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let held = stage.fake.hold_writes();
    send_states(&mut socket, 1..=3).await;
    expect_pong(&mut socket).await;
    *stage.fake.rejection.lock() = Some(ServiceError::Unavailable { why: "no home", after_ms: 1 });
    drop(held);
    for id in 1..=3 {
        let error = socket.next().await;
        assert_eq!((&error["id"], &error["code"]), (&Value::from(id), &json!("unavailable")));
    }
    expect_pong(&mut socket).await;
}

#[tokio::test]
async fn a_client_with_too_many_pending_states_is_not_read() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let held = stage.fake.hold_writes();
    send_states(&mut socket, 1..=1_100).await;
    socket.say(json!({ "type": "ping", "id": 0 })).await;
    until("the limit is reached", || stage.fake.heard() >= 1_023).await;
    stage.fake.unwatch(&["bob"]);
    assert_eq!(socket.next().await["type"], "unwatched");
    assert_eq!(stage.fake.heard(), 1_023);
    drop(held);
    let mut ids = Vec::new();
    for _ in 0..=1_100 {
        ids.push(socket.next().await["id"].as_u64().unwrap());
    }
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(0..=1_100));
}

#[tokio::test]
async fn waiting_states_are_applied_and_acknowledged_before_a_goodbye() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let held = stage.fake.hold_writes();
    send_states(&mut socket, 1..=3).await;
    expect_pong(&mut socket).await;
    stage.fake.goodbye(GoodbyeReason::Drain, 0);
    until("the goodbye is taken", || stage.fake.deliveries() == 1).await;
    drop(held);
    expect_oks(&mut socket, 1..=3).await;
    assert_eq!(socket.next().await["type"], "goodbye");
}

#[tokio::test]
async fn identical_activity_frames_that_queued_up_share_a_commit() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    let calls = || stage.fake.calls.load(Ordering::Relaxed);
    let activity = |id: u64, state: &str| json!({ "type": "activity", "id": id, "state": state });
    let (before, held) = (calls(), stage.fake.hold_writes());
    for id in 1..=100 {
        socket.say(activity(id, "idle")).await;
    }
    drop(held);
    expect_oks(&mut socket, 1..=100).await;
    assert!(calls() - before < 50, "{} commits", calls() - before);
    let before = calls();
    for state in ["idle", "idle", "active"] {
        assert_eq!(socket.round_trip(activity(1, state)).await["type"], "ok");
    }
    assert_eq!(calls() - before, 3, "a client that waits for each response gets a commit for each");
}
