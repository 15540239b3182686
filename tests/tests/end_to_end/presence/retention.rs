//! What a node still stores as its clock moves on. The tests follow the table in `docs/operations/privacy.md`.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use crate::backups::round_trip::back_up;
use rollcall_config::{Settings, Webhook, WebhookEvents};
use rollcall_tests::{
    Claims, Client, HttpCluster, Receiver, Server, eventually, now_s,
    stored::{Rows, log_rows, state_rows},
};
use serde_json::{Value, json};
use std::{fs, path::Path, time::Duration};

const HOUR: Duration = Duration::from_secs(3_600);
/// How long a node runs between two inspections: a step of the sweep, which each start begins, and the erasure of its log.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(2);

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

fn in_rows(rows: &Rows, text: &str) -> bool {
    rows.iter().any(|(key, value)| contains(key, text) || contains(value, text))
}

fn in_files(path: &Path, text: &str) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| in_files(&entry.expect("an entry").path(), text)),
        Err(_) => contains(&fs::read(path).expect("a file"), text),
    }
}

struct Node(HttpCluster);

impl Node {
    async fn start(webhooks: Vec<Webhook>) -> Self {
        let plan = HttpCluster::plan(1).with(move |settings| {
            (settings.cluster.partitions, settings.cluster.erase_within_s) = (1, 1);
            settings.webhooks.clone_from(&webhooks);
        });
        Self(plan.start().await)
    }

    fn client(&self, user: &str) -> Client {
        self.0.holder(0, &Claims::of(user).with("scope", "service").with("exp", now_s() + 100 * 86_400))
    }

    async fn write(&self, method: &str, path: &str, key: Option<&str>, body: Option<Value>) {
        let headers = Vec::from_iter(key.map(|key| ("idempotency-key", key)));
        let reply = self.client("backend").send(method, path, &headers, body.as_ref()).await;
        assert!(reply.status < 300, "{path}: {reply:?}");
    }

    /// Moves the clock, and waits until `gone` is in no state and `erased` in no log. The state must still have `kept`.
    async fn after(&mut self, time: Duration, kept: &[&str], gone: &[&str], erased: &[&str]) {
        self.0.set_clock(0, time);
        let read = |settings: &mut Settings| (state_rows(&settings.node.data_dir), log_rows(&settings.node.data_dir));
        self.0.restart(0, |_| {}).await;
        eventually(&format!("{gone:?} and {erased:?} are removed after {time:?}"), async || {
            tokio::time::sleep(INSPECTION_INTERVAL).await;
            let (state, log) = self.0.restart(0, read).await;
            kept.iter().for_each(|text| assert!(in_rows(&state, text), "{text} is lost after {time:?}"));
            let left =
                gone.iter().find(|text| in_rows(&state, text)).or(erased.iter().find(|text| in_rows(&log, text)));
            left.inspect(|text| eprintln!("{text} is still stored")).is_none().then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_left_after_a_deletion_is_removed_on_time_and_never_returns() {
    let mut node = Node::start(Vec::new()).await;
    let users = ["id-plain", "id-suspended", "id-revoked", "id-banned", "id-listed"];
    node.write("PUT", "/v1/users/friend/contacts/id-listed", None, None).await;
    for user in users {
        let (client, path) = (node.client(user), format!("/v1/users/{user}"));
        let mut socket = client.connect("watch=none").await;
        client.set_status(json!({"status": "dnd", "text": "own-words"})).await;
        node.write("PUT", &format!("{path}/profile"), None, Some(json!({"name": "own-words"}))).await;
        node.write("PUT", &format!("/v1/groups/own-group/members/{user}"), None, None).await;
        node.write("DELETE", &format!("{path}?revoke=false"), Some("deletion-key"), None).await;
        socket.ended().await;
        for part in ["presence", "status", "profile", "history", "groups"] {
            assert!(!client.get(&format!("{path}/{part}")).await.body.contains("own-"), "{part}");
        }
    }
    node.write("PUT", "/v1/users/id-suspended/ban", None, Some(json!({"expires_in_s": 48 * 3_600}))).await;
    node.write("POST", "/v1/users/id-revoked/revoke-tokens", None, Some(json!({"keep_s": 48 * 3_600}))).await;
    node.write("PUT", "/v1/users/id-banned/ban", None, None).await;
    for user in &users[1..4] {
        node.write("DELETE", &format!("/v1/users/{user}?revoke=false"), None, None).await;
    }
    let content = ["own-words", "own-group"];
    node.after(Duration::ZERO, &["deletion-key", "id-plain"], &content, &["own-", "id-"]).await;
    node.after(HOUR / 6, &users, &["deletion-key"], &users).await;
    node.after(HOUR * 25, &users[1..], &users[..1], &users).await;
    node.after(HOUR * 49, &users[3..], &users[..3], &users).await;
    node.write("DELETE", "/v1/users/id-banned/ban", None, None).await;
    node.after(HOUR * 49, &users[4..], &users[..4], &users).await;
    let compact = |settings: &mut Settings| {
        let in_any_file = || users[..4].iter().chain(&content).any(|text| in_files(&settings.node.data_dir, text));
        assert!(in_any_file(), "free pages keep deleted data");
        rollcall_cluster::compact::compact(&settings.node.data_dir).expect("a compaction");
        assert!(!in_any_file());
    };
    node.0.restart(0, compact).await;
    node.0.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_close_of_a_deleted_users_socket_is_erased_from_the_log() {
    let mut node = Node::start(Vec::new()).await;
    let mut socket = node.client("id-gone").connect("watch=none").await;
    node.write("DELETE", "/v1/users/id-gone", None, None).await;
    socket.ended().await;
    node.after(Duration::ZERO, &[], &[], &["id-gone"]).await;
    node.0.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_frames_of_a_deleted_users_gateway_stream_are_erased_from_the_log() {
    let mut node = Node::start(Vec::new()).await;
    let mut gateway = node.client("gateway").gateway("").await;
    let opened = gateway.ask(json!({"type": "open", "streams": [{"stream": 1, "user": "id-gone"}]})).await;
    assert_eq!(opened["new"], json!([1]));
    node.write("DELETE", "/v1/users/id-gone", None, None).await;
    gateway.until(|frame| frame["type"] == "closed").await;
    gateway.close(Some(1000)).await;
    node.after(Duration::ZERO, &[], &[], &["id-gone"]).await;
    node.0.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_requests_for_a_deleted_user_are_erased_from_the_log() {
    let mut node = Node::start(Vec::new()).await;
    let session = node.client("id-gone").open("web", "active").await;
    node.write("DELETE", "/v1/users/id-gone", None, None).await;
    for path in [format!("/v1/users/id-gone/sessions/{session}"), "/v1/rooms/lobby/users/id-gone".into()] {
        node.write("DELETE", &path, None, None).await;
        node.after(Duration::ZERO, &[], &[], &["id-gone"]).await;
    }
    node.0.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idempotency_keys_and_excess_history_of_an_inactive_user_are_dropped() {
    let mut node = Node::start(Vec::new()).await;
    for text in ["first-text", "second-text", "third-text"] {
        node.write("PUT", "/v1/users/alice/status", None, Some(json!({"status": "invisible", "text": text}))).await;
    }
    node.write("PUT", "/v1/users/alice/contacts/bob", Some("write-key"), None).await;
    node.after(Duration::ZERO, &["write-key"], &[], &[]).await;
    node.after(HOUR / 6, &["third-text"], &["write-key"], &[]).await;
    assert_eq!(node.client("alice").history().await.len(), 3);
    node.0.restart(0, |settings| settings.limits.history_entries = 2).await;
    eventually("the history is trimmed", async || (node.client("alice").history().await.len() == 2).then_some(()))
        .await;
    node.0.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_membership_record_is_removed_once_the_webhook_accepts_the_exit() {
    let (receiver, folder) = (Receiver::start(|_, _| true).await, tempfile::tempdir().expect("a folder"));
    let (url, secret_file) = (receiver.url.clone(), folder.path().join("secret"));
    fs::write(&secret_file, &receiver.secret).expect("a file");
    let (events, rooms) = (vec![WebhookEvents::Rooms], vec!["call-*".into()]);
    let webhook = Webhook { name: "calls".into(), url, secret_file, ca_file: None, users: None, events, rooms };
    let mut node = Node::start(vec![webhook]).await;
    let is_posted = |text: &str| receiver.posted().iter().any(|it| it.body.to_string().contains(text)).then_some(());
    let mut socket = node.client("id-caller").connect("watch=none").await;
    socket.join("call-private", json!({})).await;
    eventually("the entry", async || is_posted(r#""present":true"#)).await;
    node.write("DELETE", "/v1/users/id-caller", None, None).await;
    socket.ended().await;
    eventually("the exit", async || is_posted(r#""present":false"#)).await;
    node.after(Duration::ZERO, &[], &["call-private"], &["call-private", "id-caller"]).await;
    node.after(HOUR * 25, &[], &["id-caller"], &[]).await;
    node.0.stop().await;
}

#[tokio::test]
async fn files_and_logs_keep_only_what_is_documented() {
    let mut server = Server::launch().set("log.filter", "info,rollcall=debug").start();
    server.client("id-gone", "user").open("web", "active").await;
    server.terminate();
    assert!(in_files(&server.data.join("last-heard"), "id-gone"));
    server.restart();
    assert!(!server.data.join("last-heard").exists());

    let user = server.client("id-gone", "user");
    user.set_status(json!({"status": "dnd", "text": "own-words"})).await;
    let before = back_up(&server, "before");
    let _ = server.service().delete("/v1/users/id-gone").await.must(204);
    assert!(in_files(&before, "id-gone") && !in_files(&back_up(&server, "after"), "id-gone"));
    let is_audited = |log: &String| log.lines().any(|line| line.contains("deleteUser") && line.contains("id-gone"));
    let log = eventually("the audit line", async || Some(server.output().err()).filter(is_audited)).await;
    assert!(!log.contains("own-words") && !log.contains(&user.token), "{log}");
}
