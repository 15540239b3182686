//! How connections end: closed by the client, lost, replaced by a newer connection, or closed by the server.

use super::{GRACE_MS, PING_MS, RARE_PINGS, brief as server, usual as patient};
use crate::contract::short_token::with_short_token;
use rollcall_tests::{Claims, Client, Delivered, Socket, Stage, befriend, eventually, now_s};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};

/// How long a connection may outlive its token and the leeway. This is guaranteed, so the test checks the exact time.
const EXPIRED_MAX: Duration = Duration::from_secs(10);

/// A user's connection, and a friend's connection that watches the user.
async fn watched(server: &Stage, query: &str) -> (Client, Socket, Socket) {
    let [alice, bob] = server.people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    let mut friend = bob.connect(&format!("session=false&{RARE_PINGS}")).await;
    friend.contacts_snapshot().await;
    let socket = alice.connect(&format!("watch=none&{RARE_PINGS}&{query}")).await;
    friend.until_status(&alice.id, "online").await;
    (alice, socket, friend)
}

async fn session_count(user: &Client) -> usize {
    user.get("/v1/users/me/sessions").await.must(200)["sessions"].as_array().map_or(0, Vec::len)
}

#[tokio::test]
async fn a_clean_close_ends_the_session_at_once() {
    for code in [Some(1000), None] {
        let (alice, socket, mut friend) = watched(patient(), "device=web").await;
        socket.close(code).await;
        let offline = friend.until_status(&alice.id, "offline").await;
        assert_eq!(offline["since"], offline["last_seen"]);
        assert_eq!(alice.reasons().await, ["connected", "disconnected"]);
    }
}

#[tokio::test]
async fn a_read_after_a_clean_close_handshake_shows_the_session_ended() {
    for _ in 0..20 {
        let [alice] = patient().people(["alice"]);
        let socket = alice.connect("watch=none").await;
        let resume = socket.resume();
        socket.close(Some(1000)).await;
        assert_eq!(alice.sees("me").await["status"], "offline");
        assert_eq!(session_count(&alice).await, 0);
        let again = alice.connect(&format!("watch=none&resume={resume}")).await;
        assert_eq!(again.welcome["resumed"], false);
        again.close(None).await;
        assert_eq!(alice.sees("me").await["status"], "offline");
    }
}

#[tokio::test]
async fn any_other_close_starts_the_grace_period() {
    let (alice, socket, mut friend) = watched(patient(), "device=web").await;
    let resume = socket.resume();
    socket.close(Some(1001)).await;
    assert_eq!(session_count(&alice).await, 1);
    let back = alice.connect(&format!("watch=none&resume={resume}")).await;
    assert_eq!(back.welcome["resumed"], true);
    assert!(friend.fence().await.is_empty(), "no event");
}

#[tokio::test]
async fn a_resume_within_the_grace_period_emits_no_event() {
    let (alice, mut socket, mut friend) = watched(patient(), "device=mobile").await;
    socket.must(json!({"type": "activity", "state": "idle"})).await;
    let before = friend.until_status(&alice.id, "away").await;
    let (session, mut resume) = (socket.session().to_owned(), socket.resume());
    drop(socket);
    for _ in 0..3 {
        let mut back = alice.connect(&format!("watch=none&device=web&resume={resume}")).await;
        assert_eq!(back.welcome["resumed"], true);
        assert_eq!(back.session(), session, "the same session, with device and activity");
        back.fence().await;
        resume = back.resume();
    }
    assert_eq!(alice.sees("me").await, before);
    assert!(friend.fence().await.is_empty());
    assert_eq!(alice.reasons().await, ["connected", "idle"]);
    assert_eq!(session_count(&alice).await, 1);
}

#[tokio::test]
async fn a_lost_connection_is_shown_offline_exactly_once_after_its_grace_period() {
    let (alice, socket, mut friend) = watched(server(), "device=web").await;
    let resume = socket.resume();
    drop(socket);
    let offline = friend.until_status(&alice.id, "offline").await;
    let (since, seen) = (offline["since"].as_u64().unwrap_or(0), offline["last_seen"].as_u64().unwrap_or(0));
    assert!(since >= seen && seen > 0, "{offline}");
    assert_eq!(alice.reasons().await, ["connected", "expired"]);
    let late = alice.connect(&format!("watch=none&{RARE_PINGS}&resume={resume}")).await;
    assert_eq!(late.welcome["resumed"], false, "too late: a new session");
    friend.until_status(&alice.id, "online").await;
    late.close(Some(1000)).await;
    friend.until_status(&alice.id, "offline").await;
    assert_eq!(alice.reasons().await, ["connected", "expired", "connected", "disconnected"]);
}

#[tokio::test]
async fn a_resumed_session_survives_the_grace_period_of_its_lost_connection() {
    let (alice, mut back, mut friend) = eventually("a resume within the grace period", async || {
        let (alice, socket, friend) = watched(server(), "device=web").await;
        let (resume, lost_at) = (socket.resume(), Instant::now());
        drop(socket);
        let back = alice.connect(&format!("watch=none&{RARE_PINGS}&resume={resume}")).await;
        let is_resumed = back.welcome["resumed"] == true;
        assert!(is_resumed || lost_at.elapsed() >= Duration::from_millis(GRACE_MS), "the grace period ended early");
        is_resumed.then_some((alice, back, friend))
    })
    .await;
    // Carol's connection is lost later. When her grace is over, Alice's would be over, too.
    let [carol] = server().people(["carol"]);
    carol.adds(&alice).await;
    let lost = carol.connect("watch=none").await;
    back.watch(json!([carol.id])).await;
    drop(lost);
    back.until_status(&carol.id, "offline").await;
    assert!(friend.fence().await.is_empty());
    assert_eq!(alice.reasons().await, ["connected"]);
}

#[tokio::test]
async fn the_newest_connection_holds_the_session() {
    let (alice, mut old, mut friend) = watched(patient(), "device=web").await;
    let new = alice.connect(&format!("watch=none&resume={}", old.resume())).await;
    assert_eq!(new.welcome["resumed"], true);
    old.ends_with("replaced", 4002, false).await;
    assert_eq!(session_count(&alice).await, 1);
    assert!(friend.fence().await.is_empty());
    new.close(Some(1000)).await;
    friend.until_status(&alice.id, "offline").await;
}

#[tokio::test]
async fn unknown_and_foreign_resume_tokens_open_a_new_session() {
    let (alice, socket, _) = watched(patient(), "device=web").await;
    let [mallory] = patient().people(["mallory"]);
    for token in [socket.resume(), "never-issued".into(), "%25%00".into()] {
        let opened = mallory.connect(&format!("watch=none&resume={token}")).await;
        assert_eq!(opened.welcome["resumed"], false);
        assert_ne!(opened.session(), socket.session());
    }
    assert_eq!(session_count(&alice).await, 1);
}

#[tokio::test]
async fn a_session_ended_over_http_closes_its_connection_as_revoked() {
    let (alice, mut socket, mut friend) = watched(patient(), "device=web").await;
    alice.close(socket.session()).await;
    socket.ends_with("revoked", 4003, false).await;
    friend.until_status(&alice.id, "offline").await;
    let back = alice.connect(&format!("watch=none&resume={}", socket.resume())).await;
    assert_eq!(back.welcome["resumed"], false, "an ended session is never revived");
}

#[tokio::test]
async fn a_watched_set_is_not_resumed() {
    let (alice, mut socket, _) = watched(patient(), "device=web").await;
    let [carol] = patient().people(["carol"]);
    carol.adds(&alice).await;
    carol.open("web", "active").await;
    socket.watch(json!([carol.id])).await;
    let known = socket.version(&carol.id);
    let resume = socket.resume();
    drop(socket);
    carol.set_status(json!({"status": "dnd"})).await;
    let mut back = alice.connect(&format!("watch=none&resume={resume}")).await;
    carol.set_status(json!({"status": "away"})).await;
    assert!(back.fence().await.is_empty(), "the client sends its watches, with versions known");
    let newer = back.watch(json!({carol.id.clone(): known})).await;
    assert_eq!(newer, [carol.sees("me").await]);
}

#[tokio::test]
async fn the_welcome_reports_the_configured_ping_interval() {
    let [alice] = server().people(["alice"]);
    assert_eq!(alice.connect("watch=none").await.welcome["ping_ms"], PING_MS);
}

#[tokio::test]
async fn a_requested_ping_interval_is_clamped() {
    let [alice] = server().people(["alice"]);
    for (requested, effective) in [(0, PING_MS), (120_000, 120_000), (u64::MAX, 300_000)] {
        assert_eq!(alice.connect(&format!("ping_ms={requested}")).await.welcome["ping_ms"], effective);
    }
    assert!(Socket::try_connect(&alice.address, &alice.token, "ping_ms=soon").await.unwrap_err().contains("400"));
}

#[tokio::test]
async fn a_client_that_responds_to_no_ping_is_considered_dead() {
    let [alice, bob] = server().people(["alice", "bob"]);
    befriend(&alice, &bob).await;
    let mut friend = bob.connect("session=false").await;
    friend.contacts_snapshot().await;
    // After a plain handshake, this client never answers anything.
    let mut mute = TcpStream::connect(&server().address()).await.expect("a connection");
    let request = format!(
        "GET /v1/connect?watch=none HTTP/1.1\r\nHost: {}\r\nAuthorization: Bearer {}\r\nConnection: Upgrade\r\n\
         Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
        server().address(),
        alice.token
    );
    mute.write_all(request.as_bytes()).await.expect("the request leaves");
    friend.until_status(&alice.id, "online").await;
    let offline = friend.until_status(&alice.id, "offline").await;
    let lived = offline["since"].as_u64().zip(offline["last_seen"].as_u64()).map(|(since, seen)| since - seen);
    assert!(
        lived >= Some(2 * PING_MS + 5_000),
        "silent for twice the ping interval and 5 s, then the grace: {lived:?}"
    );
    assert_eq!(alice.reasons().await, ["connected", "expired"]);
}

#[tokio::test]
async fn an_expired_token_closes_the_connection_in_time_and_starts_the_grace_period() {
    // The next ping is 20 s away here, so the end does not depend on one.
    let [alice] = patient().people(["alice"]);
    let mut socket = eventually("a handshake before the token expires", async || {
        // The leeway is 10 s, so this token expires in two seconds.
        let token = Claims::of(&alice.id).with("exp", now_s() - 8).sign(patient().secret());
        Socket::try_connect(&patient().address(), &token, "watch=none").await.ok()
    })
    .await;
    let ending = socket.ends_with("token_expired", 4001, true);
    timeout(Duration::from_secs(2) + EXPIRED_MAX, ending).await.expect("closed within 10 s");
    let back = alice.connect(&format!("watch=none&resume={}", socket.resume())).await;
    assert_eq!(back.welcome["resumed"], true, "with a fresh token");
    assert_eq!(alice.reasons().await, ["connected"]);
}

#[tokio::test]
async fn an_expired_token_closes_and_a_fresh_one_keeps_the_connection() {
    let [alice] = server().people(["alice"]);
    let query = format!("watch=none&{RARE_PINGS}");
    let (token, (mut expiring, mut renewed)) = with_short_token(server(), &alice.id, async |token: &str| {
        let expiring = Socket::try_connect(&server().address(), token, &query).await.ok()?;
        let mut renewed = Socket::try_connect(&server().address(), token, &query).await.ok()?;
        renewed.try_send(&json!({"type": "token", "id": 0, "token": alice.token})).await.ok()?;
        let is_renewed = matches!(renewed.next().await, Delivered::Frame(frame) if frame["type"] == "ok");
        is_renewed.then_some((expiring, renewed))
    })
    .await;
    expiring.ends_with("token_expired", 4001, true).await;
    renewed.must(json!({"type": "status", "status": "dnd"})).await;
    let bearer = format!("Bearer {token}");
    let again = Socket::open(&server().address(), "watch=none", &[("authorization", &bearer)]).await;
    assert_eq!(again.expect_err("a token that has ended a connection opens no other").status, 401);
    for path in ["/v1/users/me/status", "/v1/events"] {
        server().holder(&alice.id, token.clone()).get(path).await.problem(401, "unauthenticated");
    }
}
