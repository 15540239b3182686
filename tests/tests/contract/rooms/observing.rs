//! A connection with a session observes rooms without being in them.

use super::{
    members::{joined, members, room_of},
    open, usual as server,
};
use rollcall_tests::{Client, Socket};
use serde_json::{Value, json};

fn observe(room: &str) -> Value {
    json!({"type": "join", "room": room, "observe": true})
}

async fn observing(user: &Client, room: &str) -> Socket {
    joined(user, room, json!({"observe": true})).await
}

async fn total(room: &str) -> Value {
    server().service().get(&format!("/v1/rooms/{room}?invisible=true")).await.must(200)["total"].take()
}

#[tokio::test]
async fn an_observer_gets_the_changes_and_needs_the_claim() {
    let [alice, bob] = members(server(), ["alice", "bob"]);
    let room = room_of(&alice);
    let mut observer = observing(&bob, &room).await;
    assert_eq!((observer.room(&room).me.clone(), total(&room).await), (None, json!(0)));
    let mut member = joined(&alice, &room, json!({})).await;
    observer.until_room(&room, |held| held.users() == [&*alice.id] && held.total == 1).await;
    member.leave(&room).await;
    observer.until_room(&room, |held| held.total == 0).await;
    for (field, value, code) in [
        ("state", json!({}), "invalid_request"),
        ("listed", json!(true), "invalid_request"),
        ("resume", json!(true), "conflict"),
    ] {
        let mut frame = observe(&room);
        frame[field] = value;
        assert_eq!(observer.ask(frame).await["code"], code, "{field}");
    }
    assert_eq!(observer.ask(json!({"type": "state", "room": room, "state": {}})).await["code"], "invalid_request");
    let [stranger] = server().people(["stranger"]);
    assert_eq!(stranger.connect("watch=none").await.ask(observe(&room)).await["code"], "forbidden");
    let _ = server().service().delete(&format!("/v1/rooms/{room}/users/{}", bob.id)).await.must(204);
    observer.until(|frame| frame["type"] == "removed").await;
    let mut rejoin = observe(&room);
    (rejoin["resume"], rejoin["recreate"]) = (json!(true), json!(true));
    assert_eq!(observer.ask(rejoin).await["code"], "conflict");
}

#[tokio::test]
async fn a_later_join_switches_between_a_member_and_an_observer() {
    for (status, listed) in [("online", true), ("online", false), ("invisible", true)] {
        let [alice, bob] = members(server(), ["alice", "bob"]);
        alice.set_status(json!({"status": status})).await;
        let room = room_of(&alice);
        let mut socket = observing(&alice, &room).await;
        socket.join(&room, json!({"listed": listed})).await;
        assert_eq!(total(&room).await, 1);
        assert_eq!(socket.join(&room, json!({"observe": true})).await, None);
        assert_eq!((total(&room).await, socket.room(&room).total), (json!(0), 0), "{status}, {listed}");
        // A change of its user must not bring the member back.
        alice.set_status(json!({"status": "online"})).await;
        let _member = joined(&bob, &room, json!({})).await;
        socket.until_room(&room, |held| held.users() == [&*bob.id] && held.total == 1).await;
    }
}

#[tokio::test]
async fn observing_after_a_resume_ends_the_membership_of_the_lost_connection() {
    let [alice] = members(server(), ["alice"]);
    let room = room_of(&alice);
    let resume = joined(&alice, &room, json!({})).await.resume();
    let mut socket = alice.connect(&format!("watch=none&resume={resume}")).await;
    assert_eq!((&socket.welcome["resumed"], total(&room).await), (&json!(true), json!(1)));
    socket.join(&room, json!({"observe": true})).await;
    assert_eq!(total(&room).await, 0);
}

#[tokio::test]
async fn observed_rooms_have_their_own_limit() {
    let [alice] = members(open(), ["alice"]);
    let mut socket = alice.connect("watch=none").await;
    let room = |number: usize| format!("{}-{number}", room_of(&alice));
    for number in 0..7 {
        socket.join(&room(number), json!({"observe": number < 4})).await;
    }
    for frame in [observe(&room(7)), observe(&room(4)), json!({"type": "join", "room": room(0)})] {
        assert_eq!(socket.ask(frame).await["code"], "limit_exceeded");
    }
    socket.join(&room(1), json!({"observe": true})).await;
    socket.leave(&room(1)).await;
    socket.join(&room(4), json!({"observe": true})).await;
    assert!(socket.join(&room(0), json!({})).await.is_some());
}

#[tokio::test]
async fn a_connection_without_a_session_has_the_limit_of_observed_rooms() {
    let [alice] = members(open(), ["alice"]);
    let mut socket = alice.socket("session=false").await;
    let room = |number: usize| format!("{}-{number}", room_of(&alice));
    for number in 0..4 {
        socket.join(&room(number), json!({})).await;
    }
    for frame in [observe(&room(4)), json!({"type": "join", "room": room(4)})] {
        assert_eq!(socket.ask(frame).await["code"], "limit_exceeded");
    }
}

#[tokio::test]
async fn a_query_names_the_first_20_distinct_users() {
    let [hidden, counted, observer, twice] = members(server(), ["hidden", "counted", "observer", "twice"]);
    let room = room_of(&hidden);
    hidden.set_status(json!({"status": "invisible"})).await;
    let mut sockets = vec![observing(&observer, &room).await];
    for (user, listed) in [(&hidden, true), (&counted, false), (&twice, true), (&twice, true)] {
        sockets.push(joined(user, &room, json!({"listed": listed})).await);
    }
    let query = async |users: bool| {
        let body = json!({"rooms": [room, "nobody-is-here"], "users": users});
        server().service().post("/v1/rooms/query", body).await.must(200)["rooms"].take()
    };
    let rooms = query(true).await;
    assert_eq!(
        (&rooms[0]["total"], &rooms[0]["users"], &rooms[1]["users"]),
        (&json!(3), &json!([twice.id]), &json!([]))
    );
    assert_eq!(query(false).await[0].get("users"), None);
    for user in members(server(), ["viewer"; 20]) {
        sockets.push(joined(&user, &room, json!({})).await);
    }
    let mut expected = Vec::new();
    for member in server().service().get(&format!("/v1/rooms/{room}")).await.must(200)["members"].as_array().unwrap() {
        expected.extend(Some(member["user"].clone()).filter(|user| !expected.contains(user)));
    }
    assert_eq!((expected.len(), &query(true).await[0]["users"]), (21, &json!(expected[..20])));
}
