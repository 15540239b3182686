//! Gateways: the lifetime of streams, resumes, and the isolation of one stream from the others.

use super::{brief, usual};
use rollcall_tests::{Client, Socket, Stage, befriend, eventually};
use serde_json::{Value, json};

/// Opens a stream for each user, numbered from 0, and returns the response.
async fn open(gateway: &mut Socket, users: &[&Client]) -> Value {
    let streams: Vec<Value> =
        (0..).zip(users).map(|(n, user)| json!({"stream": n, "user": user.id, "rooms": ["*"]})).collect();
    gateway.ask(json!({"type": "open", "streams": streams})).await
}

async fn gateway_of(stage: &Stage, users: &[&Client]) -> Socket {
    let mut gateway = stage.service().gateway("").await;
    assert_eq!(open(&mut gateway, users).await["new"].as_array().map(Vec::len), Some(users.len()));
    gateway
}

/// The first entry of a `deliver` frame whose inner frame fulfills `wanted`.
async fn delivered(gateway: &mut Socket, wanted: impl Fn(&Value) -> bool) -> Value {
    let find = |frame: &Value| frame["frames"].as_array()?.iter().find(|entry| wanted(&entry["frame"])).cloned();
    find(&gateway.until(|frame| find(frame).is_some()).await).expect("an entry")
}

async fn ask(gateway: &mut Socket, stream: u64, mut frame: Value) -> Value {
    frame["id"] = json!(77);
    gateway.send(&json!({"type": "send", "frames": [{"stream": stream, "frame": frame}]})).await;
    let entry = delivered(gateway, |frame| frame["id"] == 77).await;
    assert_eq!(entry["to"], json!([stream]));
    entry["frame"].clone()
}

async fn status(user: &Client) -> Value {
    user.sees(&user.id).await["status"].clone()
}

async fn until_offline(user: &Client) {
    eventually("the user is offline", async || (status(user).await == "offline").then_some(())).await;
}

/// Waits for longer than a grace period, as measured by the server.
async fn outlast_grace() {
    let [witness] = brief().people(["witness"]);
    witness.open("web", "active").await;
    until_offline(&witness).await;
}

#[tokio::test]
async fn a_gateway_needs_the_service_scope_and_appears_in_the_status() {
    let [alice] = usual().people(["alice"]);
    assert!(Socket::try_gateway(&alice.address, &alice.token, "").await.unwrap_err().contains("403"));
    let mut gateway = usual().service().gateway("name=chat-7").await;
    open(&mut gateway, &[&alice]).await;
    assert_eq!(alice.get("/v1/users/me/sessions").await.must(200)["sessions"][0]["kind"], "gateway");
    eventually("the status lists the gateway", async || {
        let status = usual().admin().get("/v1/cluster/status").await.must(200);
        let mut all = status["nodes"].as_array()?.iter().filter_map(|node| node["gateways"].as_array()).flatten();
        all.any(|one| one["name"] == "chat-7" && one["streams"] == 1).then_some(())
    })
    .await;
    let lesser = usual().client("the-service", "user");
    assert_eq!(gateway.ask(json!({"type": "token", "token": lesser.token})).await["type"], "error");
    gateway.must(json!({"type": "token", "token": usual().service().token})).await;
    gateway.close(Some(1000)).await;
    until_offline(&alice).await;
}

#[tokio::test]
async fn a_change_goes_only_to_the_streams_that_may_see_it() {
    let [alice, friend, blocked, stranger] = usual().people(["alice", "friend", "blocked", "stranger"]);
    befriend(&alice, &friend).await;
    befriend(&alice, &blocked).await;
    let _ = alice.put_bare(&format!("/v1/users/me/blocks/{}", blocked.id)).await.must(204);
    let mut gateway = gateway_of(usual(), &[&alice, &friend, &blocked, &stranger]).await;
    for (stream, shown) in [(1, "online"), (2, "offline"), (3, "offline")] {
        assert_eq!(
            ask(&mut gateway, stream, json!({"type": "watch", "users": [alice.id]})).await["presences"][0]["status"],
            shown
        );
    }
    for text in ["first", "second"] {
        alice.set_status(json!({"status": "dnd", "text": text})).await;
        let entry = delivered(&mut gateway, |frame| frame["presences"][0]["status"] == "dnd").await;
        assert_eq!((&entry["to"], &entry["frame"]["presences"][0]["text"]), (&json!([1]), &json!(text)));
    }
}

#[tokio::test]
async fn a_bad_frame_harms_only_its_stream() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    let mut gateway = gateway_of(usual(), &[&alice, &bob]).await;
    let oversized = json!({"type": "ping", "padding": "x".repeat(200_000)});
    assert_eq!(ask(&mut gateway, 0, oversized).await["code"], "payload_too_large");
    for frame in
        [json!({"type": "nonsense"}), json!({"type": "token", "token": alice.token}), json!({})].iter().cycle().take(30)
    {
        assert_eq!(ask(&mut gateway, 0, frame.clone()).await["type"], "error");
    }
    let streams =
        json!([{"stream": 0, "user": bob.id}, {"stream": 5, "user": "no spaces"}, {"stream": 6, "user": bob.id}]);
    let opened = gateway.ask(json!({"type": "open", "streams": streams})).await;
    let code =
        |stream: u64| opened["failed"].as_array()?.iter().find(|failed| failed["stream"] == stream)?["code"].as_str();
    assert_eq!((code(0), code(5), &opened["new"]), (Some("conflict"), Some("invalid_request"), &json!([6])));
    gateway.send(&json!({"type": "send", "frames": [{"stream": 9, "frame": 3}]})).await;
    assert_eq!(
        gateway.until(|frame| frame["type"] == "closed").await,
        json!({"type": "closed", "streams": [9], "reason": "unknown"})
    );
    assert_eq!(ask(&mut gateway, 1, json!({"type": "ping"})).await["type"], "pong");
}

#[tokio::test]
async fn streams_live_without_heartbeats_until_they_are_closed_revoked_or_lost() {
    let [closed, released, moved, deleted, lost] = brief().people(["closed", "released", "moved", "deleted", "lost"]);
    let mut gateway = gateway_of(brief(), &[&closed, &released, &moved, &deleted, &lost]).await;
    gateway.must(json!({"type": "close", "streams": [0]})).await;
    assert_eq!(status(&closed).await, "offline");
    let _ = brief().service().delete(&format!("/v1/users/{}", deleted.id)).await.must(204);
    assert_eq!(
        gateway.until(|frame| frame["type"] == "closed").await,
        json!({"type": "closed", "streams": [3], "reason": "revoked"})
    );
    gateway.send(&json!({"type": "close", "streams": [1, 2], "grace": true})).await;
    gateway.ask(json!({"type": "open", "streams": [{"stream": 2, "user": moved.id}]})).await;
    tokio::select! {
        () = async { until_offline(&released).await; outlast_grace().await } => {}
        ended = gateway.ended() => panic!("{ended:?}"),
    }
    assert_eq!([status(&moved).await, status(&lost).await], ["online", "online"]);
    drop(gateway);
    until_offline(&lost).await;
    assert_eq!(lost.history().await.len(), 2);
}

#[tokio::test]
async fn a_resume_keeps_reopened_streams_and_the_replaced_connection_changes_nothing() {
    let [kept, forgotten] = usual().people(["kept", "forgotten"]);
    let mut old = gateway_of(usual(), &[&kept, &forgotten]).await;
    assert_eq!(
        ask(&mut old, 0, json!({"type": "activity", "state": "idle", "meta": {"game": "chess"}})).await["type"],
        "ok"
    );
    assert_eq!(ask(&mut old, 0, json!({"type": "join", "room": kept.id})).await["total"], 1);
    let (before, resume) = (kept.sees(&kept.id).await, format!("resume={}", old.resume()));
    assert_eq!(usual().client("another", "service").gateway(&resume).await.welcome["resumed"], false);
    let mut new = usual().service().gateway(&resume).await;
    assert_eq!((&new.welcome["resumed"], &new.welcome["gateway"]), (&json!(true), &old.welcome["gateway"]));
    let _ = old.try_send(&json!({"type": "close", "streams": [0, 1]})).await;
    assert_eq!(old.until(|frame| frame["type"] == "goodbye").await["reason"], "replaced");
    old.close(Some(1000)).await;
    assert_eq!(open(&mut new, &[&kept]).await["new"], json!([]));
    assert_eq!(status(&forgotten).await, "online");
    let members = async || usual().service().get(&format!("/v1/rooms/{}", kept.id)).await.must(200)["total"].clone();
    assert_eq!(members().await, 1);
    new.must(json!({"type": "synced"})).await;
    assert_eq!((kept.sees(&kept.id).await, status(&forgotten).await), (before, json!("offline")));
    eventually("the member that did not join again has left", async || (members().await == 0).then_some(())).await;
}

#[tokio::test]
async fn a_resume_after_the_grace_period_gets_new_sessions() {
    let [alice] = brief().people(["alice"]);
    let resume = gateway_of(brief(), &[&alice]).await.resume();
    until_offline(&alice).await;
    let mut gateway = brief().service().gateway(&format!("resume={resume}")).await;
    assert_eq!(gateway.welcome["resumed"], false);
    assert_eq!(open(&mut gateway, &[&alice]).await["new"], json!([0]));
}

#[tokio::test]
async fn the_frames_before_a_close_take_effect() {
    let [alice] = usual().people(["alice"]);
    let mut gateway = gateway_of(usual(), &[&alice]).await;
    let frames =
        ["away", "invisible"].map(|status| json!({"stream": 0, "frame": {"type": "status", "status": status}}));
    gateway.send(&json!({"type": "send", "frames": frames})).await;
    gateway.close(Some(1000)).await;
    assert!(alice.get("/v1/users/me/status").await.body.contains("invisible"));
}
