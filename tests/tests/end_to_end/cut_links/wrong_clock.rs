//! A clock that is an hour ahead for a while and is then corrected.

use crate::settings::reload_mistakes::warned_nodes;
use rollcall_tests::{Client, HttpCluster, eventually_within, now_ms};
use serde_json::{Value, json};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3_600);
/// Far longer than any write takes, and far less than an hour, in milliseconds.
const SOON_MS: u64 = 60_000;
/// How long it may take until nothing is ahead any more.
const MINUTE: Duration = Duration::from_secs(60);

/// Sets a status that expires in two seconds. Returns how many milliseconds from now it will expire.
async fn set_for_a_moment(user: &Client) -> u64 {
    let set = user.set_status(json!({"status": "dnd", "text": "busy", "expires_in_s": 2})).await;
    set["setting"]["expires_at"].as_u64().expect("an end").saturating_sub(now_ms())
}

/// The latest time that appears in the user's presence, first session or history.
async fn latest(user: &Client) -> u64 {
    let presence = user.sees("me").await;
    let session = user.get("/v1/users/me/sessions").await.must(200)["sessions"][0].clone();
    let entries = user.history().await.into_iter().map(|entry| entry["at"].clone());
    let shown = [&presence["since"], &session["opened"], &session["last_heartbeat"]].map(Clone::clone);
    shown.into_iter().chain(entries).filter_map(|at| at.as_u64()).max().expect("a time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamps_from_a_clock_that_was_ahead_recover_once_it_is_corrected() {
    let cluster = HttpCluster::plan(1).start().await;
    let [alice, brief, quiet] = ["alice", "brief", "quiet"].map(|id| cluster.client(0, id, "user"));
    cluster.set_clock(0, HOUR);
    // With a single node, no other clock shows that this one is wrong.
    eventually_within(MINUTE, "times are an hour ahead", async || {
        (set_for_a_moment(&alice).await > SOON_MS).then_some(())
    })
    .await;
    alice.open("web", "active").await;
    quiet.open("web", "active").await;
    assert!(set_for_a_moment(&brief).await > SOON_MS);
    cluster.set_clock(0, Duration::ZERO);
    // These users write nothing more, so their state must be corrected without a write.
    eventually_within(MINUTE, "a status that was set meanwhile ends", async || {
        let setting = brief.get("/v1/users/me/status").await.must(200)["setting"].clone();
        (setting["text"] == Value::Null).then_some(())
    })
    .await;
    eventually_within(MINUTE, "times of others come back too", async || {
        (latest(&quiet).await <= now_ms() + SOON_MS).then_some(())
    })
    .await;
    let newcomer = cluster.client(0, "newcomer", "user");
    for user in [&alice, &newcomer] {
        eventually_within(MINUTE, "a status for two seconds ends soon", async || {
            (set_for_a_moment(user).await <= SOON_MS).then_some(())
        })
        .await;
    }
    assert!(latest(&alice).await <= now_ms() + SOON_MS, "what is touched comes back to now");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_home_whose_clock_is_ahead_expires_nothing_early() {
    let cluster = HttpCluster::plan(3).start().await;
    let users: Vec<Client> = (0..24).map(|n| cluster.client(0, &format!("busy-{n}"), "user")).collect();
    for user in &users {
        user.set_status(json!({"status": "dnd", "text": "for long", "expires_in_s": 1_800})).await;
    }
    let wrong = cluster.home_of(0, &users[0].id).await;
    cluster.set_clock(wrong, HOUR);
    eventually_within(MINUTE, "it leads nothing any more", async || {
        let status = cluster.admin(0).get("/v1/cluster/status").await.must(200);
        (status["nodes"][wrong]["partitions_led"] == 0).then_some(())
    })
    .await;
    for user in &users {
        let setting = user.get("/v1/users/me/status").await.must(200)["setting"].clone();
        assert_eq!(setting["text"], "for long", "{}", user.id);
        assert!(set_for_a_moment(user).await <= SOON_MS);
    }
    until_skewed(&cluster, &[&cluster.names()[wrong]]).await;
    cluster.stop().await;
}

async fn until_skewed(cluster: &HttpCluster, nodes: &[&str]) {
    eventually_within(MINUTE, "the warning", async || {
        (warned_nodes(&cluster.admin(0), "clock_skew").await == nodes).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_nodes_of_a_pair_are_reported_while_their_clocks_differ() {
    let cluster = HttpCluster::plan(2).with(|settings| settings.cluster.partitions = 1).start().await;
    cluster.set_clock(1, HOUR);
    until_skewed(&cluster, &["n1", "n2"]).await;
    cluster.set_clock(1, Duration::ZERO);
    until_skewed(&cluster, &[]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_expires_by_the_clocks_of_the_majority() {
    // Longer than a token of these tests is valid.
    const LONG: Duration = Duration::from_secs(10 * 3_600);
    let cluster = HttpCluster::plan(3).start().await;
    let alice = cluster.client(0, "alice", "user");
    let status =
        async || alice.try_send("GET", "/v1/users/me/status", &[], None).await.ok().map(|answer| answer.status);
    cluster.set_clock(0, LONG);
    eventually_within(MINUTE, "the others find out, and it leads nothing any more", async || {
        assert_ne!(status().await, Some(401), "a wrong clock alone refuses no token");
        let told = cluster.admin(1).get("/v1/cluster/status").await.must(200);
        (told["nodes"][0]["partitions_led"] == 0).then_some(())
    })
    .await;
    cluster.set_clock(1, LONG);
    cluster.set_clock(2, LONG);
    eventually_within(MINUTE, "the token has expired for all", async || (status().await? == 401).then_some(())).await;
    cluster.stop().await;
}
