//! Retries and splitting of room events.

use super::{Backend, CALLS, enter};
use crate::webhooks::delivery::PATIENCE;
use rollcall_tests::{
    eventually_within,
    room_events::{RoomChange, RoomModel},
};
use serde_json::Value;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

#[tokio::test]
async fn a_rejected_request_is_repeated_under_the_same_id() {
    let fails = AtomicBool::new(true);
    let backend = Backend::responding(move |body| {
        if body["type"] == "room.changed" && fails.swap(false, SeqCst) { "500 Failed" } else { "204 No Content" }
    })
    .await;
    let server = backend.launch(&CALLS).start();
    backend.until_synced(1).await;
    let _ann = enter(&server, "ann", &["call-1"]).await;
    backend.until_users("call-1", &["ann"]).await;
    let mut posted = backend.receiver.posted();
    posted.retain(|posted| posted.body["type"] == "room.changed");
    assert_eq!((posted[0].is_taken, &posted[0].id, &posted[0].body), (false, &posted[1].id, &posted[1].body));
}

#[tokio::test]
async fn a_retry_has_the_latest_state() {
    let is_down = Arc::new(AtomicBool::new(false));
    let down = is_down.clone();
    let backend = Backend::responding(move |_| if down.load(SeqCst) { "503 Down" } else { "204 No Content" }).await;
    let server = backend.launch(&CALLS).start();
    backend.until_synced(1).await;
    is_down.store(true, SeqCst);
    let mut ann = enter(&server, "ann", &["call-1"]).await;
    let rejected = eventually_within(PATIENCE, "a rejected join", async || backend.changes().pop()).await;
    ann.leave("call-1").await;
    let _bob = enter(&server, "bob", &["call-1"]).await;
    is_down.store(false, SeqCst);
    backend.until_users("call-1", &["bob"]).await;
    let seat = rejected.seat();
    let model = backend.until("the exit", |model| model.latest.get(&seat).is_some_and(|last| !last.present)).await;
    assert!(rejected.present && model.latest[&seat].version > rejected.version);
}

#[tokio::test]
async fn a_sync_waits_for_its_reset_and_for_every_part_of_a_split_batch() {
    let is_ready = Arc::new(AtomicBool::new(false));
    let ready = is_ready.clone();
    let backend = Backend::responding(move |body| match (ready.load(SeqCst), RoomChange::all_in(body).len()) {
        (false, _) => "503 Down",
        (true, 0..=2) => "204 No Content",
        (true, _) => "413 Content Too Large",
    })
    .await;
    let server = backend.launch(&CALLS).start();
    let users = ["u1", "u2", "u3", "u4", "u5", "u6", "u7"];
    let mut sockets = Vec::new();
    for user in users {
        sockets.push(enter(&server, user, &["call-1"]).await);
    }
    // The delay before the reset is retried gives these joins time to be committed.
    eventually_within(PATIENCE, "a rejected reset", async || backend.receiver.posted().pop()).await;
    is_ready.store(true, SeqCst);
    backend.until_synced(1).await;

    let posted = backend.receiver.posted();
    let mut model = RoomModel::default();
    for posted in &posted {
        assert!(model.resets > 0 || posted.body["type"] == "room.reset", "sent before the reset: {posted:?}");
        if posted.body["type"] == "room.synced" {
            assert_eq!(model.users("call-1"), users, "everyone precedes the sync");
        }
        if posted.is_taken {
            model.apply(&posted.body);
        }
    }
    assert!(posted.iter().any(|posted| RoomChange::all_in(&posted.body).len() > 2), "no batch had to be split");
}

#[tokio::test]
async fn a_rejected_exit_does_not_hold_up_a_sync() {
    let has_exit = |body: &Value| RoomChange::all_in(body).iter().any(|change| !change.present);
    let backend =
        Backend::responding(move |body| if has_exit(body) { "413 Content Too Large" } else { "204 No Content" }).await;
    let mut server = backend.launch(&CALLS).set("presence.grace_ms", 1_000).start();
    let mut ann = enter(&server, "ann", &["call-1"]).await;
    backend.until_synced(1).await;
    backend.until_users("call-1", &["ann"]).await;
    ann.leave("call-1").await;
    eventually_within(PATIENCE, "a rejected exit", async || backend.exits_of("ann").pop()).await;

    server.relaunch(|launch| launch.set("webhooks", backend.setting(&[CALLS[0], r#"rooms = ["*"]"#])));
    server.restart();
    assert_eq!(backend.until_synced(2).await.freed_by_sync, [("call-1".to_owned(), "ann".to_owned())]);
}
