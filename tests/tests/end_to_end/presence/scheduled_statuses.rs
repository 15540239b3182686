//! Scheduled statuses through failovers, restarts and restores. The tests move the nodes' clocks instead of waiting.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::quiet_hours::{
    call, connect, expect_history, expect_presence, home_of_alice, schedule, set_clocks, start, times,
};
use crate::backups::round_trip::{at, back_up};
use rollcall_tests::{Client, Cut, FORMING_MAX, Piped, Server, now_ms};
use serde_json::json;
use std::time::Duration;

async fn put(user: &Client, starts_at: u64, ends_at: u64) {
    let entry =
        json!({"status": "dnd", "text": "Training", "starts_at": starts_at, "ends_at": ends_at, "show_offline": true});
    call(user, "PUT", "scheduled-statuses/training", Some(entry)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_during_a_failover_and_an_end_during_a_restart_happen_once() {
    let (mut cluster, [_, from, to]) = (start(3).await, times());
    for id in ["alice", "absent"] {
        put(&cluster.client(0, id, "user"), from, to).await;
    }
    connect(&cluster.client(0, "alice", "user")).await;
    let home = home_of_alice(&cluster).await;
    let [alice, absent] = ["alice", "absent"].map(|id| cluster.client((home + 1) % 3, id, "user"));
    cluster.cut_off(home, Cut::Silent);
    set_clocks(&cluster, from);
    expect_history(&alice, 0, &["online", "dnd"]).await;
    expect_presence(&absent, "text", Some("Training")).await;
    cluster.links.heal();
    cluster.await_formed(FORMING_MAX).await;
    cluster.restart_all(Duration::from_millis(to - now_ms())).await;
    expect_history(&alice, 0, &["online", "dnd", "online"]).await;
    expect_history(&absent, 0, &["offline", "offline"]).await;
    expect_presence(&absent, "text", None).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_is_not_online_between_quiet_hours_and_a_meeting() {
    let (cluster, [now, first, second, end]) = (start(3).await, times());
    let alice = cluster.client(0, "alice", "user");
    schedule(&alice, &[(now, first), (second, end)]).await;
    put(&alice, first, second).await;
    connect(&alice).await;
    set_clocks(&cluster, first);
    expect_history(&alice, 0, &["dnd"; 3]).await;
    set_clocks(&cluster, second);
    expect_history(&alice, 0, &["dnd"; 4]).await;
    set_clocks(&cluster, end);
    expect_history(&alice, 0, &["dnd", "dnd", "dnd", "dnd", "online"]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explain_names_an_entry_and_a_restored_one_starts() {
    let (cluster, [_, from, to]) = (start(3).await, times());
    let old = Server::launch().set("cluster.partitions", 1).start();
    put(&old.client("alice", "user"), from, to).await;
    let (code, printed) = at(&old, &["explain", "bob", "alice"]);
    assert!(code == Some(0) && printed.contains(r#"has the scheduled status dnd "Training" from"#), "{printed}");
    back_up(&old, "users.backup");
    let (admin, alice) = (cluster.admin(0), cluster.client(0, "alice", "user"));
    let line = format!("restore users.backup --url http://{} --token {}", admin.address, admin.token);
    let mut restore = Piped::start(&old.directory, &Vec::from_iter(line.split(' ')), &[]);
    assert!(restore.finish().success(), "{}", restore.output);
    assert!(alice.sees("me").await["text"].is_null());
    set_clocks(&cluster, from);
    expect_presence(&alice, "text", Some("Training")).await;
    cluster.stop().await;
}
