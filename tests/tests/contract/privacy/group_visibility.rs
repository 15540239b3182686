//! Visibility through a shared group: reads, watches and event streams, and how both are corrected when membership changes.

use super::usual as server;
use rollcall_tests::{Client, Events, Socket};
use serde_json::{Value, json};
use std::collections::HashMap;

const OBSERVER: &str = "session=false&watch=none";

fn never_seen(user: &Client) -> Value {
    json!({"user": user.id, "status": "offline", "text": null, "meta": {}, "since": null, "last_seen": null,
        "devices": [], "version": 0, "stale": false})
}

async fn change(group: &str, list: &str, users: &[&Client]) {
    let ids: Vec<_> = users.iter().map(|user| &user.id).collect();
    let _ = server().service().post(&format!("/v1/groups/{group}/members"), json!({list: ids})).await.must(204);
}

/// A user who is online and has a profile, another user, and a group that neither is in yet.
async fn strangers() -> (Client, Client, String) {
    let [alice, bob] = server().people(["alice", "bob"]);
    alice.open("web", "active").await;
    let _ = alice.put("/v1/users/me/profile", json!({"name": "Alice"})).await.must(200);
    let group = format!("of-{}", alice.id);
    (alice, bob, group)
}

/// The same, but both are in the group.
async fn colleagues() -> (Client, Client, String) {
    let (alice, bob, group) = strangers().await;
    change(&group, "add", &[&alice, &bob]).await;
    (alice, bob, group)
}

async fn set_text(user: &Client, text: &str) -> Value {
    user.set_status(json!({"status": "dnd", "text": text})).await["presence"].clone()
}

/// Checks every kind of read, and the snapshots of a new watch and a new stream.
async fn assert_reads(viewer: &Client, user: &Client, is_visible: bool) {
    let expected = if is_visible { user.sees("me").await } else { never_seen(user) };
    assert_eq!(viewer.sees(&user.id).await, expected);
    let expected = json!([expected]);
    assert_eq!(viewer.post("/v1/presence/query", json!({"users": [user.id]})).await.must(200)["presences"], expected);
    let profile = viewer.get(&format!("/v1/users/{}/profile", user.id)).await.must(200);
    assert_eq!(profile, json!({"name": is_visible.then_some("Alice"), "meta": {}}));
    assert_eq!(json!(viewer.connect(OBSERVER).await.watch(json!([user.id])).await), expected);
    assert_eq!(viewer.events(&format!("users={}", user.id), None).await.next().await.data["presences"], expected);
}

/// A WebSocket and an event stream that watch a user and the viewer.
struct Watchers {
    viewer: Client,
    socket: Socket,
    events: Events,
    /// The latest presences on the stream, by user.
    streamed: HashMap<Value, Value>,
}

fn presences(frame: &Value) -> Vec<Value> {
    frame["presences"].as_array().expect("presences").clone()
}

fn by_user(presences: Vec<Value>) -> impl Iterator<Item = (Value, Value)> {
    presences.into_iter().map(|presence| (presence["user"].clone(), presence))
}

impl Watchers {
    async fn new(viewer: &Client, user: &Client) -> Self {
        let mut socket = viewer.connect(OBSERVER).await;
        socket.watch(json!([user.id, viewer.id])).await;
        Self::of(viewer, socket, viewer.events(&format!("users={},{}", user.id, viewer.id), None).await).await
    }

    async fn of(viewer: &Client, socket: Socket, mut events: Events) -> Self {
        let streamed = by_user(presences(&events.next().await.data)).collect();
        Self { viewer: viewer.clone(), socket, events, streamed }
    }

    /// Reads until both have this presence. Returns all presences that arrived meanwhile.
    async fn until(&mut self, expected: &Value) -> Vec<Value> {
        let mut received = Vec::new();
        while self.socket.held(expected["user"].as_str().expect("a user")) != Some(expected) {
            received.extend(presences(&self.socket.frame().await));
        }
        while self.streamed.get(&expected["user"]) != Some(expected) {
            let presences = presences(&self.events.next().await.data);
            received.extend(presences.clone());
            self.streamed.extend(by_user(presences));
        }
        received
    }

    /// Changes `user`, and checks that a later change of the viewer arrives without it. Returns the hidden presence.
    async fn assert_blind_to(&mut self, user: &Client) -> Value {
        let (secret, viewer) = (set_text(user, "secret").await, &self.viewer);
        viewer.close(&viewer.open("web", "active").await).await;
        let later = viewer.sees("me").await;
        assert_no_secret(&self.until(&later).await);
        secret
    }
}

fn assert_no_secret(received: &[Value]) {
    assert!(received.iter().all(|presence| presence["text"] != "secret"), "{received:?}");
}

fn assert_never_hidden(received: &[Value]) {
    assert!(received.iter().all(|presence| presence["version"] != 0), "{received:?}");
}

#[tokio::test]
async fn a_shared_group_permits_every_kind_of_read_and_another_group_does_not() {
    let (alice, bob, group) = strangers().await;
    change(&group, "add", &[&alice]).await;
    change(&format!("{group}-2"), "add", &[&bob]).await;
    assert_reads(&bob, &alice, false).await;
    change(&group, "add", &[&bob]).await;
    assert_reads(&bob, &alice, true).await;
    for leaver in [&alice, &bob] {
        change(&group, "remove", &[leaver]).await;
        assert_reads(&bob, &alice, false).await;
        change(&group, "add", &[leaver]).await;
        assert_reads(&bob, &alice, true).await;
    }
}

#[tokio::test]
async fn a_shared_group_permits_nothing_but_the_presence_and_the_profile() {
    let (alice, bob, _) = colleagues().await;
    for private in ["status", "history", "sessions", "contacts", "blocks", "privacy", "groups"] {
        bob.get(&format!("/v1/users/{}/{private}", alice.id)).await.problem(403, "forbidden");
    }
    assert!(bob.connect("session=false&watch=contacts").await.contacts_snapshot().await.is_empty());
    let mut watchers = Watchers::new(&bob, &alice).await;
    let hidden = alice.set_status(json!({"status": "invisible", "text": "secret"})).await["presence"].clone();
    assert_no_secret(&watchers.until(&hidden).await);
    assert_eq!((&hidden["status"], &bob.sees(&alice.id).await), (&json!("offline"), &hidden));
}

#[tokio::test]
async fn the_member_list_shows_the_presences_of_members_who_are_not_contacts() {
    let (alice, bob, group) = colleagues().await;
    let online = format!("/v1/groups/{group}/members?status=online");
    assert_eq!(bob.get(&online).await.must(200), json!({"presences": [alice.sees("me").await], "next": null}));
    let _ = alice.put_bare(&format!("/v1/users/me/blocks/{}", bob.id)).await.must(204);
    assert_eq!(bob.get(&online).await.must(200), json!({"presences": [], "next": null}));
    let all = bob.get(&format!("/v1/groups/{group}/members")).await.must(200);
    assert!(all["presences"].as_array().expect("a list").contains(&never_seen(&alice)), "{all}");
}

#[tokio::test]
async fn a_block_from_either_side_wins_over_a_group() {
    let (alice, bob, _) = colleagues().await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    for (blocker, blocked) in [(&alice, &bob), (&bob, &alice)] {
        let block = format!("/v1/users/me/blocks/{}", blocked.id);
        let _ = blocker.put_bare(&block).await.must(204);
        assert_reads(&bob, &alice, false).await;
        watchers.until(&never_seen(&alice)).await;
        let secret = watchers.assert_blind_to(&alice).await;
        let _ = blocker.delete(&block).await.must(204);
        watchers.until(&secret).await;
        watchers.until(&set_text(&alice, "public").await).await;
    }
}

#[tokio::test]
async fn joining_corrects_live_watchers_whoever_joins_last() {
    for viewer_is_last in [true, false] {
        let (alice, bob, group) = strangers().await;
        let (first, last) = if viewer_is_last { (&alice, &bob) } else { (&bob, &alice) };
        let mut early = Watchers::new(&bob, &alice).await;
        change(&group, "add", &[first]).await;
        let mut late = Watchers::new(&bob, &alice).await;
        early.assert_blind_to(&alice).await;
        let secret = late.assert_blind_to(&alice).await;
        change(&group, "add", &[last]).await;
        for watchers in [&mut early, &mut late] {
            watchers.until(&secret).await;
        }
        let changed = set_text(&alice, "changed").await;
        for watchers in [&mut early, &mut late] {
            assert_never_hidden(&watchers.until(&changed).await);
        }
    }
}

#[tokio::test]
async fn no_change_reaches_watchers_after_the_watched_user_has_left() {
    let (alice, bob, group) = colleagues().await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    for _ in 0..5 {
        change(&group, "remove", &[&alice]).await;
        set_text(&alice, "secret").await;
        assert_no_secret(&watchers.until(&never_seen(&alice)).await);
        let public = set_text(&alice, "public").await;
        change(&group, "add", &[&alice]).await;
        assert_no_secret(&watchers.until(&public).await);
    }
}

#[tokio::test]
async fn a_viewer_who_leaves_the_group_loses_visibility() {
    let (alice, bob, group) = colleagues().await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    for _ in 0..5 {
        change(&group, "remove", &[&bob]).await;
        watchers.until(&never_seen(&alice)).await;
        let secret = watchers.assert_blind_to(&alice).await;
        change(&group, "add", &[&bob]).await;
        watchers.until(&secret).await;
        watchers.until(&set_text(&alice, "public").await).await;
    }
}

#[tokio::test]
async fn deleting_the_group_or_the_watched_user_revokes_the_view() {
    for deletes_group in [true, false] {
        let (alice, bob, group) = colleagues().await;
        let mut watchers = Watchers::new(&bob, &alice).await;
        let path =
            if deletes_group { format!("/v1/groups/{group}") } else { format!("/v1/users/{}?revoke=false", alice.id) };
        let _ = server().service().delete(&path).await.must(204);
        alice.open("tv", "active").await;
        set_text(&alice, "secret").await;
        assert_no_secret(&watchers.until(&never_seen(&alice)).await);
        assert_reads(&bob, &alice, false).await;
    }
}

#[tokio::test]
async fn the_view_lasts_until_the_last_shared_group_is_left() {
    let (alice, bob, group) = colleagues().await;
    let (second, third) = (format!("{group}-2"), format!("{group}-3"));
    change(&second, "add", &[&alice, &bob]).await;
    change(&third, "add", &[&alice, &bob]).await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    for (group, leaver) in [(&group, &alice), (&second, &bob)] {
        change(group, "remove", &[leaver]).await;
        assert_reads(&bob, &alice, true).await;
        assert_never_hidden(&watchers.until(&set_text(&alice, group).await).await);
    }
    change(&third, "remove", &[&bob]).await;
    watchers.until(&never_seen(&alice)).await;
}

#[tokio::test]
async fn a_removed_contact_who_shares_a_group_stays_visible() {
    let (alice, bob, group) = colleagues().await;
    alice.adds(&bob).await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    let _ = alice.delete(&format!("/v1/users/me/contacts/{}", bob.id)).await.must(204);
    assert_never_hidden(&watchers.until(&set_text(&alice, "a colleague").await).await);
    assert_reads(&bob, &alice, true).await;
    change(&group, "remove", &[&bob]).await;
    watchers.until(&never_seen(&alice)).await;
}

#[tokio::test]
async fn a_contact_who_leaves_the_group_stays_visible() {
    let (alice, bob, group) = colleagues().await;
    let mut watchers = Watchers::new(&bob, &alice).await;
    alice.adds(&bob).await;
    // A change after the new contact shows that the watchers' nodes know of it.
    assert_never_hidden(&watchers.until(&set_text(&alice, "both").await).await);
    change(&group, "remove", &[&alice, &bob]).await;
    assert_never_hidden(&watchers.until(&set_text(&alice, "a friend").await).await);
    assert_reads(&bob, &alice, true).await;
    let _ = alice.delete(&format!("/v1/users/me/contacts/{}", bob.id)).await.must(204);
    set_text(&alice, "secret").await;
    assert_no_secret(&watchers.until(&never_seen(&alice)).await);
}

#[tokio::test]
async fn a_one_sided_contact_is_visible_through_a_group_with_watch_contacts() {
    let (alice, bob, group) = colleagues().await;
    bob.adds(&alice).await;
    let presence = alice.sees("me").await;
    let mut socket = bob.connect("session=false&watch=contacts").await;
    assert_eq!(json!(socket.contacts_snapshot().await), json!([presence]));
    let mut watchers = Watchers::of(&bob, socket, bob.events("watch=contacts", None).await).await;
    assert_eq!(watchers.streamed[&presence["user"]], presence);
    assert_never_hidden(&watchers.until(&set_text(&alice, "changed").await).await);
    change(&group, "remove", &[&alice]).await;
    watchers.until(&never_seen(&alice)).await;
}
