//! `cluster.await_restore`, and the options `--user`, `--strict` and `--complete` of `rollcall restore`.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use super::round_trip::{at, back_up};
use crate::webhooks::delivery::{await_online, only_webhook};
use rollcall_tests::{Launch, Receiver, Server, Socket, eventually, exchange};
use serde_json::{Value, json};

const WARNING: &str = "rollcall_warnings{code=\"awaiting_restore\"}";

fn launch() -> Launch {
    Server::launch().set("cluster.partitions", 2).set("presence.session_ttl_ms", 600_000)
}

/// A server and its backup, in which alice, bob and carol have the status `dnd`, and two other users are banned.
async fn backed_up() -> (Server, String) {
    let server = launch().start();
    for user in ["alice", "bob", "carol"] {
        server.client(user, "user").set_status(json!({"status": "dnd"})).await;
    }
    for user in ["banned-1", "banned-2"] {
        let reply = server.service().put(&format!("/v1/users/{user}/ban"), json!({})).await;
        assert!(reply.status < 300, "{reply:?}");
    }
    let file = back_up(&server, "b").display().to_string();
    (server, file)
}

#[track_caller]
fn restore(server: &Server, args: &[&str], code: i32, wanted: &str) -> String {
    let (exit, printed) = at(server, &[&["restore"], args].concat());
    assert!(exit == Some(code) && printed.contains(wanted), "{exit:?}, without {wanted:?}: {printed}");
    printed
}

async fn manual_status(server: &Server, user: &str) -> Value {
    server.client(user, "user").get("/v1/users/me/status").await.must(200)["setting"]["status"].take()
}

async fn assert_waits(server: &Server) {
    eventually("the warning", async || (server.metric(WARNING).await == 1).then_some(())).await;
    let (alice, service, admin) = (server.client("alice", "user"), server.service(), server.admin());
    for client in [&alice, &service, &admin] {
        for path in ["/v1/users/alice/presence", "/v1/events"] {
            assert!(client.get(path).await.problem(503, "unavailable").contains("restored"));
        }
        client.put("/v1/users/alice/status", json!({"status": "online"})).await.problem(503, "unavailable");
    }
    let rejected = Some("HTTP error: 503".to_owned());
    assert_eq!(Socket::try_connect(&server.address, &alice.token, "").await.err(), rejected);
    assert_eq!(Socket::try_gateway(&server.address, &service.token, "").await.err(), rejected);
    admin.get("/v1/cluster/backup").await.problem(409, "conflict");
    admin.post("/v1/cluster/backup/confirm", json!({})).await.problem(409, "conflict");
    service.post("/v1/cluster/restore/complete", json!({})).await.problem(403, "forbidden");
    let _ = admin.get("/v1/cluster/status").await.must(200);
    let is_ready = async || (exchange(&server.address, "GET /readyz HTTP/1.1", b"").await.status == 200).then_some(());
    eventually("readiness", is_ready).await;
}

async fn await_completion(server: &Server) {
    eventually("no warning", async || (server.metric(WARNING).await == 0).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_waits_across_restarts_until_a_whole_backup_is_restored() {
    let ((old, file), receiver) = (backed_up().await, Receiver::start(|_, _| true).await);
    let other_file = back_up(&old, "other").display().to_string();
    let webhook = only_webhook(&receiver, &old.directory);
    let mut server = launch().set("cluster.await_restore", true).set("webhooks", webhook).start();
    assert_waits(&server).await;
    assert!(restore(&server, &[&other_file, "--user", "alice"], 0, "1 users restored").contains("keeps waiting"));
    restore(&server, &[&file, "--strict"], 1, "  alice");
    server.relaunch(|launch| launch.set("cluster.await_restore", false));
    server.restart();
    assert_waits(&server).await;
    assert!(receiver.posted().is_empty());

    restore(&server, &[&file], 0, "This backup restored 2 of the skipped users earlier");
    await_completion(&server).await;
    server.client("newcomer", "user").open("web", "active").await;
    await_online(&receiver, 1, &["newcomer"]).await;
    server.relaunch(|launch| launch.set("cluster.await_restore", true));
    server.restart();
    assert_eq!(manual_status(&server, "bob").await, "dnd");
}

#[tokio::test]
async fn a_cluster_can_stop_waiting_without_a_backup() {
    let server = launch().set("cluster.await_restore", true).start();
    restore(&server, &["--complete", "--user", "alice"], 2, "cannot be used with");
    restore(&server, &["--complete"], 0, "admits clients");
    await_completion(&server).await;
    server.client("alice", "user").open("web", "active").await;
    assert_eq!(server.admin().post("/v1/cluster/restore/complete", json!({})).await.status, 204);
}

#[tokio::test]
async fn skipped_users_are_named_and_repaired_without_touching_others() {
    let server = launch().start();
    server.client("alice", "user").open("web", "active").await;
    let (_old, file) = backed_up().await;
    restore(&server, &[&file, "--user", "bob", "--user", "nobody"], 1, "does not contain nobody;");
    restore(&server, &[&file, "--user", "banned-1"], 0, "merged from the backup: 1");
    for (user, status) in [("banned-1", 403), ("banned-2", 200)] {
        assert_eq!(server.client(user, "user").get("/v1/users/me/status").await.status, status, "{user}");
    }

    assert!(restore(&server, &[&file], 0, "2 users restored and 1 skipped").contains("  alice"));
    server.client("bob", "user").set_status(json!({"status": "invisible"})).await;
    assert!(!restore(&server, &[&file, "--strict"], 1, "  alice").contains("  bob"));

    restore(&server, &[&file, "--user", "alice", "--overwrite"], 0, "1 users restored and 0 skipped");
    restore(&server, &[&file, "--strict"], 0, "This backup restored 3 of the skipped users earlier");
    assert_eq!(manual_status(&server, "alice").await, "dnd");
    assert_eq!(manual_status(&server, "bob").await, "invisible");
}

/// The versions of a restored user and of new users in every partition, after each has connected.
async fn versions(server: &Server) -> Vec<u64> {
    let mut versions = Vec::new();
    for user in ["alice", "new-1", "new-2", "new-3", "new-4", "new-5", "new-6"].map(|id| server.client(id, "user")) {
        user.open("web", "active").await;
        versions.push(user.sees("me").await["version"].as_u64().expect("a version"));
    }
    versions
}

#[tokio::test]
async fn versions_rise_in_every_partition_of_each_rebuilt_cluster() {
    let (source, mut file) = backed_up().await;
    let (mut highest, mut previous) = (0, None);
    for step in ["restore", "again", "a backup of that cluster", "again", "no backup"] {
        if step == "a backup of that cluster" {
            file = back_up(previous.as_ref().expect("a cluster"), &format!("{file}2")).display().to_string();
        }
        let server = launch().set("cluster.await_restore", step == "no backup").start();
        let one_user = [&file, "--user", "alice"];
        restore(&server, if step == "no backup" { &["--complete"] } else { &one_user }, 0, "");
        let versions = versions(&server).await;
        assert!(versions.iter().all(|version| (highest + 1..1 << 51).contains(version)), "{step}: {versions:?}");
        (highest, previous) = (versions.into_iter().max().expect("a version"), Some(server));
    }
    restore(&source, &[&file, "--user", "alice"], 0, "0 users restored");
    assert!(versions(&source).await.iter().all(|version| *version < 100), "that restore changed nothing");
}

#[tokio::test]
async fn a_backup_without_users_does_not_end_the_wait() {
    let (old, server) = (launch().start(), launch().set("cluster.await_restore", true).start());
    let file = back_up(&old, "empty").display().to_string();
    restore(&server, &[&file, "--strict"], 1, "has no users");
    assert!(
        restore(&server, &[&file], 0, "keeps waiting").trim_start().starts_with("Restoring the backup of cluster ")
    );
    assert_waits(&server).await;
}

#[tokio::test]
async fn an_operator_repeats_erasures_before_clients_are_admitted() {
    const MEMBERS: &str = "/v1/groups/team/members";
    let ((old, _), server) = (backed_up().await, launch().set("cluster.await_restore", true).start());
    assert_eq!(old.service().post(MEMBERS, json!({"add": ["bob", "carol"]})).await.status, 204);
    let (file, admin) = (back_up(&old, "with-group").display().to_string(), server.admin());
    let erase = async || {
        for (method, path, body) in [
            ("DELETE", "/v1/users/alice", None),
            ("PUT", "/v1/users/bob/ban", Some(json!({}))),
            ("DELETE", "/v1/groups/team/members/bob", None),
            ("POST", MEMBERS, Some(json!({"remove": ["carol"]}))),
        ] {
            server.service().send(method, path, &[], body.as_ref()).await.problem(503, "unavailable");
            assert!(admin.send(method, path, &[], body.as_ref()).await.status < 300, "{path}");
        }
    };
    // What precedes the restore counts too.
    erase().await;
    admin.post(MEMBERS, json!({"add": ["alice"]})).await.problem(503, "unavailable");
    restore(&server, &[&file, "--strict", "--no-complete"], 0, "2 users restored");
    assert_eq!(admin.get("/v1/users/carol/export").await.must(200)["groups"], json!([]));
    erase().await;
    assert_waits(&server).await;

    restore(&server, &["--complete"], 0, "admits clients");
    assert_ne!(admin.get("/v1/users/alice/status").await.must(200)["setting"]["status"], "dnd");
    assert_eq!(server.client("bob", "user").get("/v1/users/me/status").await.status, 403);
    assert_eq!(admin.get(MEMBERS).await.must(200)["presences"], json!([]));
}
