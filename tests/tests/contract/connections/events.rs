//! Server-Sent Events (`docs/reference/sse.md`). They deliver the same presences as a WebSocket, but the client cannot send anything.

use super::usual as server;
use rollcall_tests::{Client, Events, ServerEvent, befriend};
use serde_json::json;

/// Two friends, and the second one's event stream with its first snapshot. The first friend is online.
async fn pair() -> (Client, Client, Events, ServerEvent) {
    let [alice, bob] = server().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    alice.open("web", "active").await;
    let mut events = bob.events("", None).await;
    let snapshot = events.next().await;
    (alice, bob, events, snapshot)
}

#[tokio::test]
async fn a_stream_starts_with_a_snapshot_of_the_contacts() {
    let (alice, _, _, snapshot) = pair().await;
    assert_eq!(snapshot.event, "snapshot");
    assert_eq!(snapshot.data["presences"], json!([alice.sees("me").await]));
    assert!(!snapshot.id.is_empty());
}

#[tokio::test]
async fn a_change_is_a_presence_event_with_one_data_line() {
    let (alice, _, mut events, snapshot) = pair().await;
    let set = alice.set_status(json!({"status": "dnd", "text": "x"})).await;
    let told = events.next().await;
    assert_eq!((told.event.as_str(), &told.data), ("presence", &json!({"presences": [set["presence"]]})));
    assert_ne!(told.id, snapshot.id, "each with an id");
}

#[tokio::test]
async fn removing_a_contact_sends_an_unwatched_event() {
    let (alice, bob, mut events, _) = pair().await;
    let _ = bob.delete(&format!("/v1/users/me/contacts/{}", alice.id)).await.must(204);
    let told = events.until(|t| t.event == "unwatched").await;
    assert_eq!(told.data, json!({"users": [alice.id]}));
}

#[tokio::test]
async fn named_users_are_watched_instead_of_contacts() {
    let (alice, bob, ..) = pair().await;
    let mut events = bob.events(&format!("users={},nobody-here", alice.id), None).await;
    let snapshot = events.next().await;
    assert_eq!(snapshot.data["presences"].as_array().map(Vec::len), Some(2), "{snapshot:?}");
}

#[tokio::test]
async fn five_hundred_users_may_be_named_and_no_more() {
    let [bob] = server().people(["bob"]);
    // The longest ids fit, too.
    let users = |count: usize| (0..count).map(|n| format!("{n:0>128}")).collect::<Vec<_>>().join(",");
    let snapshot = bob.events(&format!("users={}", users(500)), None).await.next().await;
    assert_eq!(snapshot.data["presences"].as_array().map(Vec::len), Some(500));
    let short: Vec<String> = (0..501).map(|n| n.to_string()).collect();
    bob.get(&format!("/v1/events?users={}", short.join(","))).await.problem(400, "invalid_request");
}

#[tokio::test]
async fn contacts_and_named_users_are_not_watched_together() {
    let [bob] = server().people(["bob"]);
    bob.get("/v1/events?watch=contacts&users=alice").await.problem(400, "invalid_request");
}

#[tokio::test]
async fn an_invalid_events_query_is_rejected() {
    let [bob] = server().people(["bob"]);
    for bad in [
        "watch=none",
        "users=bad%20id",
        "users=me",
        "device=web",
        "token=x",
        "users=a&users=b",
        "users=",
        "users=a,,b",
        "users=a,",
    ] {
        bob.get(&format!("/v1/events?{bad}")).await.problem(400, "invalid_request");
    }
}

#[tokio::test]
async fn events_take_the_token_in_the_header_only() {
    let stranger = server().holder("stranger", "no.token.at-all".into());
    stranger.get("/v1/events").await.problem(401, "unauthenticated");
    let [bob] = server().people(["bob"]);
    let head = bob.send("HEAD", "/v1/events", &[], None).await;
    assert_eq!((head.status, head.header("content-type")), (200, Some("text/event-stream")), "it opens no stream");
}

#[tokio::test]
async fn a_stream_of_named_users_starts_with_all_of_them_despite_last_event_id() {
    let (alice, bob, ..) = pair().await;
    let (bob, users) = (bob.at_one_node(), format!("users={}", alice.id));
    let first = bob.events(&users, None).await.next().await;
    let again = bob.events(&users, Some(&first.id)).await.next().await;
    assert_eq!((again.event.as_str(), again.data), ("snapshot", json!({"presences": [alice.sees("me").await]})));
}

#[tokio::test]
async fn an_unusable_event_id_yields_the_full_snapshot_and_never_an_error() {
    let (alice, bob, ..) = pair().await;
    let [eve] = server().people(["eve"]);
    let theirs = eve.events("", None).await.next().await.id;
    for id in ["nonsense", "0", "-", "AAAA", "", &"9".repeat(1_000), &theirs] {
        let snapshot = bob.events("", Some(id)).await.next().await;
        assert_eq!(snapshot.event, "snapshot");
        assert_eq!(snapshot.data["presences"], json!([alice.sees("me").await]), "{id}");
    }
}

#[tokio::test]
async fn an_event_stream_opens_no_session() {
    let (_, bob, ..) = pair().await;
    assert_eq!(bob.get("/v1/users/me/sessions").await.must(200), json!({"sessions": []}));
}
