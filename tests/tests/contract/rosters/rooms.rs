//! Rooms that `auth.rooms` permits to the members of a group.

use super::{OBSERVER, change, members, server};
use rollcall_tests::{Claims, Client, Socket};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{net::TcpSocket, time::timeout};

/// The same user, with a token whose claim has these rooms.
fn with_claim(user: &Client, rooms: &[&str]) -> Client {
    server().holder(&user.id, Claims::of(&user.id).with("rooms", rooms).sign(server().secret()))
}

async fn assert_forbidden(socket: &mut Socket, room: &str) {
    let error = socket.ask(json!({"type": "join", "room": room})).await;
    assert_eq!(error["code"], "forbidden", "{room}: {error}");
}

/// Reads `count` frames `removed`, checks that no other follows, and returns their rooms, sorted.
async fn removed(socket: &mut Socket, count: usize) -> Vec<String> {
    let mut rooms = Vec::new();
    while rooms.len() < count {
        let frame = socket.until(|frame| frame["type"] == "removed").await;
        rooms.push(frame["room"].as_str().expect("a room").to_owned());
    }
    let later: Vec<Value> = socket.fence().await;
    assert!(later.iter().all(|frame| frame["type"] != "removed"), "{later:?}");
    rooms.sort();
    rooms
}

#[tokio::test]
async fn members_meet_in_the_rooms_of_their_group() {
    let ([alice, bob], group) = members(["alice", "bob"]).await;
    let (mut of_alice, mut of_bob) = (alice.connect("watch=none").await, bob.connect("watch=none").await);
    let mut observer = bob.socket(OBSERVER).await;
    for room in [format!("team:{group}:open:design"), format!("team:{group}:general")] {
        for socket in [&mut of_alice, &mut of_bob, &mut observer] {
            socket.join(&room, json!({})).await;
        }
        observer.until_room(&room, |held| held.users() == [&alice.id, &bob.id]).await;
    }
}

#[tokio::test]
async fn a_group_permits_no_room_of_another_group_and_none_outside_the_patterns() {
    let ([_], group) = members(["alice"]).await;
    let [eve] = server().people(["eve"]);
    let mut socket = eve.connect("watch=none").await;
    assert_forbidden(&mut socket, &format!("team:{group}:general")).await;
    socket.join("lobby", json!({})).await;
    // Names that begin or continue the other group's, or that occur in its rooms.
    let own = format!("{group}-2");
    for name in [&own, &group[..group.len() - 1], "team", "open"] {
        change(name, "add", &[&eve.id]).await;
    }
    socket.join(&format!("team:{own}:general"), json!({})).await;
    for room in [
        format!("team:{group}:general"),
        format!("team:{group}:open:design"),
        format!("team:{group}:open:{own}:general"),
        format!("team:{group}:open:team:{own}:open:design"),
        format!("team:{own}:private:design"),
        format!("team:{own}:general:2"),
        format!("team:{own}"),
        format!("{own}:open:design"),
    ] {
        assert_forbidden(&mut socket, &room).await;
    }
}

#[tokio::test]
async fn leaving_a_group_removes_a_member_from_the_rooms_that_nothing_else_permits() {
    let ([alice, bob], group) = members(["alice", "bob"]).await;
    let other = format!("{group}-2");
    change(&other, "add", &[&alice.id]).await;
    let lost = [format!("team:{group}:general"), format!("team:{group}:open:design")];
    let kept = [format!("team:{group}:open:guests"), format!("team:{other}:general"), "lobby".to_owned()];
    let guest = with_claim(&alice, &[&kept[0]]);
    let (mut member, mut observer) = (guest.connect("watch=none").await, guest.socket(OBSERVER).await);
    for room in lost.iter().chain(&kept) {
        member.join(room, json!({})).await;
        observer.join(room, json!({})).await;
    }
    let mut colleague = bob.socket(OBSERVER).await;
    colleague.join(&lost[0], json!({})).await;
    colleague.until_room(&lost[0], |held| held.total == 1).await;

    change(&group, "remove", &[&alice.id]).await;
    for socket in [&mut member, &mut observer] {
        assert_eq!(removed(socket, lost.len()).await, lost);
        assert_forbidden(socket, &lost[0]).await;
    }
    colleague.until_room(&lost[0], |held| held.total == 0).await;
    for room in &kept {
        member.must(json!({"type": "state", "room": room, "state": {"typing": true}})).await;
    }
    change(&group, "add", &[&alice.id]).await;
    member.join(&lost[0], json!({})).await;
}

#[tokio::test]
async fn a_room_that_a_new_token_lacks_is_kept_for_as_long_as_the_group_permits_it() {
    let ([alice], group) = members(["alice"]).await;
    let rooms = [format!("team:{group}:general"), format!("team:{group}:private")];
    let mut socket = with_claim(&alice, &[&rooms[0], &rooms[1]]).connect("watch=none").await;
    for room in &rooms {
        socket.join(room, json!({})).await;
    }
    socket.send(&json!({"type": "token", "token": alice.token})).await;
    assert_eq!(removed(&mut socket, 1).await, rooms[1..]);
    socket.must(json!({"type": "state", "room": rooms[0], "state": {"typing": true}})).await;
    change(&group, "remove", &[&alice.id]).await;
    assert_eq!(removed(&mut socket, 1).await, rooms[..1]);
}

/// A member of `room` with more unread responses than the buffers of its connection hold.
async fn blocked_member(user: &Client, room: &str) -> Socket {
    let tcp = TcpSocket::new_v4().expect("a socket");
    tcp.set_recv_buffer_size(4_096).expect("a small buffer");
    let stream = tcp.connect(user.address.parse().expect("an address")).await.expect("a connection");
    let bearer = format!("Bearer {}", user.token);
    let mut socket = Socket::open_on(stream, "watch=none", &[("authorization", &bearer)]).await.expect("an upgrade");
    socket.take_welcome().await;
    socket.join(room, json!({})).await;
    let users: Vec<String> = (0..500).map(|n| format!("{n:0>120}")).collect();
    for id in 100..104 {
        socket.send(&json!({"type": "watch", "id": id, "users": users})).await;
    }
    socket
}

#[tokio::test]
async fn a_removal_does_not_wait_for_a_client_that_does_not_read_or_is_gone() {
    /// Shorter than the write timeout and the grace period, which would remove these members too.
    const DEADLINE: Duration = Duration::from_secs(20);
    let ([blocked, deleted, gone, colleague], group) = members(["alice", "bob", "carol", "dave"]).await;
    let room = format!("team:{group}:general");
    let (mut socket, _open) = (blocked_member(&blocked, &room).await, blocked_member(&deleted, &room).await);
    gone.connect("watch=none").await.join(&room, json!({})).await;
    // The same work on a connection that is read, so that the others have filled their buffers when it is done.
    let mut observer = blocked_member(&colleague, &room).await;
    observer.fence().await;
    observer.until_room(&room, |held| held.total == 4).await;

    change(&group, "remove", &[&blocked.id, &gone.id]).await;
    let _ = server().service().delete(&format!("/v1/users/{}", deleted.id)).await.must(204);
    let left = timeout(DEADLINE, observer.until_room(&room, |held| held.total == 1)).await;
    assert!(left.is_ok(), "still listed: {:?}", observer.room(&room).users());
    assert_eq!(removed(&mut socket, 1).await, [room]);
}
