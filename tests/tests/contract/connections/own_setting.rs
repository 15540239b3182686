//! The user's own status setting over a WebSocket, for a status picker that is the same on every device.

use super::usual as server;
use rollcall_tests::Socket;
use serde_json::{Value, json};

/// The next setting that the connection is sent.
async fn told(socket: &mut Socket) -> Value {
    let frame = socket.until(|f| f["type"] == "setting").await;
    assert_eq!(frame.as_object().map(serde_json::Map::len), Some(2), "{frame}");
    frame["setting"].clone()
}

#[tokio::test]
async fn the_own_manual_status_is_sent_after_the_welcome_and_on_every_change() {
    let [alice] = server().people(["alice"]);
    let first = alice.set_status(json!({"status": "away", "text": "lunch", "meta": {"a": 1}})).await;
    let mut web = alice.connect("setting=true&watch=none&device=web").await;
    let mut observer = alice.connect("setting=true&session=false").await;
    observer.contacts_snapshot().await;
    let path = format!("/v1/users/{}/status", alice.id);
    for socket in [&mut web, &mut observer] {
        assert_eq!(told(socket).await, first["setting"]);
    }
    let by_service = server().service().put(&path, json!({"status": "invisible"})).await.must(200);
    for socket in [&mut web, &mut observer] {
        assert_eq!(told(socket).await, by_service["setting"]);
    }
    web.must(json!({"type": "status", "status": "dnd", "expires_in_s": 3600})).await;
    let by_frame = alice.get("/v1/users/me/status").await.must(200);
    assert_eq!(told(&mut observer).await, by_frame["setting"]);
    let cleared = alice.delete("/v1/users/me/status").await.must(200);
    assert_eq!(told(&mut observer).await, cleared["setting"]);
    assert_eq!(
        cleared["setting"],
        json!({"status": "online", "text": null, "meta": {}, "expires_at": null, "show_offline": false})
    );
}

#[tokio::test]
async fn an_expiring_manual_status_is_sent_as_a_change() {
    let [alice] = server().people(["alice"]);
    alice.set_status(json!({"status": "away"})).await;
    let mut socket = alice.connect("setting=true&watch=none").await;
    assert_eq!(told(&mut socket).await["status"], "away");
    let set = alice.set_status(json!({"status": "dnd", "expires_in_s": 1})).await;
    // A connection that falls behind gets only the latest setting.
    let mut setting = told(&mut socket).await;
    if setting == set["setting"] {
        setting = told(&mut socket).await;
    }
    assert_eq!(
        setting,
        json!({"status": "online", "text": null, "meta": {}, "expires_at": null, "show_offline": false})
    );
}

#[tokio::test]
async fn the_manual_status_is_not_sent_unless_requested() {
    let [alice] = server().people(["alice"]);
    let mut silent = [alice.connect("watch=none").await, alice.connect("watch=none&setting=false").await];
    let mut told_of = alice.connect("watch=none&setting=true").await;
    alice.set_status(json!({"status": "dnd"})).await;
    told_of.until(|f| f["setting"]["status"] == "dnd").await;
    for socket in &mut silent {
        assert!(socket.fence().await.is_empty());
    }
    assert!(told_of.fence().await.is_empty(), "it was told once");
}

#[tokio::test]
async fn a_status_frame_clears_the_text_that_invisibility_has_kept() {
    let [alice] = server().people(["alice"]);
    let mut socket = alice.connect("watch=none").await;
    alice.set_status(json!({"status": "away", "text": "At the clinic", "show_offline": true})).await;
    socket.must(json!({"type": "status", "status": "invisible"})).await;
    assert_eq!(alice.sees("me").await["text"], "At the clinic");
    socket.must(json!({"type": "status", "status": "invisible", "clear_offline_text": true})).await;
    assert_eq!(alice.sees("me").await["text"], Value::Null);
}

#[tokio::test]
async fn a_write_that_has_missed_a_change_from_elsewhere_has_no_effect() {
    let [alice] = server().people(["alice"]);
    let mut laptop = alice.connect("setting=true&watch=none").await;
    told(&mut laptop).await;
    alice.set_status(json!({"status": "invisible"})).await;
    laptop.send(&json!({"type": "status", "id": 77, "status": "away", "settings_seen": 1})).await;
    let (mut response, mut is_told) = (Value::Null, false);
    while response.is_null() || !is_told {
        let frame = laptop.frame().await;
        is_told |= frame["type"] == "setting";
        if frame["id"] == 77 {
            response = frame;
        }
    }
    assert_eq!(response["code"], "unavailable", "{response}");
    assert_eq!(alice.get("/v1/users/me/status").await.must(200)["setting"]["status"], "invisible");
    laptop.must(json!({"type": "status", "status": "away", "settings_seen": 2})).await;
}

#[tokio::test]
async fn neither_own_writes_nor_turning_invisible_are_a_conflict() {
    let [alice] = server().people(["alice"]);
    let mut laptop = alice.connect("setting=true&watch=none").await;
    told(&mut laptop).await;
    let statuses = ["away", "dnd", "away", "away", "invisible", "online", "dnd"];
    for (id, status) in (100..).zip(statuses) {
        laptop.send(&json!({"type": "status", "id": id, "status": status, "settings_seen": 1})).await;
    }
    for id in (100..).take(statuses.len()) {
        let response = laptop.until(|frame| frame["id"] == id).await;
        assert_eq!(response["type"], "ok", "{response}");
    }
    alice.set_status(json!({"status": "away", "text": "elsewhere"})).await;
    laptop.must(json!({"type": "status", "status": "invisible", "text": "hidden", "settings_seen": 1})).await;
}
