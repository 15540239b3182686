//! The history says which session ended and why, and backups, exports and `rollcall explain` repeat it.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use crate::backups::round_trip::{at, back_up};
use rollcall_tests::{Claims, Client, Server, Socket, eventually, now_s};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::Message;

/// A socket responds to no ping while its test waits for something else.
const QUERY: &str = "device=tv&watch=none&ping_ms=300000";
/// Longer than the 30 s for which a client may stop reading.
const SLOW_MAX: Duration = Duration::from_secs(120);

fn start() -> Server {
    let launch = Server::launch().set("presence.grace_ms", 1_000).set("presence.ping_interval_ms", 1_000);
    launch.set("presence.session_ttl_ms", 1_500).set("presence.heartbeat_ms", 500).start()
}

/// The reason, device and cause of the user's newest entry.
async fn newest(user: &Client) -> Value {
    let entry = user.history().await.remove(0);
    ["reason", "device", "cause"].map(|field| entry.get(field).expect("a field").clone()).into()
}

/// Waits for the end of the user's only session, which is on `tv`.
async fn assert_ends(user: &Client, reason: &str, cause: &str) {
    let ended = async || Some(newest(user).await).filter(|entry| entry[0] != "connected");
    assert_eq!(eventually("the session ends", ended).await, json!([reason, "tv", cause]), "{}", user.id);
}

async fn open_stream(gateway: &mut Socket, stream: u64, user: &Client) {
    let streams = json!([{"stream": stream, "user": user.id, "device": "tv"}]);
    assert_eq!(gateway.ask(json!({"type": "open", "streams": streams})).await["failed"], json!([]));
}

#[tokio::test]
async fn each_end_of_a_websocket_has_its_cause() {
    let server = start();
    let [closing, leaving, broken, silent, expiring, malformed, deleted] =
        server.people(["closing", "leaving", "broken", "silent", "expiring", "malformed", "deleted"]);
    let _silent = silent.connect("device=tv&watch=none").await;
    assert_eq!(newest(&silent).await, json!(["connected", null, null]));
    let _expiring = eventually("a handshake before the token expires", async || {
        // The leeway is 10 s, so this token expires in two seconds.
        let token = Claims::of(&expiring.id).with("exp", now_s() - 8).sign(server.secret());
        Socket::try_connect(&server.address, &token, QUERY).await.ok()
    })
    .await;
    closing.connect(QUERY).await.close(Some(1000)).await;
    leaving.connect(QUERY).await.close(Some(1001)).await;
    drop(broken.connect(QUERY).await);
    let mut socket = malformed.connect(QUERY).await;
    let _ = socket.try_send_message(Message::text("x".repeat(2 << 20))).await; // the server may close first
    let revoked = deleted.connect(QUERY).await;
    deleted.close(revoked.session()).await;

    assert_ends(&closing, "disconnected", "closed").await;
    assert_ends(&deleted, "disconnected", "revoked").await;
    assert_ends(&leaving, "expired", "connection_lost").await;
    assert_ends(&broken, "expired", "connection_lost").await;
    assert_ends(&malformed, "expired", "protocol_error").await;
    assert_ends(&expiring, "expired", "token_expired").await;
    assert_ends(&silent, "expired", "ping_timeout").await;
}

#[tokio::test]
async fn a_client_that_stops_reading_ends_as_slow() {
    let server = Server::launch().set("presence.grace_ms", 1_000).set("presence.visibility", "everyone").start();
    let ([alice], mut users) = (server.people(["alice"]), Vec::new());
    for number in 0..50 {
        let user = server.client(&format!("u{number}"), "user");
        user.set_status(json!({"status": "dnd", "meta": {"a": "x".repeat(2_000)}, "show_offline": true})).await;
        users.push(user.id);
    }
    // The snapshots are more than the buffers of both sides hold.
    let mut socket = alice.connect(QUERY).await;
    for _ in 0..80 {
        socket.send(&json!({"type": "watch", "users": users})).await;
    }
    let offline = async {
        while alice.sees("me").await["status"] != "offline" {
            sleep(Duration::from_millis(250)).await;
        }
    };
    timeout(SLOW_MAX, offline).await.expect("the session ends");
    assert_ends(&alice, "expired", "slow").await;
}

#[tokio::test]
async fn each_end_of_an_http_session_has_its_cause() {
    let (brief, patient) = (start(), Server::launch().start());
    let ([silent], [closing, banned]) = (brief.people(["silent"]), patient.people(["closing", "banned"]));
    silent.open("tv", "active").await;
    closing.close(&closing.open("tv", "active").await).await;
    assert_ends(&closing, "disconnected", "closed").await;
    banned.open("tv", "active").await;
    let (service, ban) = (patient.service(), format!("/v1/users/{}/ban", banned.id));
    let _ = service.put(&ban, json!({})).await.must(200);
    assert!(service.delete(&ban).await.status < 300);
    let history = service.get(&format!("/v1/users/{}/history", banned.id)).await.must(200);
    assert_eq!(history["entries"][0]["cause"], "revoked");
    assert_ends(&silent, "expired", "heartbeat_timeout").await;
}

#[tokio::test]
async fn each_end_of_a_stream_has_its_cause() {
    let server = start();
    let users = server.people(["closing", "released", "orphaned", "stopped"]);
    let mut gateway = server.service().gateway("").await;
    for (stream, user) in (0..).zip(&users[..3]) {
        open_stream(&mut gateway, stream, user).await;
    }
    gateway.must(json!({"type": "close", "streams": [0]})).await;
    gateway.must(json!({"type": "close", "streams": [1], "grace": true})).await;
    drop(gateway);
    let mut stopping = server.service().gateway("").await;
    open_stream(&mut stopping, 0, &users[3]).await;
    stopping.close(Some(1000)).await;

    assert_ends(&users[0], "disconnected", "closed").await;
    assert_ends(&users[1], "expired", "connection_lost").await;
    assert_ends(&users[2], "expired", "gateway_lost").await;
    assert_ends(&users[3], "disconnected", "closed").await;
}

#[tokio::test]
async fn a_stream_that_a_resumed_gateway_omits_ends_as_gateway_lost() {
    let server = Server::launch().set("presence.grace_ms", "1m").start();
    let ([alice], mut gateway) = (server.people(["alice"]), server.service().gateway("").await);
    open_stream(&mut gateway, 0, &alice).await;
    let mut resumed = server.service().gateway(&format!("resume={}", gateway.resume())).await;
    resumed.must(json!({"type": "synced"})).await;
    assert_ends(&alice, "disconnected", "gateway_lost").await;
}

#[tokio::test]
async fn a_displaced_session_is_named_although_its_user_stays_online() {
    let server = Server::launch().set("presence.grace_ms", "1m").set("limits.sessions", 1).start();
    let [alice] = server.people(["alice"]);
    drop(alice.connect(QUERY).await);
    let connect = async || Socket::try_connect(&alice.address, &alice.token, "device=web").await.ok();
    let _socket = eventually("the lost socket gives way", connect).await;
    assert_ends(&alice, "device_changed", "displaced").await;
}

#[tokio::test]
async fn a_crash_of_the_node_ends_its_sessions_as_node_lost() {
    let mut server = start();
    let _socket = server.client("alice", "user").connect(QUERY).await;
    server.kill9();
    server.restart();
    assert_ends(&server.client("alice", "user"), "node_lost", "node_lost").await;
}

/// A server on which alice's session has ended as `connection_lost`, and the path of its backup.
async fn backed_up() -> (Server, String) {
    let server = start();
    let alice = server.client("alice", "user");
    drop(alice.connect(QUERY).await);
    assert_ends(&alice, "expired", "connection_lost").await;
    let path = back_up(&server, "users.backup").display().to_string();
    (server, path)
}

#[tokio::test]
async fn a_restore_an_export_and_explain_keep_the_cause() {
    let ((_old, backup), new) = (backed_up().await, start());
    assert_eq!(at(&new, &["restore", &backup]).0, Some(0));
    assert_ends(&new.client("alice", "user"), "expired", "connection_lost").await;
    let export = new.service().get("/v1/users/alice/export").await.must(200);
    assert_eq!([&export["history"][0]["device"], &export["history"][0]["cause"]], ["tv", "connection_lost"]);
    let (_, printed) = at(&new, &["explain", "bob", "alice"]);
    assert!(
        printed.contains("alice's session on tv ended at") && printed.contains("with connection_lost"),
        "{printed}"
    );
}
