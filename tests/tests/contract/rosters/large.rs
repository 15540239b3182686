//! Rosters of large groups: how they are split and paced, and what is sent above `limits.roster`.

use super::{OBSERVER, ROSTER_MAX, change, follower, hide, members, server, set_status, set_text, until_listed};
use futures::{StreamExt as _, stream};
use rollcall_tests::{Client, Socket, eventually};
use serde_json::{Value, json};
use std::time::Instant;
use tokio::sync::OnceCell;

/// Up to this many online members, changes are not paced.
const UNPACED_MAX: usize = 200;
const FRAME_MAX_BYTES: usize = 256 * 1_024;

/// Opens a session for each of `count` new users, and returns their ids.
async fn bring_online(stem: &str, count: usize) -> Vec<String> {
    let (service, ids) = (server().service(), Vec::from_iter((0..count).map(|n| format!("{stem}-{n:03}"))));
    let open = async |id| drop(service.post(&format!("/v1/users/{id}/sessions"), json!({})).await.must(201));
    stream::iter(&ids).for_each_concurrent(32, &open).await;
    ids
}

/// Online users that all tests share, and that never change.
async fn crowd() -> &'static [String] {
    static CROWD: OnceCell<Vec<String>> = OnceCell::const_new();
    CROWD.get_or_init(|| bring_online("crowd", ROSTER_MAX)).await
}

/// A new group with `online` members who are online: a new user, and others from the crowd.
async fn group_with(online: usize) -> (Client, String) {
    let others = &crowd().await[..online - 1];
    let ([alice], group) = members(["alice"]).await;
    alice.open("web", "active").await;
    change(&group, "add", others).await;
    (alice, group)
}

/// Sends `follow`, and returns the parts of the response. As clients do, it retries if loading the roster outlasts the server's deadline.
async fn roster_parts(viewer: &Client, group: &str) -> (Socket, Vec<Value>) {
    let mut socket = viewer.connect(OBSERVER).await;
    let first = eventually("the roster is available", async || {
        socket.send(&json!({"type": "follow", "id": 7, "group": group})).await;
        Some(socket.frame().await).filter(|frame| frame["code"] != "unavailable")
    });
    let mut parts = vec![first.await];
    while parts.last().is_some_and(|part| part["more"] == true) {
        parts.push(socket.frame().await);
    }
    for part in &parts {
        assert!(part["type"] == "roster" && part["id"] == 7 && part["complete"] == true, "{part}");
    }
    (socket, parts)
}

/// Checks that at most one frame per second was sent since the roster, which was requested after `since`. A slow machine can only make
/// this easier to meet.
fn assert_paced(frames: &[Value], since: Instant) {
    assert!(frames.len() as u64 <= since.elapsed().as_secs() + 1, "{} frames in {:?}", frames.len(), since.elapsed());
}

#[tokio::test]
async fn a_roster_is_split_after_500_presences() {
    let (alice, group) = group_with(501).await;
    let (socket, parts) = roster_parts(&alice, &group).await;
    assert_eq!((parts.len(), socket.roster(&group).presences.len()), (2, 501));
}

#[tokio::test]
async fn rosters_and_changes_are_split_at_256_kib() {
    let ([alice], group) = members(["alice"]).await;
    hide(&alice).await;
    let (ids, service) = (bring_online(&alice.id, 110).await, server().service());
    let status = json!({"status": "dnd", "text": "x".repeat(500), "meta": {"filler": "x".repeat(2_000)}});
    let set = async |id| drop(service.put(&format!("/v1/users/{id}/status"), status.clone()).await.must(200));
    stream::iter(&ids).for_each_concurrent(32, &set).await;
    let mut early = follower(&alice, &group).await;
    change(&group, "add", &ids).await;
    let changes = early.until_roster(&group, |roster| roster.users() == ids).await;
    let (late, parts) = roster_parts(&alice, &group).await;
    assert_eq!((parts.len(), late.roster(&group)), (2, early.roster(&group)));
    assert!(changes.iter().chain(&parts).all(|frame| frame.to_string().len() <= FRAME_MAX_BYTES));
}

#[tokio::test]
async fn changes_are_sent_promptly_up_to_200_online_members_and_once_a_second_above() {
    let (alice, group) = group_with(UNPACED_MAX).await;
    let mut socket = follower(&alice, &group).await;
    // At one frame per second, four changes would always take at least three seconds.
    eventually("four changes within two seconds", async || {
        let began = Instant::now();
        for text in ["a", "b", "c", "d"] {
            until_listed(&mut socket, &group, &set_text(&alice.id, text).await).await;
        }
        (began.elapsed().as_secs() < 2).then_some(())
    })
    .await;

    change(&group, "add", &[&crowd().await[UNPACED_MAX]]).await;
    socket.until_roster(&group, |roster| roster.presences.len() > UNPACED_MAX).await;
    let (since, mut last) = (Instant::now(), Value::Null);
    socket.follow(&group).await;
    for number in 0..20 {
        last = set_text(&alice.id, &number.to_string()).await;
    }
    assert_paced(&until_listed(&mut socket, &group, &last).await, since);
}

#[tokio::test]
async fn above_the_limit_only_the_count_is_sent_until_it_falls_below_90_percent() {
    let (alice, group) = group_with(ROSTER_MAX).await;
    let (crowd, ninety_percent) = (crowd().await, ROSTER_MAX * 9 / 10);
    let _ = alice.put_bare(&format!("/v1/users/me/blocks/{}", crowd[0])).await.must(204);
    let mut socket = follower(&alice, &group).await;
    assert_eq!(socket.roster(&group).presences.len(), ROSTER_MAX - 1, "the blocked member is not counted");

    change(&group, "add", &crowd[ROSTER_MAX - 1..]).await;
    let mut incomplete = json!({"type": "roster", "id": null, "group": group, "presences": [], "online": ROSTER_MAX + 1,
        "complete": false, "more": false});
    assert_eq!(socket.frame().await, incomplete, "the blocked member is counted");
    let (since, response) = (Instant::now(), socket.follow(&group).await);
    incomplete["id"] = response["id"].clone();
    assert_eq!(response, incomplete);

    // Clients can still page through the members, and watch them.
    let page = alice.get(&format!("/v1/groups/{group}/members?status=online&limit=5")).await.must(200);
    let row = &page["presences"][0];
    assert_eq!(json!(alice.connect(OBSERVER).await.watch(json!([row["user"]])).await), json!([row]));

    set_text(&alice.id, "changes no count").await;
    for leavers in crowd[ninety_percent - 1..].chunks(4) {
        change(&group, "remove", leavers).await;
    }
    let counts = socket.until_roster(&group, |roster| roster.online == ninety_percent as u64).await;
    assert_paced(&counts, since);
    assert!(counts.iter().all(|frame| frame["type"] == "group"), "{counts:?}");

    set_status(&alice.id, json!({"status": "invisible"})).await;
    let complete = socket.frame().await;
    assert_eq!(
        (&complete["type"], &complete["id"], &complete["complete"]),
        (&json!("roster"), &Value::Null, &json!(true))
    );
    assert_eq!(socket.roster(&group).users(), crowd[1..ninety_percent - 1]);
}

#[tokio::test]
async fn a_viewer_who_leaves_a_large_group_is_unfollowed() {
    for online in [UNPACED_MAX + 2, ROSTER_MAX + 1] {
        let (alice, group) = group_with(online).await;
        let mut socket = follower(&alice, &group).await;
        assert_eq!(socket.roster(&group).is_complete, online <= ROSTER_MAX);
        change(&group, "remove", &[&alice.id]).await;
        socket.until(|frame| frame["type"] == "unfollowed").await;
    }
}
