//! Webhooks when the receiver limits, rejects or defers requests, when the environment is odd, and when a node lacks the webhook.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::delivery::{PATIENCE, await_online, behind_s, only_webhook, taken};
use futures::future::join_all;
use rollcall_tests::{ProcessCluster, Receiver, Server, StatusAnswer, eventually_within};
use serde_json::json;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

/// A flag for the test and its copy for the receiver.
fn flag(value: bool) -> (Arc<AtomicBool>, Arc<AtomicBool>) {
    let flag = Arc::new(AtomicBool::new(value));
    (flag.clone(), flag)
}

/// Starts a node whose sessions outlast the test, and waits for its first reset.
async fn start(receiver: &Receiver, folder: &tempfile::TempDir, partitions: u16) -> Server {
    let launch = Server::launch().set("cluster.partitions", partitions).set("presence.session_ttl_ms", 600_000);
    let server = launch.set("webhooks", only_webhook(receiver, folder.path())).start();
    await_online(receiver, 1, &[""; 0]).await;
    server
}

/// Brings `count` users online, each with `meta_bytes` of metadata.
async fn connect(server: &Server, count: usize, meta_bytes: usize) -> Vec<String> {
    let (service, users) = (server.service(), (0..count).map(|n| format!("u{n}")).collect::<Vec<_>>());
    join_all(users.iter().map(async |user| {
        let status = json!({"status": "online", "meta": {"a": "b".repeat(meta_bytes)}});
        assert_eq!(service.put(&format!("/v1/users/{user}/status"), status).await.status, 200);
        assert_eq!(service.post(&format!("/v1/users/{user}/sessions"), json!({})).await.status, 201);
    }))
    .await;
    users
}

/// Waits for a log line with this message and detail, without blocking the receiver's runtime.
async fn await_log(server: &Server, message: &str, detail: &str) {
    let is_logged = || server.output().to_string().lines().any(|line| line.contains(message) && line.contains(detail));
    eventually_within(PATIENCE, message, async || is_logged().then_some(())).await;
}

async fn await_warning(server: &Server, code: &str) {
    let is_raised = async || server.admin().get("/v1/cluster/status").await.body.contains(code).then_some(());
    eventually_within(PATIENCE, code, is_raised).await;
}

#[tokio::test]
async fn a_backlog_arrives_in_bodies_that_the_receiver_accepts() {
    let (is_down, down) = flag(false);
    let receiver = Receiver::responding(move |_, body| match body.to_string().len() {
        _ if down.load(SeqCst) => "503 Down",
        ..=20_000 => "204 OK",
        _ => "413 Too Large",
    })
    .await;
    let folder = tempfile::tempdir().expect("a folder");
    let server = start(&receiver, &folder, 1).await;
    is_down.store(true, SeqCst);
    let users = connect(&server, 60, 1_900).await;
    is_down.store(false, SeqCst);
    await_online(&receiver, 1, &users).await;
    let largest = receiver.posted().iter().map(|posted| posted.bytes).max().expect("a request");
    assert!((20_001..=65_536).contains(&largest), "{largest}");
}

#[tokio::test]
async fn a_rejected_user_blocks_nobody_and_is_still_retried_after_a_restart() {
    let (is_picky, picky) = flag(true);
    let receiver = Receiver::start(move |_, body| !(picky.load(SeqCst) && body.to_string().contains("palm"))).await;
    let folder = tempfile::tempdir().expect("a folder");
    let mut server = start(&receiver, &folder, 1).await;
    for user in ["mara", "nils"].map(|id| server.client(id, "user")) {
        user.set_status(json!({"status": "online", "text": "palm"})).await;
        user.open("web", "active").await;
    }
    let mut users = connect(&server, 20, 0).await;
    await_online(&receiver, 1, &users).await;
    await_log(&server, "rejects these users", "mara").await;
    await_warning(&server, "webhook_rejects_users").await;

    server.client("nils", "user").set_status(json!({"status": "online", "text": "back"})).await;
    users.push("nils".into());
    await_online(&receiver, 1, &users).await;
    let lag = behind_s(&server).await;
    assert!(lag > 0);
    server.restart();
    assert!(behind_s(&server).await >= lag, "the lag survives the restart");
    is_picky.store(false, SeqCst);
    users.push("mara".into());
    await_online(&receiver, 1, &users).await;
    eventually_within(PATIENCE, "no lag", async || (behind_s(&server).await == 0).then_some(())).await;
}

#[tokio::test]
async fn a_receiver_that_goes_down_gets_no_request_per_rejected_user() {
    let (is_down, down) = flag(false);
    let receiver = Receiver::responding(move |_, body| {
        let text = body.to_string();
        if down.load(SeqCst) {
            "500 Down"
        } else if text.contains("bbbbbbbbbbbb") {
            "400 Bad"
        } else {
            "204 OK"
        }
    })
    .await;
    let folder = tempfile::tempdir().expect("a folder");
    let server = start(&receiver, &folder, 1).await;
    server.client("good", "user").open("web", "active").await;
    await_online(&receiver, 1, &["good"]).await;
    connect(&server, 40, 12).await;
    let rounds = || server.output().to_string().matches("rejects these users").count();
    eventually_within(PATIENCE, "rejected users", async || (rounds() > 0).then_some(())).await;
    is_down.store(true, SeqCst);
    let (requests, earlier) = (receiver.posted().len(), rounds());
    eventually_within(PATIENCE, "a retry", async || (rounds() > earlier).then_some(())).await;
    let requests = receiver.posted().len() - requests;
    assert!(requests < 25, "{requests} requests");
}

#[tokio::test]
async fn a_rejected_reset_raises_a_warning_until_it_is_accepted() {
    let (is_picky, picky) = flag(true);
    let receiver = Receiver::responding(move |_, _| if picky.load(SeqCst) { "400 Bad" } else { "204 OK" }).await;
    let folder = tempfile::tempdir().expect("a folder");
    let launch = Server::launch().set("cluster.partitions", 1);
    let server = launch.set("webhooks", only_webhook(&receiver, folder.path())).start();
    await_warning(&server, "webhook_rejects_reset").await;
    assert!(receiver.posted().len() >= 2);
    is_picky.store(false, SeqCst);
    eventually_within(PATIENCE, "no warning", async || {
        (!server.admin().get("/v1/cluster/status").await.body.contains("webhook_rejects_reset")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn retry_after_and_410_hold_back_all_partitions() {
    let check = async |response: &'static str| {
        let receiver = Receiver::responding(move |number, _| if number == 0 { "204 OK" } else { response }).await;
        let folder = tempfile::tempdir().expect("a folder");
        let server = start(&receiver, &folder, 4).await;
        server.client("first", "user").open("web", "active").await;
        await_log(&server, "webhook delivery failed", "partition").await;
        connect(&server, 20, 0).await;
        // Past the time of an ordinary retry.
        eventually_within(PATIENCE, "a lag", async || (behind_s(&server).await > 6).then_some(())).await;
        assert_eq!(receiver.posted().len(), 2, "the reset and one change");
        server
    };
    let (_, gone) = tokio::join!(check("429 Busy\r\nretry-after: 600"), check("410 Gone"));
    await_warning(&gone, "webhook_gone").await;
}

#[tokio::test]
async fn neither_a_proxy_nor_a_broken_certificate_keeps_changes_from_a_local_receiver() {
    let (receiver, proxy) = (Receiver::start(|_, _| true).await, Receiver::start(|_, _| false).await);
    let folder = tempfile::tempdir().expect("a folder");
    let store = folder.path().join("store.pem");
    std::fs::write(&store, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").expect("a file");
    let plain = only_webhook(&receiver, folder.path());
    let tls = plain.replace("crm", "tls").replace("http:", "https:");
    let server = Server::launch()
        .set("cluster.partitions", 1)
        .set("webhooks", format!("{}, {}", plain.trim_end_matches(']'), tls.trim_start_matches('[')))
        .env("SSL_CERT_FILE", store.display())
        .env("HTTP_PROXY", &proxy.url)
        .env("NO_PROXY", "example.net")
        .start();
    server.client("alice", "user").open("web", "active").await;
    await_online(&receiver, 1, &["alice"]).await;
    assert!(proxy.posted().is_empty());
}

#[tokio::test]
async fn a_node_that_lacks_the_webhook_shows_the_lag_and_loses_nothing() {
    let receiver = Receiver::start(|_, _| true).await;
    let folder = tempfile::tempdir().expect("a folder");
    let webhook = only_webhook(&receiver, folder.path());
    let mut cluster = ProcessCluster::plan(2).set("cluster.partitions", 4).start().await;
    cluster.client(0, "earlier", "user").set_status(json!({"status": "away"})).await;
    cluster.relaunch(0, |launch| launch.set("webhooks", &webhook));
    cluster.restart(0);
    cluster.await_formed(PATIENCE).await;
    let shows_lag = async |cluster: &ProcessCluster| {
        let metrics = cluster.admin(1).get("/metrics").await.body;
        let lag =
            metrics.lines().find_map(|line| line.strip_prefix("rollcall_webhook_behind_seconds{webhook=\"crm\"} "));
        lag.map(|seconds| seconds != "0")
    };
    eventually_within(PATIENCE, "the webhook is registered", async || shows_lag(&cluster).await).await;
    let user = cluster.person_at_home(0, "user", 1).await;
    user.open("web", "active").await;
    eventually_within(PATIENCE, "a lag", async || shows_lag(&cluster).await.filter(|shows| *shows)).await;
    let is_behind = |status: &StatusAnswer| status.0["webhooks"][0]["behind_s"].as_u64() > Some(0);
    cluster.until_status(0, "the other node reports the lag", is_behind).await;
    assert!(taken(&receiver).is_empty());
    cluster.relaunch(1, |launch| launch.set("webhooks", &webhook));
    cluster.restart(1);
    eventually_within(PATIENCE, "the change arrives", async || taken(&receiver).remove(&user.id)).await;
    eventually_within(PATIENCE, "no lag", async || shows_lag(&cluster).await.filter(|shows| !shows)).await;
    cluster.until_status(0, "up to date", |s| s.0["webhooks"] == json!([{"name": "crm", "behind_s": null}])).await;
}
