//! What a cluster reports about its users: the gauge by status, time in status, and the commits of a calendar's sync.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::quiet_hours::{call, commits, connect, home_of_alice, start};
use crate::backups::round_trip::{at, back_up};
use rollcall_tests::{Cut, HttpCluster, MINUTE_MS, Server, eventually, now_ms};
use serde_json::json;

/// Waits for the sums of `online`, `away` and `dnd` over `nodes`.
async fn expect_users(cluster: &HttpCluster, nodes: &[usize], expected: [u64; 3]) {
    eventually(&format!("the gauge is {expected:?}"), async || {
        let mut sums = [0; 3];
        for node in nodes {
            let metrics = cluster.admin(*node).get("/metrics").await.body;
            for (sum, status) in sums.iter_mut().zip(["online", "away", "dnd"]) {
                let name = format!("rollcall_users{{status=\"{status}\"}} ");
                *sum += metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse::<u64>().ok())?;
            }
        }
        (sums == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gauge_counts_each_visible_user_once_also_after_a_failover() {
    let cluster = start(3).await;
    let users = ["online", "away", "dnd", "invisible"].map(|status| cluster.client(0, status, "user"));
    let mut oldest = Vec::new();
    for user in &users {
        oldest.push(user.open("web", "active").await);
        connect(user).await;
        user.set_status(json!({"status": user.id})).await;
    }
    expect_users(&cluster, &[0, 1, 2], [1, 1, 1]).await;
    users[0].close(&oldest[0]).await;
    users[1].set_status(json!({"status": "dnd"})).await;
    expect_users(&cluster, &[0, 1, 2], [1, 0, 2]).await;
    assert_eq!(cluster.client(0, "backend", "service").delete("/v1/users/dnd").await.status, 204);
    let home = home_of_alice(&cluster).await;
    cluster.cut_off(home, Cut::Silent);
    expect_users(&cluster, &[(home + 1) % 3, (home + 2) % 3], [1, 0, 1]).await;
    expect_users(&cluster, &[home], [0, 0, 0]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sync_of_an_unchanged_calendar_commits_nothing_without_a_key() {
    const SYNCS: u64 = 30;
    let (cluster, now) = (start(3).await, now_ms());
    let event = |n: u64| json!({"id": format!("c{n}"), "status": "dnd", "starts_at": now + n * 9 * MINUTE_MS, "ends_at": now * 2});
    let body = json!({"prefix": "c", "scheduled_statuses": Vec::from_iter((0..20).map(event))});
    let first = call(&cluster.client(0, "alice", "user"), "PUT", "scheduled-statuses", Some(body.clone())).await;
    let before = commits(&cluster).await;
    for n in 0..SYNCS {
        let alice = cluster.client(n as usize % 3, "alice", "user");
        assert_eq!(alice.put("/v1/users/me/scheduled-statuses", body.clone()).await.must(200), first);
    }
    // A new cluster may still commit for itself.
    assert!(commits(&cluster).await - before < SYNCS / 3);
    cluster.stop().await;
}

#[tokio::test]
async fn the_time_between_a_backup_and_its_restore_is_unknown() {
    let (old, new) = (Server::launch().start(), Server::launch().start());
    old.client("alice", "user").open("web", "active").await;
    let backup = back_up(&old, "users.backup").display().to_string();
    let backed_up = now_ms();
    assert_eq!(at(&new, &["restore", &backup]).0, Some(0));
    let history = new.client("alice", "user").history().await;
    let mut times = Vec::from_iter(history.iter().map(|entry| entry["at"].as_u64().expect("a time")));
    times.sort_unstable();
    let [from, restored] = times[..] else { panic!("{history:?}") };
    for to in [restored - 1, restored, restored + 1] {
        let body = json!({"users": ["alice"], "from": from, "to": to});
        let time = new.service().post("/v1/time-in-status/query", body).await.must(200)["users"][0].take();
        let [online, unknown] = ["online_ms", "unknown_ms"].map(|name| time[name].as_u64().expect("a time"));
        assert!(online <= backed_up - from && online + unknown == to.min(restored) - from, "{time}");
    }
}
