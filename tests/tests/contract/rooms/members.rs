//! Rooms over a WebSocket: who may join, who is listed, and how long a member stays.

use super::{RARE_PINGS, brief, open, usual as server};
use rollcall_tests::{Claims, Client, Socket, Stage, eventually};
use serde_json::{Value, json};

/// Users whose tokens permit every room.
pub(super) fn members<const N: usize>(stage: &Stage, names: [&str; N]) -> [Client; N] {
    stage.people(names).map(|person| {
        let token = Claims::of(&person.id).with("rooms", json!(["*"])).sign(stage.secret());
        stage.holder(&person.id, token)
    })
}

/// A room that no other test is in.
pub(super) fn room_of(person: &Client) -> String {
    format!("room-{}", person.id)
}

pub(super) async fn joined(person: &Client, room: &str, entry: Value) -> Socket {
    let mut socket = person.connect(&format!("watch=none&device=web&{RARE_PINGS}")).await;
    socket.join(room, entry).await;
    socket
}

#[tokio::test]
async fn a_joining_member_and_the_existing_members_see_each_other() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut first = alice.connect("watch=none&device=web").await;
    let own = first.join(&room, json!({"state": {"typing": false}})).await.expect("a listed member");
    assert_eq!((first.room(&room).users(), first.room(&room).total), (vec![&*alice.id], 1));
    let mut second = bob.connect("watch=none&device=mobile").await;
    let other = second.join(&room, json!({})).await.expect("a listed member");
    for socket in [&mut first, &mut second] {
        let held = socket.until_room(&room, |held| held.total == 2 && held.members.len() == 2).await;
        let (a, b) = (&held.members[&own], &held.members[&other]);
        assert_eq!(
            (&a["user"], &a["device"], &a["state"]),
            (&json!(alice.id), &json!("web"), &json!({"typing": false}))
        );
        assert_eq!((&b["user"], &b["device"], &b["state"]), (&json!(bob.id), &json!("mobile"), &json!({})));
        assert!(a["since"].as_u64() <= b["since"].as_u64());
    }
    assert_ne!(own, first.session(), "a member does not give its session away");
}

#[tokio::test]
async fn a_token_names_the_rooms_that_its_user_may_join() {
    let [alice] = server().people(["alice"]);
    let join = |room: &str| json!({"type": "join", "room": room});
    let mut plain = alice.connect("watch=none").await;
    assert_eq!(plain.ask(join("lobby")).await["code"], "forbidden");
    let claims = Claims::of(&alice.id).with("rooms", json!(["chat-42", "match-*"]));
    let mut some = server().holder(&alice.id, claims.sign(server().secret())).connect("watch=none").await;
    for (room, code) in
        [("chat-42", None), ("match-7", None), ("chat-421", Some("forbidden")), ("lobby", Some("forbidden"))]
    {
        assert_eq!(some.ask(join(room)).await["code"].as_str(), code, "{room}");
    }
    for shape in [json!("*"), json!(["*", 7]), json!(["chat*"]), json!(vec!["*"; 101])] {
        let claims = Claims::of(&alice.id).with("rooms", shape.clone());
        let mut other = server().holder(&alice.id, claims.sign(server().secret())).socket("watch=none").await;
        assert_eq!(other.ask(join("lobby")).await["code"], "forbidden", "{shape}");
    }
    let mut service = server().service().connect("watch=none").await;
    service.join(&room_of(&alice), json!({})).await;
}

#[tokio::test]
async fn a_new_token_that_lacks_a_room_removes_the_member_at_once() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let (room, kept) = (room_of(&alice), room_of(&bob));
    let mut socket = joined(&alice, &room, json!({})).await;
    socket.join(&kept, json!({})).await;
    let mut other = joined(&bob, &room, json!({})).await;
    let claims = Claims::of(&alice.id).with("rooms", json!([kept]));
    socket.must(json!({"type": "token", "token": claims.sign(server().secret())})).await;
    let removed = socket.until(|frame| frame["type"] == "removed").await;
    assert_eq!(removed, json!({"type": "removed", "room": room}));
    other.until_room(&room, |held| held.users() == [&*bob.id]).await;
    assert_eq!(socket.ask(json!({"type": "join", "room": room})).await["code"], "forbidden");
    assert_eq!(socket.room(&kept).total, 1);
}

#[tokio::test]
async fn member_state_is_replaced_as_a_whole_and_belongs_to_the_member() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut first = joined(&alice, &room, json!({"state": {"a": 1}})).await;
    let own = first.room(&room).me.clone().expect("a listed member");
    let mut second = joined(&bob, &room, json!({})).await;
    first.must(json!({"type": "state", "room": room, "state": {"typing": true}})).await;
    let held = second.until_room(&room, |held| held.members[&own]["state"] != json!({"a": 1})).await;
    assert_eq!(held.members[&own]["state"], json!({"typing": true}));
    assert_eq!(first.join(&room, json!({"state": {"b": 2}})).await.as_ref(), Some(&own), "the same stay");
    second.until_room(&room, |held| held.members[&own]["state"] == json!({"b": 2})).await;
    let long = json!({"type": "state", "room": room, "state": {"x": "x".repeat(1_017)}});
    assert_eq!(first.ask(long).await["code"], "invalid_request");
    first.must(json!({"type": "state", "room": room, "state": {"x": "x".repeat(1_016)}})).await;
    let elsewhere = json!({"type": "state", "room": format!("{room}-2"), "state": {}});
    assert_eq!(first.ask(elsewhere).await["code"], "invalid_request");
}

#[tokio::test]
async fn no_room_frame_follows_a_leave_and_joining_again_creates_a_new_member() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut first = joined(&alice, &room, json!({})).await;
    let own = first.room(&room).me.clone();
    let mut second = joined(&bob, &room, json!({})).await;
    first.leave(&room).await;
    second.until_room(&room, |held| held.users() == [&*bob.id] && held.total == 1).await;
    second.must(json!({"type": "state", "room": room, "state": {"x": 1}})).await;
    assert!(first.fence().await.is_empty());
    first.leave(&room).await; // leaving twice changes nothing
    assert_ne!(first.join(&room, json!({})).await, own);
}

#[tokio::test]
async fn a_counted_member_appears_only_in_the_total() {
    let [alice, bob, carol] = members(server(), ["alice", "bob", "carol"]);
    let room = room_of(&alice);
    let mut first = joined(&alice, &room, json!({})).await;
    let mut counted = bob.connect("watch=none").await;
    assert_eq!(counted.join(&room, json!({"listed": false, "state": {}})).await, None);
    assert_eq!((counted.room(&room).users(), counted.room(&room).total), (vec![&*alice.id], 2));
    first.until_room(&room, |held| held.total == 2).await;
    let mut third = joined(&carol, &room, json!({"listed": false})).await;
    assert_eq!(third.room(&room).total, 3);
    assert!(third.join(&room, json!({})).await.is_some(), "it is listed from now on");
    for socket in [&mut first, &mut counted] {
        socket.until_room(&room, |held| held.users() == [&*alice.id, &*carol.id] && held.total == 3).await;
    }
    counted.close(Some(1000)).await;
    first.until_room(&room, |held| held.total == 2).await;
}

#[tokio::test]
async fn an_observer_watches_a_room_and_is_not_in_it() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut observer = bob.socket("session=false").await;
    for entry in [json!({"state": {}}), json!({"listed": true})] {
        let mut frame = entry;
        (frame["type"], frame["room"]) = (json!("join"), json!(room));
        assert_eq!(observer.ask(frame).await["code"], "invalid_request");
    }
    assert_eq!(observer.join(&room, json!({})).await, None);
    assert_eq!(observer.room(&room).total, 0);
    let _member = joined(&alice, &room, json!({})).await;
    observer.until_room(&room, |held| held.users() == [&*alice.id] && held.total == 1).await;
}

#[tokio::test]
async fn a_member_that_resumes_in_time_never_leaves_the_room() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let first = joined(&alice, &room, json!({"state": {"a": 1}})).await;
    let own = first.room(&room).me.clone();
    let mut other = joined(&bob, &room, json!({})).await;
    let resume = first.resume();
    drop(first);
    let mut back = alice.connect(&format!("watch=none&resume={resume}")).await;
    assert_eq!(back.welcome["resumed"], true);
    assert_eq!(back.join(&room, json!({"state": {"a": 2}})).await, own, "the member stays");
    let changed = other.until(|frame| frame["type"] == "room").await;
    assert_eq!((&changed["joined"], &changed["left"]), (&json!([]), &json!([])), "others see a new state at most");
    assert_eq!(changed["changed"], json!([{"member": own, "state": {"a": 2}}]));
}

#[tokio::test]
async fn a_lost_member_leaves_after_the_grace_period_and_a_closing_one_immediately() {
    let [alice, bob, carol] = members(brief(), ["alice", "bob", "carol"]);
    let room = room_of(&alice);
    let mut stays = joined(&alice, &room, json!({})).await;
    let (lost, closing) = (joined(&bob, &room, json!({})).await, joined(&carol, &room, json!({})).await);
    stays.until_room(&room, |held| held.total == 3).await;
    closing.close(Some(1000)).await;
    stays.until_room(&room, |held| held.users() == [&*alice.id, &*bob.id]).await;
    drop(lost);
    let held = stays.until_room(&room, |held| held.users() == [&*alice.id]).await;
    assert_eq!(held.total, 1);
}

#[tokio::test]
async fn a_member_that_has_left_is_excluded_from_later_totals() {
    let [alice] = members(server(), ["alice"]);
    let room = room_of(&alice);
    for entry in [json!({}), json!({"listed": false})] {
        let mut socket = joined(&alice, &room, entry).await;
        socket.leave(&room).await;
        assert_eq!(server().service().get(&format!("/v1/rooms/{room}")).await.must(200)["total"], 0);
    }
}

#[tokio::test]
async fn a_session_resumed_with_a_token_that_lacks_the_room_is_removed_at_once() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let first = joined(&alice, &room, json!({})).await;
    let mut other = joined(&bob, &room, json!({})).await;
    let resume = first.resume();
    drop(first); // its grace is longer than this test
    let lesser = server().holder(&alice.id, Claims::of(&alice.id).sign(server().secret()));
    let mut back = lesser.connect(&format!("watch=none&resume={resume}")).await;
    assert_eq!(back.welcome["resumed"], true);
    assert_eq!(back.ask(json!({"type": "join", "room": room})).await["code"], "forbidden");
    other.until_room(&room, |held| held.users() == [&*bob.id]).await;
}

#[tokio::test]
async fn a_session_that_ends_elsewhere_leaves_its_rooms() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut stays = joined(&alice, &room, json!({})).await;
    let lost = joined(&bob, &room, json!({})).await;
    stays.until_room(&room, |held| held.total == 2).await;
    let session = lost.session().to_owned();
    drop(lost); // its grace is longer than this test
    bob.close(&session).await;
    stays.until_room(&room, |held| held.total == 1).await;
}

#[tokio::test]
async fn invisible_users_are_neither_listed_nor_counted() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut other = joined(&bob, &room, json!({})).await;
    let mut own = joined(&alice, &room, json!({})).await;
    let before = own.room(&room).me.clone();
    other.until_room(&room, |held| held.total == 2).await;
    alice.set_status(json!({"status": "invisible"})).await;
    other.until_room(&room, |held| held.users() == [&*bob.id] && held.total == 1).await;
    let anew = own.until(|frame| frame["type"] == "members").await;
    assert_eq!((&anew["id"], &anew["me"], &anew["total"]), (&Value::Null, &Value::Null, &json!(1)));
    let mut second = alice.connect("watch=none").await;
    assert_eq!(second.join(&room, json!({})).await, None, "no join shows the user either");
    assert_eq!(second.room(&room).users(), [&*bob.id]);
    second.close(Some(1000)).await;
    alice.set_status(json!({"status": "online"})).await;
    other.until_room(&room, |held| held.total == 2).await;
    let back = own.until_room(&room, |held| held.me.is_some()).await;
    assert_ne!(back.me, before, "a new member");
}

#[tokio::test]
async fn a_device_is_unknown_where_its_user_hides_devices() {
    let [alice] = members(server(), ["alice"]);
    let room = room_of(&alice);
    let _ = alice.put("/v1/users/me/privacy", json!({"devices": "nobody"})).await.must(200);
    let socket = joined(&alice, &room, json!({})).await;
    let held = socket.room(&room);
    assert_eq!(held.members[held.me.as_ref().expect("a listed member")]["device"], "unknown");
}

#[tokio::test]
async fn hiding_devices_also_counts_for_rooms_that_were_joined_before() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let _own = joined(&alice, &room, json!({})).await;
    let mut other = joined(&bob, &room, json!({})).await;
    for (devices, shown) in [("nobody", "unknown"), ("contacts", "web")] {
        let _ = alice.put("/v1/users/me/privacy", json!({"devices": devices})).await.must(200);
        let is_shown = |member: &Value| member["user"] == alice.id && member["device"] == shown;
        other.until_room(&room, |held| held.total == 2 && held.members.values().any(is_shown)).await;
    }
}

#[tokio::test]
async fn blocks_do_not_matter_in_a_room() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let _ = alice.put_bare(&format!("/v1/users/me/blocks/{}", bob.id)).await.must(204);
    let _first = joined(&alice, &room, json!({})).await;
    let second = joined(&bob, &room, json!({})).await;
    assert_eq!(second.room(&room).users(), [&*alice.id, &*bob.id]);
}

#[tokio::test]
async fn a_join_beyond_the_member_limit_or_the_room_limit_is_rejected() {
    let [alice, bob, carol] = members(open(), ["alice", "bob", "carol"]);
    let room = room_of(&alice);
    let _others = [joined(&alice, &room, json!({})).await, joined(&bob, &room, json!({})).await];
    let mut third = carol.connect("watch=none").await;
    assert_eq!(third.ask(json!({"type": "join", "room": room})).await["code"], "limit_exceeded");
    assert_eq!(third.join(&room, json!({"listed": false})).await, None, "there is room for the audience");
    assert_eq!(third.room(&room).total, 3);
    for n in 1..3 {
        third.join(&format!("{room}-{n}"), json!({})).await;
    }
    assert_eq!(third.ask(json!({"type": "join", "room": format!("{room}-3")})).await["code"], "limit_exceeded");
    third.leave(&room).await;
    third.join(&format!("{room}-3"), json!({})).await;
}

#[tokio::test]
async fn room_frames_are_validated_strictly() {
    let [alice] = members(server(), ["alice"]);
    let mut socket = alice.connect("watch=none").await;
    for bad in [
        json!({"type": "join"}),
        json!({"type": "join", "room": "query"}),
        json!({"type": "join", "room": "a b"}),
        json!({"type": "join", "room": "a", "state": []}),
        json!({"type": "join", "room": "a", "listed": "yes"}),
        json!({"type": "join", "room": "a", "extra": 1}),
        json!({"type": "state", "state": {}}),
        json!({"type": "state", "room": "a"}),
        json!({"type": "leave"}),
    ] {
        assert_eq!(socket.ask(bad.clone()).await["code"], "invalid_request", "{bad}");
    }
}

#[tokio::test]
async fn a_user_removed_by_a_service_leaves_at_once_and_may_join_again() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut devices = [joined(&alice, &room, json!({})).await, joined(&alice, &room, json!({"listed": false})).await];
    let mut other = joined(&bob, &room, json!({})).await;
    let path = format!("/v1/rooms/{room}/users/{}", alice.id);
    bob.delete(&path).await.problem(403, "forbidden");
    let _ = server().service().delete(&path).await.must(204);
    for socket in &mut devices {
        socket.until(|frame| frame["type"] == "removed").await;
    }
    other.until_room(&room, |held| held.users() == [&*bob.id]).await;
    eventually("the total follows", async || {
        let found = server().service().get(&format!("/v1/rooms/{room}")).await.must(200);
        (found["total"] == 1).then_some(())
    })
    .await;
    assert!(devices[0].join(&room, json!({})).await.is_some());
}
