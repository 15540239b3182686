//! The text and metadata of a manual status with `show_offline`, which stay while the user is offline or invisible.

use super::usual;
use rollcall_tests::{befriend, eventually};
use serde_json::{Value, json};

const STATUS: &str = "/v1/users/me/status";

fn on_leave() -> Value {
    json!({"status": "away", "text": "On leave", "meta": {"back": "Monday"}, "show_offline": true})
}

fn shown(presence: &Value) -> Value {
    json!([presence["status"], presence["text"], presence["meta"], presence["devices"]])
}

fn offline_on_leave() -> Value {
    json!(["offline", "On leave", {"back": "Monday"}, []])
}

fn offline() -> Value {
    json!(["offline", null, {}, []])
}

#[tokio::test]
async fn the_text_outlasts_the_session_for_those_who_may_see_the_user() {
    let [alice, bob, stranger] = usual().people(["alice", "bob", "stranger"]);
    befriend(&alice, &bob).await;
    let (mut socket, mut frame) = (alice.connect("").await, on_leave());
    frame["type"] = json!("status");
    socket.must(frame).await;
    assert_eq!(alice.get(STATUS).await.must(200)["setting"]["show_offline"], true);
    let mut watcher = bob.connect("").await;
    socket.close(Some(1000)).await;
    let left = watcher.until_status(&alice.id, "offline").await;
    assert_eq!(shown(&left), offline_on_leave());
    assert_eq!(shown(&stranger.sees(&alice.id).await), offline());

    let replaced = alice.set_status(json!({"status": "away", "text": "On leave"})).await;
    assert_eq!(replaced["setting"]["show_offline"], false);
    let edited = watcher.until_held(&alice.id, |held| shown(held) == offline()).await;
    assert_eq!((&edited["since"], &edited["last_seen"]), (&left["since"], &left["last_seen"]));
}

#[tokio::test]
async fn a_service_sets_the_text_of_a_user_who_has_never_connected() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    let (mut watcher, service) = (bob.connect("").await, usual().service());
    let path = format!("/v1/users/{}/status", alice.id);
    let invalid = service.put(&path, json!({"status": "away", "show_offline": "yes"})).await;
    assert!(invalid.problem(400, "invalid_request").contains("show_offline"));
    let _ = service.put(&path, on_leave()).await.must(200);
    let held = watcher.until_held(&alice.id, |held| shown(held) == offline_on_leave()).await;
    assert!(held["version"] != 0 && held["since"].is_null() && held["last_seen"].is_null(), "{held}");
    watcher.watch(json!([alice.id])).await;
    let _ = service.delete(&format!("/v1/users/{}", alice.id)).await.must(204);
    watcher.until_held(&alice.id, |held| shown(held) == offline()).await;
}

#[tokio::test]
async fn the_text_of_a_session_status_is_never_shown_offline() {
    let [alice] = usual().people(["alice"]);
    alice.set_status(json!({"status": "online", "show_offline": true})).await;
    let call = alice.post("/v1/users/me/sessions", json!({"status": "dnd", "text": "in a call"})).await.must(201);
    assert_eq!(alice.sees("me").await["text"], "in a call");
    alice.close(call["session"].as_str().unwrap()).await;
    assert_eq!(shown(&alice.sees("me").await), offline());
}

#[tokio::test]
async fn turning_invisible_shows_the_same_text_as_going_offline_whatever_the_new_status() {
    let edit = json!({"status": "invisible", "text": "edited", "show_offline": true});
    for (before, invisible, expected) in [
        (on_leave(), json!({"status": "invisible"}), offline_on_leave()),
        (on_leave(), edit.clone(), offline_on_leave()),
        (json!({"status": "away", "text": "lunch"}), edit.clone(), offline()),
    ] {
        let [alice] = usual().people(["alice"]);
        let session = alice.open("web", "active").await;
        alice.set_status(before).await;
        let hidden = alice.set_status(invisible).await["presence"].take();
        assert_eq!(shown(&hidden), expected);
        alice.set_status(edit.clone()).await;
        alice.close(&session).await;
        assert_eq!(alice.sees("me").await, hidden);
        let visible = alice.set_status(json!({"status": "online", "text": "edited", "show_offline": true})).await;
        assert_eq!(shown(&visible["presence"]), json!(["offline", "edited", {}, []]));
    }
}

#[tokio::test]
async fn the_text_expires_while_the_user_is_offline_or_invisible() {
    let ([absent, hidden], mut brief) = (usual().people(["absent", "hidden"]), on_leave());
    brief["expires_in_s"] = json!(2);
    assert_eq!(shown(&absent.set_status(brief.clone()).await["presence"]), offline_on_leave());
    hidden.open("web", "active").await;
    hidden.set_status(brief).await;
    let invisible = hidden.set_status(json!({"status": "invisible"})).await;
    for user in [&absent, &hidden] {
        eventually("the text expires", async || (shown(&user.sees("me").await) == offline()).then_some(())).await;
    }
    let after = hidden.get(STATUS).await.must(200);
    assert_eq!(after["setting"], invisible["setting"]);
    assert_eq!(after["presence"]["last_seen"], invisible["presence"]["last_seen"]);
}

#[tokio::test]
async fn clear_offline_text_removes_the_text_that_invisibility_keeps() {
    let [alice] = usual().people(["alice"]);
    let clearing = json!({"status": "invisible", "text": "secret", "show_offline": true, "clear_offline_text": true});
    alice.open("web", "active").await;
    alice.set_status(on_leave()).await;
    let kept = alice.set_status(json!({"status": "invisible", "clear_offline_text": false})).await;
    assert_eq!(shown(&kept["presence"]), offline_on_leave());
    assert_eq!(shown(&alice.set_status(clearing.clone()).await["presence"]), offline());
    assert_eq!(shown(&alice.set_status(json!({"status": "invisible"})).await["presence"]), offline());

    alice.set_status(on_leave()).await;
    assert_eq!(shown(&alice.set_status(clearing).await["presence"]), offline(), "also while turning invisible");
    let invalid = alice.put(STATUS, json!({"status": "invisible", "clear_offline_text": 1})).await;
    assert!(invalid.problem(400, "invalid_request").contains("clear_offline_text"));
}
