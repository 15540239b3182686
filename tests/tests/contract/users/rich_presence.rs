//! The `meta` of sessions, and profiles in bulk.

use super::usual;
use rollcall_tests::Client;
use serde_json::{Value, json};

async fn open_with(user: &Client, meta: Value) -> String {
    user.post("/v1/users/me/sessions", json!({"meta": meta})).await.must(201)["session"]
        .as_str()
        .expect("a session")
        .to_owned()
}

async fn meta(user: &Client) -> Value {
    user.sees(&user.id).await["meta"].clone()
}

#[tokio::test]
async fn a_meta_key_comes_from_the_manual_status_or_else_the_last_changed_session() {
    let [alice] = usual().people(["alice"]);
    let first = open_with(&alice, json!({"game": "chess", "party": 2})).await;
    let mut second = alice.connect("watch=none").await;
    let history = alice.history().await;
    second.must(json!({"type": "activity", "meta": {"game": "go"}})).await;
    assert_eq!(meta(&alice).await, json!({"game": "go", "party": 2}));
    for body in [json!({"meta": {"game": "chess", "party": 3}}), json!({})] {
        let _ = alice.put(&format!("/v1/users/me/sessions/{first}"), body).await.must(204);
        assert_eq!(meta(&alice).await, json!({"game": "chess", "party": 3}));
    }
    assert_eq!(alice.history().await, history);
    alice.set_status(json!({"status": "online", "meta": {"party": 0}})).await;
    assert_eq!(meta(&alice).await, json!({"game": "chess", "party": 0}));
    alice.close(&first).await;
    assert_eq!(alice.get("/v1/users/me/sessions").await.must(200)["sessions"][0]["meta"], json!({"game": "go"}));
    second.must(json!({"type": "activity", "meta": {}})).await;
    assert_eq!(meta(&alice).await, json!({"party": 0}));
}

#[tokio::test]
async fn session_meta_does_not_reveal_an_invisible_user() {
    let [alice, bob] = usual().people(["alice", "bob"]);
    alice.adds(&bob).await;
    let mut socket = alice.connect("watch=none").await;
    alice.set_status(json!({"status": "invisible"})).await;
    let before = bob.sees(&alice.id).await;
    socket.must(json!({"type": "activity", "meta": {"game": "chess"}})).await;
    assert_eq!(bob.sees(&alice.id).await, before);
    alice.set_status(json!({"status": "online"})).await;
    assert_eq!(bob.sees(&alice.id).await["meta"], json!({"game": "chess"}));
}

#[tokio::test]
async fn the_oldest_sessions_are_left_out_of_a_union_that_is_too_large() {
    let ([alice], long) = (usual().people(["alice"]), "x".repeat(900));
    for key in ["a", "b", "c"] {
        open_with(&alice, json!({key: long})).await;
    }
    assert_eq!(meta(&alice).await, json!({"b": long, "c": long}));
    let rejected = alice.post("/v1/users/me/sessions", json!({"meta": {"a": long, "b": long}})).await;
    assert!(rejected.problem(400, "invalid_request").contains("meta"));
}

#[tokio::test]
async fn a_profile_query_keeps_the_order_and_hides_what_the_viewer_may_not_see() {
    let [alice, friend, stranger] = usual().people(["alice", "friend", "stranger"]);
    friend.adds(&alice).await;
    for user in [&friend, &stranger] {
        let _ = user.put("/v1/users/me/profile", json!({"name": "Name", "meta": {"a": 1}})).await.must(200);
    }
    let found = alice.post("/v1/profiles/query", json!({"users": [stranger.id, friend.id, "nobody"]})).await.must(200);
    let hidden = |user: &str| json!({"user": user, "name": null, "meta": {}});
    assert_eq!(
        found["profiles"],
        json!([hidden(&stranger.id), {"user": friend.id, "name": "Name", "meta": {"a": 1}}, hidden("nobody")])
    );
}
