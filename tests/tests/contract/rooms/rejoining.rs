//! What a client restores when it reconnects: its activity, and its rooms.

use super::{
    members::{joined, members, room_of},
    usual as server,
};
use rollcall_tests::{Client, Socket};
use serde_json::{Value, json};

async fn resumed(user: &Client, old: Socket, query: &str) -> Socket {
    let query = format!("watch=none&resume={}{query}", old.resume());
    drop(old);
    let new = user.connect(&query).await;
    assert_eq!(new.welcome["resumed"], true);
    new
}

async fn rejoin(socket: &mut Socket, room: &str) -> Value {
    socket.ask(json!({"type": "join", "room": room, "resume": true})).await
}

#[tokio::test]
async fn a_session_that_opens_as_idle_is_never_online() {
    let [alice, bob] = server().people(["alice", "bob"]);
    let idle = alice.connect("watch=none&activity=idle&resume=expired").await;
    let _idle = resumed(&alice, idle, "&activity=active").await;
    assert_eq!(Vec::from_iter(alice.history().await.iter().map(|entry| entry["status"].clone())), ["away"]);
    let _active = resumed(&bob, bob.connect("watch=none").await, "&activity=idle").await;
    assert_eq!(bob.sees("me").await["status"], "online");
    let rejected = Socket::try_connect(&server().address(), &bob.token, "activity=away").await.err();
    assert!(rejected.as_ref().is_some_and(|error| error.contains("400")), "{rejected:?}");
}

#[tokio::test]
async fn a_listed_member_rejoins_until_it_is_removed() {
    for status in ["online", "invisible"] {
        let [alice] = members(server(), ["alice"]);
        alice.set_status(json!({"status": status})).await;
        let (room, mut socket) = (room_of(&alice), alice.connect("watch=none").await);
        let member = socket.join(&room, json!({})).await;
        socket = resumed(&alice, socket, "").await;
        assert_eq!(socket.join(&room, json!({"resume": true, "state": {"page": 2}})).await, member);
        socket = resumed(&alice, socket, "").await;
        let _ = server().service().delete(&format!("/v1/rooms/{room}/users/{}", alice.id)).await.must(204);
        assert_eq!(rejoin(&mut socket, &room).await["code"], "conflict");
        assert_eq!(server().service().get(&format!("/v1/rooms/{room}?invisible=true")).await.must(200)["total"], 0);
        socket.join(&room, json!({})).await;
        assert_eq!(rejoin(&mut resumed(&alice, socket, "").await, &room).await["type"], "members");
    }
}

#[tokio::test]
async fn rejoin_is_rejected_unless_the_session_was_listed_and_is_still_permitted() {
    let [alice] = members(server(), ["alice"]);
    let room = room_of(&alice);
    let listed = joined(&alice, &room, json!({})).await;
    let counted = resumed(&alice, joined(&alice, &room, json!({"listed": false})).await, "").await;
    for mut socket in [counted, alice.connect("watch=none").await, alice.connect("watch=none&session=false").await] {
        assert_eq!(rejoin(&mut socket, &room).await["code"], "conflict");
    }
    let mut without_claim = resumed(&server().client(&alice.id, "user"), listed, "").await;
    assert_eq!(rejoin(&mut without_claim, &room).await["code"], "forbidden");
}

#[tokio::test]
async fn recreate_fails_only_between_a_removal_and_a_plain_join() {
    for listed in [true, false] {
        let [alice] = members(server(), ["alice"]);
        let room = room_of(&alice);
        let recreate = json!({"type": "join", "room": room, "resume": true, "recreate": true, "listed": listed});
        let mut socket = alice.connect("watch=none").await;
        assert_eq!(socket.ask(recreate.clone()).await["total"], 1);
        socket = resumed(&alice, socket, "").await;
        let _ = server().service().delete(&format!("/v1/rooms/{room}/users/{}", alice.id)).await.must(204);
        assert_eq!(socket.ask(recreate.clone()).await["code"], "conflict");
        let without_resume = json!({"type": "join", "room": room, "recreate": true});
        assert_eq!(socket.ask(without_resume).await["code"], "invalid_request");
        assert_eq!(server().service().get(&format!("/v1/rooms/{room}")).await.must(200)["total"], 0);
        socket.join(&room, json!({"listed": listed})).await;
        assert_eq!(resumed(&alice, socket, "").await.ask(recreate).await["type"], "members");
    }
}
