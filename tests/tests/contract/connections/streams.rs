//! Server-Sent Events, continued: large snapshots, changes of permission, what was missed between two streams, and the goodbye.

use super::usual as server;
use crate::contract::short_token::with_short_token;
use rollcall_tests::{Client, ServerEvent, befriend};
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn friends() -> (Client, Client) {
    let [alice, bob] = server().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    (alice, bob)
}

#[tokio::test]
async fn a_large_snapshot_comes_in_events_of_at_most_500() {
    let [bob] = server().people(["bob"]);
    let ids: Vec<String> = (0..1_100).map(|n| format!("many-{n:04}")).collect();
    for part in ids.chunks(1_000) {
        let _ = bob.post("/v1/users/me/contacts", json!({"add": part})).await.must(200);
    }
    let mut events = bob.events("watch=contacts", None).await;
    let mut seen = BTreeSet::new();
    while seen.len() < ids.len() {
        let told = events.next().await;
        assert_eq!(told.event, "snapshot");
        assert!(!told.id.is_empty(), "each with an id");
        let presences = told.data["presences"].as_array().expect("presences");
        assert!(!presences.is_empty() && presences.len() <= 500, "{}", presences.len());
        for presence in presences {
            assert!(seen.insert(presence["user"].as_str().unwrap_or_default().to_owned()), "twice: {presence}");
        }
    }
}

#[tokio::test]
async fn losing_and_regaining_visibility_is_sent_as_events() {
    let (alice, bob) = friends().await;
    let mut events = bob.events("", None).await;
    let first = events.next().await.data["presences"][0].clone();
    assert_eq!(first["status"], "online");
    let _ = alice.put_bare(&format!("/v1/users/me/blocks/{}", bob.id)).await.must(204);
    let gone = events.next().await;
    assert_eq!((gone.event.as_str(), &gone.data["presences"][0]["version"]), ("presence", &json!(0)));
    assert_eq!(gone.data["presences"], json!([bob.sees(&alice.id).await]));
    alice.set_status(json!({"status": "dnd"})).await;
    let _ = alice.delete(&format!("/v1/users/me/blocks/{}", bob.id)).await.must(204);
    let back = events.next().await;
    assert_eq!(back.data["presences"], json!([alice.sees("me").await]), "nothing was told meanwhile");
}

#[tokio::test]
async fn a_new_contact_is_sent_automatically() {
    let [alice, bob] = server().people(["alice", "bob"]);
    alice.adds(&bob).await;
    alice.open("web", "active").await;
    let mut events = bob.events("", None).await;
    assert_eq!(events.next().await.data, json!({"presences": []}), "the snapshot of nobody");
    bob.adds(&alice).await;
    let told = events.until(|t| t.data["presences"][0]["status"] == "online").await;
    assert_eq!(told.data["presences"], json!([alice.sees("me").await]));
}

#[tokio::test]
async fn a_new_stream_sends_users_no_longer_visible_at_version_0() {
    let (alice, bob) = friends().await;
    let [carol] = server().people(["carol"]);
    befriend(&carol, &bob).await;
    carol.open("web", "active").await;
    let bob_there = bob.at_one_node();
    let users = format!("users={},{}", alice.id, carol.id);
    let first = bob_there.events(&users, None).await.next().await;
    assert_eq!(first.data["presences"].as_array().map(Vec::len), Some(2));
    let _ = alice.delete(&format!("/v1/users/me/contacts/{}", bob.id)).await.must(204);
    let again = bob_there.events(&users, Some(&first.id)).await.next().await;
    assert_eq!(again.event, "snapshot");
    assert_eq!(again.data["presences"], json!([bob.sees(&alice.id).await, bob.sees(&carol.id).await]));
    assert_eq!(again.data["presences"][0]["version"], 0);
}

#[tokio::test]
async fn the_first_snapshot_has_exactly_the_current_contacts_despite_last_event_id() {
    let [alice, bob, carol, dave, erin] = server().people(["alice", "bob", "carol", "dave", "erin"]);
    for friend in [&bob, &carol, &dave, &erin] {
        befriend(friend, &alice).await;
        friend.open("web", "active").await;
    }
    let alice = alice.at_one_node();
    let users = |told: &ServerEvent| -> BTreeSet<String> {
        let presences = told.data["presences"].as_array().expect("presences").iter();
        presences.filter_map(|presence| presence["user"].as_str().map(String::from)).collect()
    };
    let mut events = alice.events("", None).await;
    let first = events.next().await;
    assert_eq!(users(&first).len(), 4);
    bob.set_status(json!({"status": "dnd"})).await;
    let sent = events.next().await;
    drop(events);
    let _ = carol.put_bare(&format!("/v1/users/me/blocks/{}", alice.id)).await.must(204);
    let _ = alice.delete(&format!("/v1/users/me/contacts/{}", dave.id)).await.must(204);
    let again = alice.events("", Some(&sent.id)).await.next().await;
    assert_eq!(users(&again), BTreeSet::from([bob.id, carol.id, erin.id]));
}

#[tokio::test]
async fn a_stream_whose_token_expires_sends_goodbye() {
    let (_, bob) = friends().await;
    let open = async |token: &str| server().holder(&bob.id, token.into()).events_if_served("", None).await;
    let (_, mut events) = with_short_token(server(), &bob.id, open).await;
    let goodbye = events.until(|t| t.event == "goodbye").await;
    assert_eq!((&goodbye.data["reason"], &goodbye.data["reconnect"]), (&json!("token_expired"), &json!(true)));
    assert!(goodbye.data.get("after_ms").is_some() && !goodbye.id.is_empty(), "{goodbye:?}");
    events.ends().await;
}

#[tokio::test]
async fn a_user_named_twice_is_sent_once() {
    let (alice, bob) = friends().await;
    let mut events = bob.events(&format!("users={0},{0},{0}", alice.id), None).await;
    assert_eq!(events.next().await.data["presences"], json!([alice.sees("me").await]));
    let set = alice.set_status(json!({"status": "dnd"})).await;
    assert_eq!(events.next().await.data["presences"], json!([set["presence"]]));
    let set = alice.set_status(json!({"status": "away"})).await;
    assert_eq!(events.next().await.data["presences"], json!([set["presence"]]), "once each");
}

#[tokio::test]
async fn a_user_can_stream_their_own_presence_and_a_service_that_of_any_user() {
    let [alice] = server().people(["alice"]);
    let query = format!("users={}", alice.id);
    let mut own = alice.events(&query, None).await;
    let mut service = server().service().events(&query, None).await;
    for events in [&mut own, &mut service] {
        assert_eq!(events.next().await.data["presences"][0]["version"], 0);
    }
    alice.open("web", "active").await;
    let shown = alice.sees("me").await;
    for events in [&mut own, &mut service] {
        assert_eq!(events.next().await.data["presences"], json!([shown]));
    }
}

#[tokio::test]
async fn event_ids_are_unique_and_contain_no_line_breaks() {
    let (alice, bob) = friends().await;
    let mut events = bob.events("", None).await;
    let mut ids: BTreeSet<String> = BTreeSet::from([events.next().await.id]);
    for number in 0..5 {
        alice.set_status(json!({"status": "dnd", "text": format!("line\u{2028}{number}")})).await;
        let told = events.next().await;
        assert_eq!(told.data["presences"][0]["text"], format!("line\u{2028}{number}"));
        assert!(ids.insert(told.id.clone()), "{} again", told.id);
    }
    assert!(ids.iter().all(|id| id.bytes().all(|b| b.is_ascii_graphic())), "{ids:?}");
}

#[tokio::test]
async fn a_stream_reveals_nothing_about_users_hidden_from_the_viewer() {
    let [alice, bob] = server().people(["alice", "bob"]);
    alice.open("web", "active").await;
    let mut events = bob.events(&format!("users={},nobody-at-all", alice.id), None).await;
    let snapshot = events.next().await.data["presences"].clone();
    let strip = |p: &Value| p.to_string().replace(p["user"].as_str().unwrap_or_default(), "U");
    assert_eq!(strip(&snapshot[0]), strip(&snapshot[1]), "unknown and not a contact");
    alice.set_status(json!({"status": "dnd"})).await;
    alice.adds(&bob).await;
    let told = events.next().await;
    assert_eq!(told.data["presences"], json!([alice.sees("me").await]), "the first word is the permission's");
}
