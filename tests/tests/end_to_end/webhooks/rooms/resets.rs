//! When `room.reset` is sent. Everyone present follows it, and then `room.synced`.

use super::{Backend, CALLS, connect, enter, join, launch};
use crate::webhooks::delivery::{await_online, run};
use rollcall_tests::{Server, Socket, room_events::RoomModel};

/// It begins when the restarted node is ready, and must outlast a reconnect. Each restart delays exits and `room.synced` by as much.
const GRACE_MS: u64 = 5_000;

async fn rejoin(server: &Server, previous: &Socket, rooms: &[&str]) -> Socket {
    let mut socket = connect(server, "ann", Some(previous.resume())).await;
    join(&mut socket, rooms).await;
    socket
}

#[tokio::test]
async fn a_rebuilt_cluster_and_a_restore_reset_rooms_along_with_presence() {
    let backend = Backend::accepting().await;
    let fields = [r#"events = ["presence", "rooms"]"#, CALLS[1]];
    let backup = backend.folder.path().join("backup").display().to_string();
    let lost = backend.launch(&fields).start();
    let _ghost = enter(&lost, "ghost", &["call-1"]).await;
    backend.until_synced(1).await;
    backend.until_users("call-1", &["ghost"]).await;
    await_online(&backend.receiver, 1, &["ghost"]).await;
    run(&lost, &["backup", &backup]);
    drop(lost);

    let server = backend.launch(&fields).start();
    let ghost = [("call-1".to_owned(), "ghost".to_owned())];
    assert_eq!(backend.until_synced(2).await.freed_by_sync, ghost);
    let rooms: Vec<String> = (0..8).map(|n| format!("call-{n}")).collect();
    let _ann = enter(&server, "ann", &rooms).await;
    for room in &rooms {
        backend.until_users(room, &["ann"]).await;
    }
    await_online(&backend.receiver, 2, &["ann"]).await;

    run(&server, &["restore", &backup]);
    await_online(&backend.receiver, 3, &["ann"]).await;
    let model = backend.until_synced(3).await;
    assert_eq!(model.freed_by_sync, ghost, "everyone present precedes the sync");
    assert!(rooms.iter().all(|room| model.users(room) == ["ann"]), "a backup has no room members: {model:?}");
    assert_eq!(backend.exits_of("ann"), []);
}

#[tokio::test]
async fn a_new_webhook_and_a_change_of_its_rooms_reset_it_but_a_restart_does_not() {
    let (backend, rooms) = (Backend::accepting().await, ["call-1", "call-2", "chat-1"]);
    let mut server = launch().set("presence.grace_ms", GRACE_MS).start();
    let ann = enter(&server, "ann", &rooms).await;

    server.relaunch(|launch| launch.set("webhooks", backend.setting(&CALLS)));
    server.restart();
    let ann = rejoin(&server, &ann, &rooms).await;
    backend.until_synced(1).await;
    backend.until_users("call-1", &["ann"]).await;
    backend.until_users("call-2", &["ann"]).await;

    server.restart();
    let ann = rejoin(&server, &ann, &rooms).await;
    let mut bob = enter(&server, "bob", &["call-1"]).await;
    backend.until_users("call-1", &["ann", "bob"]).await;
    bob.leave("call-1").await;
    backend.until_users("call-1", &["ann"]).await;
    assert_eq!(RoomModel::of(&backend.receiver).resets, 1);

    server.relaunch(|launch| launch.set("webhooks", backend.setting(&[CALLS[0], r#"rooms = ["call-1", "chat-*"]"#])));
    server.restart();
    let _ann = rejoin(&server, &ann, &rooms).await;
    let model = backend.until_synced(2).await;
    assert_eq!(model.freed_by_sync, [("call-2".to_owned(), "ann".to_owned())]);
    backend.until_users("call-1", &["ann"]).await;
    backend.until_users("chat-1", &["ann"]).await;
    assert_eq!(backend.exits_of("ann"), []);
}
