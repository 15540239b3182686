//! A node is killed. Its users can soon write again, users who return are never shown offline, and users who do not return are shown
//! offline exactly once.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use futures::future::join_all;
use rollcall_tests::{
    Delivered, Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster, Socket, befriend, eventually_within,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::{sync::Barrier, time::interval};

/// The grace of connections: long enough to resume on a slow machine, short enough to wait for.
const GRACE_MS: u64 = 5_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_killed_under_load_causes_no_lost_write_and_no_false_offline() {
    let mut cluster = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).start().await;
    // The two watchers connect to the first two nodes, which are not killed.
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan { watchers: 2, ..LoadPlan::default() }).await;
    load.more(200).await;
    cluster.kill9(2);
    let killed = load.now();
    cluster
        .until_status(0, "all is led by the others", |s| {
            s.led().values().sum::<usize>() == 8 && !s.led().contains_key("n3")
        })
        .await;
    load.more(300).await;
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;
    load.more(100).await;
    let verdict = load.settle().await;
    verdict.must_be_faultless();
    assert_eq!(verdict.not_resumed, 0, "every user came back within the grace, to the same session");
    assert!(verdict.reconnects > 0, "somebody was connected to the killed node");
    assert_eq!(verdict.first_sent_after(killed).len(), verdict.users, "every user writes again");
}

/// Reads frames until `user` has this status. Returns the presences in them, also those of other users.
async fn shown_until(socket: &mut Socket, user: &str, status: &str) -> Vec<Value> {
    let mut shown = Vec::new();
    loop {
        let Delivered::Frame(frame) = socket.next().await else { panic!("the connection ended") };
        shown.extend(frame["presences"].as_array().into_iter().flatten().cloned());
        if socket.held(user).is_some_and(|p| p["status"] == status && p["stale"] == false) {
            return shown;
        }
    }
}

/// How often `user` was shown to go offline. A presence is repeated with the same version when only `stale` changes.
fn offlines(shown: &[Value], user: &str) -> usize {
    let offline = shown.iter().filter(|p| p["user"] == user && p["status"] == "offline");
    offline.map(|p| p["version"].as_u64()).collect::<BTreeSet<_>>().len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_of_a_killed_node_go_offline_exactly_once_unless_they_reconnect() {
    let mut cluster = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).start().await;
    let [gone, back, bob] = ["gone", "back", "bob"].map(|stem| cluster.person(2, stem));
    befriend(&gone, &bob).await;
    befriend(&back, &bob).await;
    let _left = gone.connect("watch=none&device=web").await;
    let returning = back.connect("watch=none&device=mobile").await;
    let mut friends = Vec::new();
    for at in 0..2 {
        let mut friend = cluster.elsewhere(&bob, at).connect("session=false&watch=none").await;
        friend.watch(json!([gone.id, back.id])).await;
        friend.until_status(&gone.id, "online").await;
        friend.until_status(&back.id, "online").await;
        friends.push(friend);
    }
    cluster.kill9(2);
    let token = cluster.elsewhere(&back, 0).token;
    let query = format!("watch=none&resume={}", returning.resume());
    let address = cluster.node(0).address.clone();
    let resumed = eventually_within(FORMING_MAX, "a resumed connection", async || {
        Socket::try_connect(&address, &token, &query).await.ok()
    })
    .await;
    assert_eq!(resumed.welcome["resumed"], true, "{}", resumed.welcome);
    assert_eq!(resumed.session(), returning.session());
    let mut shown = Vec::new();
    for friend in &mut friends {
        shown.push(shown_until(friend, &gone.id, "offline").await);
    }
    cluster.restart(2);
    cluster.await_formed(FORMING_MAX).await;
    // Whatever the restart has caused arrives before these changes.
    let _again = cluster.elsewhere(&gone, 0).connect("watch=none&device=web").await;
    for (friend, shown) in friends.iter_mut().zip(&mut shown) {
        shown.extend(shown_until(friend, &gone.id, "online").await);
    }
    cluster.elsewhere(&back, 0).set_status(json!({"status": "dnd"})).await;
    for (at, (friend, shown)) in friends.iter_mut().zip(&mut shown).enumerate() {
        shown.extend(shown_until(friend, &back.id, "dnd").await);
        assert_eq!((offlines(shown, &gone.id), offlines(shown, &back.id)), (1, 0), "{shown:?}");
        assert_eq!(cluster.elsewhere(&gone, at).reasons().await, ["connected", "node_lost", "connected"]);
        assert_eq!(cluster.elsewhere(&back, at).reasons().await, ["connected", "status_set"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_sessions_survive_the_loss_of_any_node_while_another_gets_their_heartbeats() {
    let mut cluster = ProcessCluster::plan(3).set("presence.session_ttl_ms", 6_000).start().await;
    let mut users = Vec::new();
    for home in 0..3 {
        users.push(cluster.person_at_home(0, "beating", home).await);
    }
    let silent = cluster.person_at_home(0, "silent", 2).await;
    let opened = &Barrier::new(users.len() + 1);
    // Each session has its own loop, so that its heartbeats wait neither for another's home nor for the steps below.
    let heartbeats = join_all(users.iter().map(|user| async move {
        let path = format!("/v1/users/me/sessions/{}", user.open("web", "active").await);
        opened.wait().await;
        let mut pace = interval(Duration::from_millis(100));
        loop {
            pace.tick().await;
            let beat = user.try_send("PUT", &path, &[], None).await;
            assert!(beat.as_ref().is_ok_and(|b| matches!(b.status, 204 | 503)), "{beat:?}");
        }
    }));
    let failover = async {
        opened.wait().await;
        silent.open("web", "active").await;
        cluster.kill9(2);
        eventually_within(FORMING_MAX, "the silent session ends", async || {
            let seen = silent.try_send("GET", "/v1/users/me/presence", &[], None).await.ok()?;
            // A stale read can come from a replica that has not applied the session's start yet.
            (seen.status == 200 && seen.json()["status"] == "offline" && seen.json()["stale"] == false).then_some(())
        })
        .await;
        for user in &users {
            assert_eq!(user.reasons().await, ["connected"]);
        }
        assert_eq!(silent.reasons().await, ["connected", "expired"]);
    };
    tokio::select! {
        _ = heartbeats => unreachable!("the heartbeats never end"),
        () = failover => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_sessions_survive_a_period_without_a_quorum() {
    const TTL_MS: u64 = 6_000;
    let mut cluster = ProcessCluster::plan(3).set("presence.session_ttl_ms", TTL_MS).start().await;
    let user = cluster.person_at_home(0, "patient", 0).await;
    let path = format!("/v1/users/me/sessions/{}", user.open("web", "active").await);
    let beat = async || user.try_send("PUT", &path, &[], None).await.map_or(0, |reply| reply.status);
    cluster.kill9(1);
    cluster.kill9(2);
    let killed = Instant::now();
    let mut pace = interval(Duration::from_millis(TTL_MS / 6));
    let mut refused = 0;
    while killed.elapsed() < Duration::from_millis(2 * TTL_MS) {
        pace.tick().await;
        refused += usize::from(beat().await == 503);
    }
    assert!(refused > 0, "there was no time in which nobody could take them");
    // Two of three nodes are a majority. Heartbeats continue while the second one starts.
    cluster.awake(1);
    eventually_within(FORMING_MAX, "heartbeats are taken again", async || {
        let status = beat().await;
        assert_ne!(status, 404, "the session has ended");
        (status == 204).then_some(())
    })
    .await;
    assert_eq!(user.reasons().await, ["connected"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_home_expires_silent_sessions_even_without_a_placement_leader() {
    let plan = ProcessCluster::plan(2).set("cluster.replication", 1);
    let mut cluster = plan.set("presence.session_ttl_ms", 3_000).start().await;
    let user = cluster.person_at_home(1, "silent", 1).await;
    user.open("web", "active").await;
    // With one replica, this node has the only vote on the placement.
    cluster.kill9(0);
    eventually_within(FORMING_MAX, "the silent session ends", async || {
        let seen = user.try_send("GET", "/v1/users/me/presence", &[], None).await.ok()?;
        (seen.status == 200 && seen.json()["status"] == "offline").then_some(())
    })
    .await;
    assert_eq!(user.reasons().await, ["connected", "expired"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_a_node_that_froze_until_declared_dead_are_closed_as_isolated() {
    let cluster = ProcessCluster::plan(3).set("presence.grace_ms", GRACE_MS).start().await;
    let (alice, bob) = (cluster.person(2, "alice"), cluster.person(0, "bob"));
    befriend(&alice, &bob).await;
    let mut socket = alice.connect("watch=none&device=web").await;
    let mut friend = bob.connect("session=false").await;
    friend.until_status(&alice.id, "online").await;
    cluster.node(2).pause();
    friend.until_status(&alice.id, "offline").await;
    cluster.node(2).wake();
    socket.ends_with("isolated", 4006, true).await;
}
