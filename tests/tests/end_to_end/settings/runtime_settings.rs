//! Rate limits, origins, webhooks and the slow request threshold change without a restart.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use crate::webhooks::delivery::{await_online, only_webhook, resets, taken};
use futures::future::join_all;
use rollcall_tests::{Client, ProcessCluster, Receiver, Server, eventually};
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

const ORIGIN: &str = "https://app.example";
const LIMITS: &str =
    "limits = { user_requests_per_s = 1, user_requests_burst = 1, service_requests_per_s.nightly = 1 }";

fn empty_configuration() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("rollcall.toml");
    fs::write(&file, "").expect("a configuration");
    (directory, file)
}

fn start(file: &Path) -> Server {
    Server::launch().set("cluster.partitions", 2).arg("--config").arg(file.display().to_string()).start()
}

fn logged(server: &Server, text: &str) -> usize {
    server.output().err().matches(text).count()
}

/// Replaces a file, and waits for the audit line of the reload.
async fn save(server: &Server, file: &Path, text: &str) {
    let (before, staged) = (logged(server, "file_changed"), file.with_extension("new"));
    fs::write(&staged, text).and_then(|()| fs::rename(&staged, file)).expect("a file");
    eventually("the reload", async || (logged(server, "file_changed") > before).then_some(())).await;
    assert_eq!(logged(server, "need a restart"), 0, "{}", server.output());
}

async fn is_limited(client: &Client) -> bool {
    join_all((0..40).map(|_| client.get("/v1/users/me/presence"))).await.iter().any(|reply| reply.status == 429)
}

async fn allows_origin(server: &Server) -> bool {
    let reply = server.service().send("GET", "/v1/users/me/presence", &[("origin", ORIGIN)], None).await;
    reply.header("access-control-allow-origin").is_some()
}

#[tokio::test]
async fn limits_and_origins_follow_the_file_unless_it_is_invalid() {
    let (_directory, file) = empty_configuration();
    let server = start(&file);
    let (job, alice) = (server.client("nightly", "service"), server.client("alice", "user"));
    let state = async || [is_limited(&job).await, is_limited(&alice).await, allows_origin(&server).await];
    assert_eq!(state().await, [false; 3]);

    save(&server, &file, &format!("{LIMITS}\nhttp.allowed_origins = [{ORIGIN:?}]")).await;
    assert_eq!(state().await, [true; 3]);
    let operator = server.client("nightly", "admin");
    assert!(join_all((0..3).map(|_| operator.get("/v1/cluster/status"))).await.iter().all(|reply| reply.status == 200));
    assert!(!is_limited(&server.client("other", "service")).await);
    for line in ["caller=nightly limit=limits.service_requests_per_s", "caller=alice limit=limits.user_requests_per_s"]
    {
        eventually(line, async || (logged(&server, line) > 0).then_some(())).await;
        assert!(logged(&server, line) < 5, "{}", server.output());
    }

    save(&server, &file, "limits.service_requests_per_s = 20").await;
    assert_eq!(state().await, [true; 3]);

    save(&server, &file, "log.slow_request_ms = 1").await;
    assert_eq!(state().await, [false; 3]);
    let members = Vec::from_iter((0..200).map(|n| format!("u{n}")));
    assert_eq!(job.post("/v1/groups/all/members", json!({"add": members})).await.status, 204);
    eventually("a slow request", async || (logged(&server, "slow request") > 0).then_some(())).await;
}

#[tokio::test]
async fn a_webhook_is_added_moved_and_removed_without_losing_an_event() {
    let (directory, file) = empty_configuration();
    let server = start(&file);
    let (first, second) = (Receiver::start(|_, _| true).await, Receiver::start(|_, _| true).await);
    let gone = Receiver::responding(|_, _| "410 Gone").await;
    let [to_first, to_second, to_gone] =
        [&first, &second, &gone].map(|receiver| format!("webhooks = {}", only_webhook(receiver, directory.path())));
    let sign_in = async |user: &str| server.client(user, "user").connect("watch=none").await;
    let warns = async |expected: bool| {
        let is_raised = async || server.admin().get("/v1/cluster/status").await.body.contains("webhook_gone");
        eventually("the warning", async || (is_raised().await == expected).then_some(())).await;
    };
    let _earlier = sign_in("earlier").await;

    // A missing secret rejects the other settings too, until it is created.
    let secret = directory.path().join("secret");
    fs::remove_file(&secret).expect("a secret");
    save(&server, &file, &format!("{to_first}\nhttp.allowed_origins = [{ORIGIN:?}]")).await;
    assert!(!allows_origin(&server).await);
    save(&server, &secret, &first.secret).await;
    assert!(allows_origin(&server).await);
    let _alice = sign_in("alice").await;
    await_online(&first, 1, &["alice", "earlier"]).await;

    save(&server, &file, &to_gone).await;
    let _bob = sign_in("bob").await;
    warns(true).await;
    // An unchanged webhook keeps its state.
    save(&server, &file, &to_gone).await;
    warns(true).await;
    save(&server, &file, "webhooks = []").await;
    warns(false).await;
    let with_bob = gone.posted().iter().filter(|post| post.body.to_string().contains("\"bob\"")).count();
    assert!(with_bob <= 1, "{:?}", gone.posted());

    save(&server, &file, &to_second).await;
    eventually("the pending event", async || taken(&second).contains_key("bob").then_some(())).await;
    assert!(resets(&second) == 0 && !taken(&first).contains_key("bob"));
}

#[tokio::test]
async fn nodes_compare_the_reloaded_values() {
    let (_directory, file) = empty_configuration();
    let mut cluster = ProcessCluster::plan(1).set("cluster.partitions", 2).start().await;
    assert!(cluster.try_join(|launch| launch.arg("--config").arg(file.display().to_string())).is_ok());
    fs::write(&file, LIMITS).expect("a configuration");
    let difference = "limits.service_requests_per_s differs";
    cluster.until_status(0, difference, |status| status.0["warnings"].to_string().contains(difference)).await;
}

#[tokio::test]
async fn a_service_limit_spares_heartbeats_session_ends_bans_and_revocations() {
    let server = Server::launch().set("cluster.partitions", 1).set("limits.service_requests_per_s", "{job=1}").start();
    let job = server.client("job", "service");
    for user in ["alice", "bob", "carol"] {
        let session = format!("/v1/users/{user}/sessions/{}", server.client(user, "user").open("web", "active").await);
        for reply in [
            job.put(&session, json!({})).await,
            job.delete(&session).await,
            job.put(&format!("/v1/users/{user}/ban"), json!({})).await,
            job.post(&format!("/v1/users/{user}/revoke-tokens"), json!({})).await,
        ] {
            assert!(reply.status < 300, "{reply:?}");
        }
    }
    assert_eq!(job.get("/v1/bans").await.status, 200, "nothing was counted");
    assert!(is_limited(&job).await);
}
