//! What room events say, and which changes cause one.

use super::{Backend, CALLS, connect, enter, join, turn_invisible};
use rollcall_tests::{Server, eventually, now_ms};
use serde_json::json;

#[tokio::test]
async fn events_describe_the_listed_users_of_named_rooms() {
    let backend = Backend::accepting().await;
    let server = backend.launch(&[CALLS[0], r#"rooms = ["call-*", "lobby"]"#]).start();
    backend.until_synced(1).await;
    let _outside = enter(&server, "outside", &["chat-1", "lobby-2", "call", "recall-1"]).await;
    let _inside = enter(&server, "inside", &["lobby"]).await;
    backend.until_users("lobby", &["inside"]).await;

    events_are_about_users_not_tabs(&backend, &server).await;
    invisible_users_are_included(&backend, &server).await;
    counted_members_are_not_included(&backend, &server).await;
    state_causes_no_event(&backend, &server).await;
    removed_and_deleted_users_exit(&backend, &server).await;

    for change in backend.changes() {
        assert!(change.room.starts_with("call-") || change.room == "lobby", "{change:?}");
    }
    let posted = backend.receiver.posted();
    assert_eq!(posted[0].body["type"], "room.reset");
    for body in posted.iter().map(|posted| &posted.body) {
        let data = match body["type"].as_str() {
            Some("room.reset" | "room.synced") => json!({}),
            Some("room.changed") => json!({"changes": body["data"]["changes"]}),
            _ => panic!("not a room event: {body}"),
        };
        assert_eq!(*body, json!({"type": body["type"], "timestamp": body["timestamp"], "data": data}));
        assert!(body["timestamp"].as_str().is_some_and(|at| at.len() == 20 && at.ends_with('Z')), "{body}");
    }
}

/// The distinct changes of a room in the order of their versions: user, `present` and `users`.
fn steps(backend: &Backend, room: &str) -> Vec<String> {
    let mut changes = backend.changes();
    changes.retain(|change| change.room == room);
    changes.sort_by_key(|change| change.version);
    changes.dedup();
    changes.iter().map(|change| format!("{} {} {}", change.user, change.present, change.users)).collect()
}

async fn events_are_about_users_not_tabs(backend: &Backend, server: &Server) {
    let (room, began) = ("call-tabs", now_ms());
    let mut first_tab = enter(server, "ann", &[room]).await;
    let joined = backend.until_users(room, &["ann"]).await;
    assert!((began..=now_ms()).contains(&joined.at), "{joined:?}");
    let second_tab = enter(server, "ann", &[room]).await;
    let mut bob = enter(server, "bob", &[room]).await;
    backend.until_users(room, &["ann", "bob"]).await;
    first_tab.leave(room).await;
    bob.leave(room).await;
    backend.until_users(room, &["ann"]).await;
    second_tab.close(Some(1000)).await;
    let emptied = backend.until_users(room, &[]).await;
    let _cy = enter(server, "cy", &[room]).await;
    assert!(backend.until_users(room, &["cy"]).await.version > emptied.version, "versions outlive an empty room");
    assert_eq!(steps(backend, room), ["ann true 1", "bob true 2", "bob false 1", "ann false 0", "cy true 1"]);
}

async fn invisible_users_are_included(backend: &Backend, server: &Server) {
    let room = "call-invisible";
    turn_invisible(server, "ghost").await;
    let mut ghost = enter(server, "ghost", &[room]).await;
    backend.until_users(room, &["ghost"]).await;
    let mut fading = enter(server, "fading", &[room]).await;
    backend.until_users(room, &["fading", "ghost"]).await;
    turn_invisible(server, "fading").await;
    fading.until_room(room, |held| held.me.is_none()).await;
    ghost.leave(room).await;
    backend.until_users(room, &["fading"]).await;
    server.client("fading", "user").set_status(json!({"status": "online"})).await;
    fading.until_room(room, |held| held.me.is_some()).await;
    fading.leave(room).await;
    backend.until_users(room, &[]).await;
    assert_eq!(steps(backend, room), ["ghost true 1", "fading true 2", "ghost false 1", "fading false 0"]);
}

async fn counted_members_are_not_included(backend: &Backend, server: &Server) {
    let room = "call-counted";
    turn_invisible(server, "lurker").await;
    let (mut viewer, mut lurker) = (connect(server, "viewer", None).await, connect(server, "lurker", None).await);
    viewer.join(room, json!({"listed": false})).await;
    lurker.join(room, json!({"listed": false})).await;
    let _host = enter(server, "host", &[room]).await;
    backend.until_users(room, &["host"]).await;
    viewer.join(room, json!({"listed": true})).await;
    backend.until_users(room, &["host", "viewer"]).await;
    viewer.join(room, json!({"listed": false})).await;
    backend.until_users(room, &["host"]).await;
    assert_eq!(steps(backend, room), ["host true 1", "viewer true 2", "viewer false 1"]);
}

async fn state_causes_no_event(backend: &Backend, server: &Server) {
    let room = "call-state";
    let mut writer = connect(server, "writer", None).await;
    writer.join(room, json!({"state": {"draft": "confidential"}})).await;
    backend.until_users(room, &["writer"]).await;
    for cursor in 0..20 {
        writer.must(json!({"type": "state", "room": room, "state": {"draft": "confidential", "cursor": cursor}})).await;
    }
    let _reader = enter(server, "reader", &[room]).await;
    backend.until_users(room, &["reader", "writer"]).await;
    assert_eq!(steps(backend, room), ["writer true 1", "reader true 2"]);
    assert!(backend.receiver.posted().iter().all(|posted| !posted.body.to_string().contains("confidential")));
}

async fn removed_and_deleted_users_exit(backend: &Backend, server: &Server) {
    let (room, service) = ("call-removal", server.service());
    let mut users = vec!["removed", "removed-ghost", "deleted", "deleted-ghost"];
    let mut sockets = Vec::new();
    for user in &users {
        if user.ends_with("ghost") {
            turn_invisible(server, user).await;
        }
        sockets.push(enter(server, user, &[room]).await);
    }
    backend.until_users(room, &users).await;
    while let Some(user) = users.pop() {
        let parent = if user.starts_with("removed") { "/v1/rooms/call-removal" } else { "/v1" };
        let _ = service.delete(&format!("{parent}/users/{user}")).await.must(204);
        backend.until_users(room, &users).await;
    }
}

#[tokio::test]
async fn a_lost_connection_is_an_exit_only_if_the_user_does_not_rejoin_in_time() {
    const GRACE_MS: u64 = 4_000;
    let (backend, room) = (Backend::accepting().await, "call-1");
    let server = backend.launch(&CALLS).set("presence.grace_ms", GRACE_MS).start();
    let users = ["resumes", "starts-over", "does-not-rejoin", "vanishes"];
    let mut sockets = Vec::new();
    for user in users {
        sockets.push(enter(&server, user, &[room]).await);
    }
    backend.until_users(room, &users).await;
    let (lost_at, first_token, third_token) = (now_ms(), sockets[0].resume(), sockets[2].resume());
    drop(sockets);
    let mut resumed = connect(&server, "resumes", Some(first_token)).await;
    let _elsewhere = connect(&server, "does-not-rejoin", Some(third_token)).await;
    join(&mut resumed, &[room]).await;
    let _new_session = enter(&server, "starts-over", &[room]).await;
    let was_in_time = now_ms() < lost_at + GRACE_MS;
    let service = server.service();
    eventually("the lost members expire", async || {
        (service.get("/v1/rooms/call-1").await.must(200)["total"] == 2).then_some(())
    })
    .await;
    let _last = enter(&server, "last", &[room]).await;
    backend.until_users(room, &["last", "resumes", "starts-over"]).await;
    assert!(backend.exits_of("vanishes")[0].at >= lost_at, "an exit is not older than its cause");
    if was_in_time {
        assert_eq!([backend.exits_of("resumes"), backend.exits_of("starts-over")].concat(), []);
    }
}
