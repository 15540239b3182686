//! A cluster with a node on an older protocol version. Requests that this node could not read are rejected.

use crate::stage::{Socket, Stage, problem};
use reqwest::Method;
use rollcall_presence::{
    PROTOCOL_VERSION, PROTOCOL_WITH_SESSION_STATUS, PROTOCOL_WITH_SETTING_FRAME, PROTOCOL_WITH_WIDE_IDS,
};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;

/// Sends requests with `user` in every place where a client may name a user. Returns the status codes.
async fn named_everywhere(stage: &Stage, user: &str) -> Vec<u16> {
    let path = user.replace('|', "%7C");
    let service = "svc@service,admin";
    let calls = [
        stage.by(user, Method::GET, "/v1/users/me/presence"),
        stage.by(service, Method::GET, &format!("/v1/users/{user}/presence")),
        stage.by(service, Method::GET, &format!("/v1/users/{path}/status")),
        stage.by(service, Method::GET, &format!("/v1/cluster/locate/{path}")),
        stage.by("bob", Method::PUT, &format!("/v1/users/me/contacts/{path}")),
        stage.by("bob", Method::DELETE, &format!("/v1/users/me/blocks/{path}")),
        stage.by("bob", Method::POST, "/v1/users/me/contacts").json(&json!({ "add": [user] })),
        stage.by("bob", Method::POST, "/v1/users/me/blocks").json(&json!({ "remove": [user] })),
        stage.by("bob", Method::POST, "/v1/presence/query").json(&json!({ "users": [user] })),
        stage.by("bob", Method::GET, "/v1/events").query(&[("users", user)]),
    ];
    let mut codes = Vec::new();
    for call in calls {
        codes.push(call.send().await.unwrap().status().as_u16());
    }
    codes
}

#[tokio::test]
async fn ids_that_some_node_cannot_read_are_refused_wherever_they_come_in() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("bob", "?watch=none").await;
    for user in ["auth0|5f7c8ec7c33c6c004bbafe82", "google-oauth2|1035", "YW5hIGI=", "a=b|c=="] {
        *stage.fake.rules.lock() = PROTOCOL_VERSION;
        let codes = named_everywhere(&stage, user).await;
        assert!(codes.iter().all(|code| (200..300).contains(code)), "every node can read {user}: {codes:?}");
        *stage.fake.rules.lock() = PROTOCOL_WITH_WIDE_IDS - 1;
        let before = stage.fake.calls.load(Ordering::Relaxed);
        let codes = named_everywhere(&stage, user).await;
        assert!(codes.iter().all(|code| *code == 400), "{user}: {codes:?}");
        assert_eq!(Socket::rejected(stage.handshake(user, "")).await, 400);
        for kind in ["watch", "unwatch"] {
            let rejected = socket.round_trip(json!({ "type": kind, "id": 1, "users": [user] })).await;
            assert_eq!(rejected["code"], "invalid_request");
        }
        socket.round_trip(json!({ "type": "ping" })).await; // ten invalid frames in a row would close the connection
        assert_eq!(stage.fake.calls.load(Ordering::Relaxed), before, "none of it reached the service");
        let why = stage.by(user, Method::GET, "/v1/users/me/presence").send().await.unwrap();
        assert!(problem(why, 400, "invalid_request").await.starts_with("sub: "));
    }
    assert_eq!(stage.get("alice", "/v1/users/me/presence").await["user"], "alice");
}

#[tokio::test]
async fn a_session_carries_a_status_once_every_node_can_read_it() {
    let stage = Stage::new().await;
    let call = json!({ "device": "call", "activity": "idle", "status": "dnd", "text": "in a call" });
    *stage.fake.rules.lock() = PROTOCOL_WITH_SESSION_STATUS - 1;
    let rejected = stage.post("alice", "/v1/users/me/sessions", call.clone()).await;
    assert!(problem(rejected, 400, "invalid_request").await.starts_with("status:"));
    let opened: Value = stage.post("alice", "/v1/users/me/sessions", json!({})).await.json().await.unwrap();
    let path = format!("/v1/users/me/sessions/{}", opened["session"].as_str().unwrap());
    problem(stage.put("alice", &path, json!({ "status": "dnd" })).await, 400, "invalid_request").await;
    assert_eq!(stage.put("alice", &path, json!({ "status": "online" })).await.status(), 204, "it carries nothing");
    let mut socket = stage.observe("alice", "?watch=none").await;
    let frame = json!({ "type": "activity", "id": 1, "status": "dnd" });
    assert_eq!(socket.round_trip(frame.clone()).await["code"], "invalid_request");
    *stage.fake.rules.lock() = PROTOCOL_WITH_SESSION_STATUS;
    assert_eq!(stage.post("alice", "/v1/users/me/sessions", call).await.status(), 201);
    assert_eq!(stage.get("alice", "/v1/users/me/presence").await["text"], "in a call");
    assert_eq!(socket.round_trip(frame).await, json!({ "type": "ok", "id": 1 }));
}

#[tokio::test]
async fn the_setting_is_refused_while_some_node_cannot_tell_it() {
    let stage = Stage::new().await;
    assert_eq!(Socket::rejected(stage.handshake("alice", "?setting=yes")).await, 400);
    *stage.fake.rules.lock() = PROTOCOL_WITH_SETTING_FRAME - 1;
    assert_eq!(Socket::rejected(stage.handshake("alice", "?setting=true")).await, 400);
    stage.observe("alice", "?setting=false").await;
}
