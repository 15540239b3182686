//! A client that comes back and knows its contacts already: it gets only what has changed.

use super::usual as server;
use rollcall_tests::{Client, Socket, befriend};
use serde_json::{Value, json};

/// A connection that watches nobody yet.
async fn back(user: &Client) -> Socket {
    user.connect("session=false&watch=none").await
}

async fn remove(user: &Client, contact: &Client) {
    let _ = user.delete(&format!("/v1/users/me/contacts/{}", contact.id)).await.must(204);
}

fn presences(snapshot: &Value) -> &Vec<Value> {
    assert_eq!(snapshot["type"], "snapshot", "{snapshot}");
    snapshot["presences"].as_array().expect("presences")
}

#[tokio::test]
async fn known_contacts_yield_only_changed_new_and_removed_contacts() {
    let [bob, same, changed, gone, new, hidden] = server().people(["bob", "same", "changed", "gone", "new", "hidden"]);
    for friend in [&same, &changed, &gone] {
        befriend(friend, &bob).await;
        friend.open("web", "active").await;
    }
    let mut socket = bob.connect("session=false").await;
    socket.contacts_snapshot().await;
    let known = |user: &Client| socket.version(&user.id);
    let versions = json!({&same.id: known(&same), &changed.id: known(&changed), &gone.id: known(&gone)});
    drop(socket);
    let set = changed.set_status(json!({"status": "dnd"})).await;
    remove(&bob, &gone).await;
    new.open("web", "active").await;
    befriend(&new, &bob).await;
    bob.adds(&hidden).await;
    let mut socket = back(&bob).await;
    let snapshot = socket.ask(json!({"type": "watch", "contacts": versions})).await;
    let mut expected = vec![set["presence"].clone(), new.sees("me").await, bob.sees(&hidden.id).await];
    assert_eq!(expected[2]["version"], 0, "at version 0 too");
    let mut named = presences(&snapshot).clone();
    for all in [&mut named, &mut expected] {
        all.sort_by_key(|presence| presence["user"].to_string());
    }
    assert_eq!(named, expected);
    assert_eq!(socket.fence().await, [json!({"type": "unwatched", "users": [gone.id]})]);
}

#[tokio::test]
async fn known_contacts_are_watched_from_then_on() {
    let [bob, alice, carol] = server().people(["bob", "alice", "carol"]);
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let version = bob.sees(&alice.id).await["version"].clone();
    let mut socket = back(&bob).await;
    let snapshot = socket.ask(json!({"type": "watch", "contacts": {&alice.id: version}, "more": false})).await;
    assert_eq!(*presences(&snapshot), [] as [Value; 0]);
    alice.set_status(json!({"status": "dnd"})).await;
    socket.until_status(&alice.id, "dnd").await;
    befriend(&carol, &bob).await;
    carol.open("web", "active").await;
    socket.until_status(&carol.id, "online").await;
    remove(&bob, &alice).await;
    let ended = socket.until(|f| f["type"] == "unwatched").await;
    assert_eq!(ended["users"], json!([alice.id]));
}

#[tokio::test]
async fn known_contacts_may_span_several_frames_and_only_the_last_gets_a_response() {
    let [bob] = server().people(["bob"]);
    let friends = server().people(["fay", "fin", "fox"]);
    let mut versions = Vec::new();
    for friend in &friends {
        befriend(friend, &bob).await;
        friend.open("web", "active").await;
        versions.push(bob.sees(&friend.id).await["version"].clone());
    }
    let mut socket = back(&bob).await;
    for at in 0..2 {
        let contacts = json!({&friends[at].id: versions[at]});
        socket.send(&json!({"type": "watch", "contacts": contacts, "more": true})).await;
    }
    assert!(socket.fence().await.is_empty(), "a part has no answer");
    let last = socket.ask(json!({"type": "watch", "contacts": {&friends[2].id: versions[2]}, "more": false})).await;
    assert_eq!(*presences(&last), [] as [Value; 0]);
    let none_known = socket.ask(json!({"type": "watch", "contacts": {}})).await;
    assert_eq!(presences(&none_known).len(), 3, "asked again, it is answered again");
}

#[tokio::test]
async fn an_invalid_known_contacts_request_is_rejected_and_watches_nobody() {
    let [bob, alice] = server().people(["bob", "alice"]);
    befriend(&alice, &bob).await;
    let mut socket = back(&bob).await;
    let many: serde_json::Map<String, Value> = (0..501).map(|n| (format!("u{n}"), json!(1))).collect();
    for wrong in [
        json!({"type": "watch", "contacts": {}, "users": [alice.id]}),
        json!({"type": "watch", "contacts": {}, "users": {}}),
        json!({"type": "watch", "contacts": {}, "more": true}), // `ask` adds an id
        json!({"type": "watch", "contacts": {}, "more": "no"}),
        json!({"type": "watch", "contacts": [alice.id]}),
        json!({"type": "watch", "contacts": {&alice.id: -1}}),
        json!({"type": "watch", "contacts": {"a b": 1}}),
        json!({"type": "watch", "contacts": many}),
        json!({"type": "watch", "users": [alice.id], "more": false}),
    ] {
        let answer = socket.ask(wrong.clone()).await;
        assert_eq!((&answer["type"], &answer["code"]), (&json!("error"), &json!("invalid_request")), "{wrong}");
    }
    alice.open("web", "active").await;
    assert!(socket.fence().await.is_empty());
    let mut following = bob.connect("session=false&watch=contacts").await;
    following.contacts_snapshot().await;
    let answer = following.ask(json!({"type": "watch", "contacts": {}})).await;
    assert_eq!(answer["code"], "invalid_request", "{answer}");
}

#[tokio::test]
async fn an_explicit_watch_survives_a_known_contacts_request() {
    let [bob, alice] = server().people(["bob", "alice"]);
    alice.adds(&bob).await;
    alice.open("web", "active").await;
    let mut socket = back(&bob).await;
    socket.watch(json!([alice.id])).await;
    let snapshot = socket.ask(json!({"type": "watch", "contacts": {&alice.id: 1}})).await;
    assert_eq!(*presences(&snapshot), [] as [Value; 0]);
    alice.set_status(json!({"status": "dnd"})).await;
    socket.until_status(&alice.id, "dnd").await;
    assert!(socket.fence().await.is_empty(), "nobody was unwatched");
}

#[tokio::test]
async fn changes_of_the_contact_list_are_sent_on_request_also_for_watched_users() {
    let [bob, alice] = server().people(["bob", "alice"]);
    let (mut tracking, mut other) = (back(&bob).await, back(&bob).await);
    tracking.must(json!({"type": "track_contacts"})).await;
    for socket in [&mut tracking, &mut other] {
        assert!(presences(&socket.ask(json!({"type": "watch", "contacts": {}})).await).is_empty());
        socket.watch(json!([alice.id])).await;
    }
    bob.adds(&alice).await;
    assert_eq!(tracking.frame().await, json!({"type": "contacts", "added": [alice.id], "removed": []}));
    remove(&bob, &alice).await;
    assert_eq!(tracking.frame().await, json!({"type": "contacts", "added": [], "removed": [alice.id]}));
    assert!(other.fence().await.is_empty());
}
