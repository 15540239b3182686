//! The frames `follow`, `unfollow`, `roster`, `group` and `unfollowed`, in small groups.

use super::{
    super::open, FOLLOWED_MAX, OBSERVER, change, follower, hide, members, server, set_status, set_text, until_listed,
};
use futures::future::join_all;
use rollcall_tests::{Client, Socket, befriend};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;

fn follow(group: &str) -> Value {
    json!({"type": "follow", "group": group})
}

async fn online<const N: usize>(names: [&str; N]) -> ([Client; N], String) {
    let (users, group) = members(names).await;
    join_all(users.iter().map(|user| user.open("web", "active"))).await;
    (users, group)
}

/// Checks that the next frame is `gone` for `user` and nothing else.
async fn assert_gone(socket: &mut Socket, group: &str, user: &Client, online: u64) {
    let expected = json!({"type": "group", "group": group, "presences": [], "gone": [user.id], "online": online});
    assert_eq!(socket.frame().await, expected);
}

/// Checks that the next frame is the current presence of `user` and nothing else.
async fn assert_listed(socket: &mut Socket, group: &str, user: &Client, online: u64) {
    let presence = user.sees("me").await;
    let expected = json!({"type": "group", "group": group, "presences": [presence], "gone": [], "online": online});
    assert_eq!(socket.frame().await, expected);
}

#[tokio::test]
async fn a_roster_has_the_visible_members_who_are_not_offline_and_the_viewer() {
    let (users, group) = members(["a-viewer", "b-away", "c-dnd", "d-invisible", "e-left", "f-never"]).await;
    let [viewer, away, dnd, invisible, left, _] = &users;
    let [friend] = server().people(["friend"]);
    befriend(viewer, &friend).await;
    away.open("web", "idle").await;
    for (user, status) in [(dnd, "dnd"), (invisible, "invisible"), (&friend, "online")] {
        user.open("web", "active").await;
        user.set_status(json!({"status": status})).await;
    }
    left.close(&left.open("web", "active").await).await;
    let mut socket = viewer.connect("watch=none").await;
    let expected = join_all([viewer, away, dnd].map(|user| user.sees("me"))).await;
    for id in [7, 8] {
        socket.send(&json!({"type": "follow", "id": id, "group": group})).await;
        let mut roster = socket.frame().await;
        roster["presences"].as_array_mut().expect("a list").sort_by_key(|presence| presence["user"].to_string());
        let whole = json!({"type": "roster", "id": id, "group": group, "presences": expected, "online": 3,
            "complete": true, "more": false});
        assert_eq!(roster, whole);
    }
    socket.send(&follow(&group)).await;
    let roster = socket.frame().await;
    assert_eq!((&roster["type"], &roster["id"]), (&json!("roster"), &Value::Null));
    set_text(&dnd.id, "once").await;
    assert_listed(&mut socket, &group, dnd, 3).await;
    assert!(socket.fence().await.is_empty(), "following three times delivers a change once");
}

#[tokio::test]
async fn only_members_and_services_may_follow_and_outsiders_cannot_learn_if_a_group_exists() {
    // Even where everyone may see everyone.
    for stage in [server(), open()] {
        let ([alice, eve], service) = (stage.people(["alice", "eve"]), stage.service());
        let group = format!("of-{}", alice.id);
        hide(&eve).await;
        let (mut outsider, mut backend) = (eve.connect(OBSERVER).await, service.connect(OBSERVER).await);
        let unknown = outsider.ask(follow(&group)).await;
        assert_eq!((&unknown["type"], &unknown["code"]), (&json!("error"), &json!("forbidden")));
        assert_eq!(backend.follow(&group).await["online"], 0);
        alice.open("web", "active").await;
        let _ = service.put_bare(&format!("/v1/groups/{group}/members/{}", alice.id)).await.must(204);
        assert_listed(&mut backend, &group, &alice, 1).await;
        let known = outsider.ask(follow(&group)).await;
        assert_eq!((&known["code"], &known["detail"]), (&unknown["code"], &unknown["detail"]));
        let _ = service.put_bare(&format!("/v1/groups/{group}/members/{}", eve.id)).await.must(204);
        assert_eq!(outsider.follow(&group).await["online"], 1, "an acknowledged membership counts at once");
    }
}

#[tokio::test]
async fn a_malformed_frame_names_its_field() {
    let mut socket = server().service().connect(OBSERVER).await;
    for kind in ["follow", "unfollow"] {
        for (frame, field) in [
            (json!({"type": kind}), "group"),
            (json!({"type": kind, "group": "a:b"}), "group"),
            (json!({"type": kind, "group": ["a"]}), "group"),
            (json!({"type": kind, "group": "a", "other": 1}), "other"),
        ] {
            let error = socket.ask(frame).await;
            assert_eq!(error["code"], "invalid_request", "{error}");
            assert!(error["detail"].as_str().is_some_and(|detail| detail.starts_with(field)), "{error}");
        }
    }
}

#[tokio::test]
async fn a_connection_follows_a_limited_number_of_groups() {
    let [alice] = server().people(["alice"]);
    let groups: Vec<_> = (0..=FOLLOWED_MAX).map(|n| format!("of-{}-{n}", alice.id)).collect();
    join_all(groups.iter().map(async |group| change(group, "add", &[&alice.id]).await)).await;
    let (mut socket, extra) = (alice.connect(OBSERVER).await, &groups[FOLLOWED_MAX]);
    assert_eq!(socket.ask(follow("of-others")).await["code"], "forbidden");
    for group in &groups[..FOLLOWED_MAX] {
        socket.follow(group).await;
    }
    assert_eq!(socket.ask(follow(extra)).await["code"], "limit_exceeded");
    socket.follow(&groups[0]).await;
    follower(&alice, extra).await;
    socket.unfollow(&groups[0]).await;
    socket.follow(extra).await;
    change(extra, "remove", &[&alice.id]).await;
    socket.until(|frame| frame["type"] == "unfollowed").await;
    socket.follow(&groups[0]).await;
}

#[tokio::test]
async fn offline_invisible_removed_blocked_and_deleted_members_are_gone_in_the_same_way() {
    let ([alice, bob], group) = members(["alice", "bob"]).await;
    hide(&bob).await;
    let mut socket = follower(&bob, &group).await;
    let session = alice.open("web", "active").await;
    assert_listed(&mut socket, &group, &alice, 1).await;
    alice.close(&session).await;
    assert_gone(&mut socket, &group, &alice, 0).await;
    alice.open("web", "idle").await;
    assert_listed(&mut socket, &group, &alice, 1).await;
    alice.set_status(json!({"status": "invisible"})).await;
    assert_gone(&mut socket, &group, &alice, 0).await;
    set_text(&alice.id, "back").await;
    assert_listed(&mut socket, &group, &alice, 1).await;
    change(&group, "remove", &[&alice.id]).await;
    assert_gone(&mut socket, &group, &alice, 0).await;
    change(&group, "add", &[&alice.id]).await;
    assert_listed(&mut socket, &group, &alice, 1).await;
    for (blocker, blocked) in [(&alice, &bob), (&bob, &alice)] {
        let block = format!("/v1/users/me/blocks/{}", blocked.id);
        let _ = blocker.put_bare(&block).await.must(204);
        assert_gone(&mut socket, &group, &alice, 0).await;
        let _ = blocker.delete(&block).await.must(204);
        assert_listed(&mut socket, &group, &alice, 1).await;
    }
    let _ = server().service().delete(&format!("/v1/users/{}", alice.id)).await.must(204);
    assert_gone(&mut socket, &group, &alice, 0).await;
}

#[tokio::test]
async fn blocked_members_cause_no_frame_and_a_service_sees_them() {
    let ([blocked, blocker, other, viewer], group) = online(["a-blocked", "b-blocker", "c-other", "d-viewer"]).await;
    for (user, target) in [(&viewer, &blocked), (&blocker, &viewer)] {
        let _ = user.put_bare(&format!("/v1/users/me/blocks/{}", target.id)).await.must(204);
    }
    let mut socket = follower(&viewer.at_one_node(), &group).await;
    assert_eq!(socket.roster(&group).users(), [&other.id, &viewer.id]);
    let service = Client::new(&viewer.address, "", server().service().token);
    let mut backend = follower(&service, &group).await;
    assert_eq!(backend.roster(&group).online, 4);
    for hidden in [&blocked, &blocker] {
        until_listed(&mut backend, &group, &set_text(&hidden.id, "secret").await).await;
        hidden.set_status(json!({"status": "invisible"})).await;
        backend.until_roster(&group, |roster| roster.of(&hidden.id).is_null()).await;
    }
    set_text(&other.id, "public").await;
    assert_listed(&mut socket, &group, &other, 2).await;
}

#[tokio::test]
async fn no_change_reaches_a_roster_after_the_member_has_left_even_if_it_stays_visible() {
    let ([alice, bob], group) = online(["alice", "bob"]).await;
    befriend(&alice, &bob).await;
    let mut socket = follower(&bob, &group).await;
    for _ in 0..5 {
        change(&group, "remove", &[&alice.id]).await;
        set_text(&alice.id, "secret").await;
        assert_gone(&mut socket, &group, &alice, 1).await;
        set_text(&alice.id, "public").await;
        change(&group, "add", &[&alice.id]).await;
        assert_listed(&mut socket, &group, &alice, 2).await;
    }
}

#[tokio::test]
async fn nothing_about_a_group_follows_unfollow_or_unfollowed() {
    for is_removed in [false, true] {
        let ([alice, bob], group) = online(["alice", "bob"]).await;
        let other = format!("{group}-2");
        change(&other, "add", &[&alice.id, &bob.id]).await;
        let mut socket = follower(&bob, &group).await;
        socket.follow(&other).await;
        if is_removed {
            change(&group, "remove", &[&bob.id]).await;
            let unfollowed = socket.until(|frame| frame["type"] == "unfollowed").await;
            assert_eq!(unfollowed, json!({"type": "unfollowed", "group": group}));
            assert_eq!(socket.ask(follow(&group)).await["code"], "forbidden");
            change(&group, "add", &[&bob.id]).await;
        }
        // For a group that is not followed, the response is `ok` too.
        socket.unfollow(if is_removed { "of-others" } else { &group }).await;
        let changed = set_text(&alice.id, "changed").await;
        assert_listed(&mut socket, &other, &alice, 2).await;
        assert!(socket.fence().await.is_empty());
        socket.follow(&group).await;
        until_listed(&mut socket, &group, &changed).await;
    }
}

#[tokio::test]
async fn deleting_a_group_unfollows_its_members_and_empties_the_roster_of_a_service() {
    let ([_, bob], group) = online(["alice", "bob"]).await;
    let (mut socket, mut backend) = (follower(&bob, &group).await, follower(&server().service(), &group).await);
    let _ = server().service().delete(&format!("/v1/groups/{group}")).await.must(204);
    socket.until(|frame| frame["type"] == "unfollowed").await;
    backend.until_roster(&group, |roster| roster.online == 0).await;
    change(&group, "add", &[&bob.id]).await;
    assert_listed(&mut backend, &group, &bob, 1).await;
}

#[tokio::test]
async fn a_resumed_session_follows_nothing_until_it_sends_follow_again() {
    let ([alice, bob], group) = online(["alice", "bob"]).await;
    let mut first = bob.connect("watch=none").await;
    first.follow(&group).await;
    let query = format!("watch=none&resume={}", first.resume());
    drop(first);
    let mut socket = bob.connect(&query).await;
    assert_eq!(socket.welcome["resumed"], true);
    socket.watch(json!([alice.id])).await;
    let changed = set_text(&alice.id, "changed").await;
    assert_eq!(socket.frame().await, json!({"type": "presence", "presences": [changed]}));
    assert!(socket.fence().await.is_empty());
    socket.follow(&group).await;
    until_listed(&mut socket, &group, &changed).await;
    // A watch and a roster are independent.
    socket.must(json!({"type": "unwatch", "users": [alice.id]})).await;
    until_listed(&mut socket, &group, &set_text(&alice.id, "again").await).await;
}

#[tokio::test]
async fn a_slow_reader_gets_the_missed_changes_coalesced() {
    /// Changes of 2 KB each. Less than half of them fit into the buffers between the server and the reader.
    const CHANGES: usize = 200;
    /// Half of the time after which the server closes a connection that is not read. A slow machine makes fewer changes.
    const UNREAD_MAX: Duration = Duration::from_secs(15);
    let ([alice, bob, leaver], group) = online(["alice", "bob", "leaver"]).await;
    let tcp = TcpSocket::new_v4().expect("a socket");
    tcp.set_recv_buffer_size(4 * 1_024).expect("a small buffer");
    let stream = tcp.connect(bob.address.parse().expect("an address")).await.expect("a connection");
    let opened = Socket::open_on(stream, OBSERVER, &[("authorization", &format!("Bearer {}", bob.token))]).await;
    let mut slow = opened.expect("an upgrade");
    slow.take_welcome().await;
    slow.follow(&group).await;
    let mut fast = follower(&bob.at_one_node(), &group).await;
    let meta = json!({"filler": "x".repeat(2_000)});
    let began = Instant::now();
    for number in (0..CHANGES).take_while(|_| began.elapsed() < UNREAD_MAX) {
        let status = json!({"status": "dnd", "text": number.to_string(), "meta": meta});
        until_listed(&mut fast, &group, &alice.set_status(status).await["presence"]).await;
    }
    set_status(&leaver.id, json!({"status": "invisible"})).await;
    fast.until_roster(&group, |roster| roster.online == 2).await;
    let frames = slow.until_roster(&group, |roster| roster == fast.roster(&group)).await;
    assert!(frames.len() < CHANGES / 2, "{} frames were queued", frames.len());
    assert!(slow.fence().await.is_empty());
}
