//! Rate limits as clients see them. A user or address that does too much is refused, and others are not affected.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Claims, Server, Socket, exchange, now_s};
use serde_json::json;
use std::sync::OnceLock;
use tokio_tungstenite::tungstenite::Message;

/// How much a user or address may do at once here. The buckets refill too slowly to matter within a test.
const REQUESTS: usize = 20;
const IDS: usize = 40;
const REFUSALS: usize = 5;

fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| {
        Server::launch()
            .set("limits.user_requests_per_s", 1)
            .set("limits.user_requests_burst", REQUESTS)
            .set("limits.user_ids_per_s", 1)
            .set("limits.user_ids_burst", IDS)
            .set("limits.address_refusals_per_s", 1)
            .set("limits.address_refusals_burst", REFUSALS)
            .set("http.trusted_proxies", "127.0.0.0/8")
            .start()
    })
}

#[tokio::test]
async fn a_user_over_the_rate_limit_is_rejected_with_a_retry_delay() {
    let [alice, bob] = server().people(["alice", "bob"]);
    let mut limited = None;
    for _ in 0..=REQUESTS * 2 {
        let reply = alice.get("/v1/users/me/status").await;
        if reply.status == 429 {
            limited = Some(reply);
            break;
        }
    }
    let limited = limited.expect("a refusal");
    let after = limited.headers.iter().find(|(name, _)| name.as_str() == "retry-after").map(|(_, v)| v.clone());
    assert!(after.expect("Retry-After").parse::<u64>().expect("whole seconds") >= 1);
    limited.problem(429, "rate_limited");
    let _ = bob.get("/v1/users/me/status").await.must(200);
    let service = server().service();
    for _ in 0..REQUESTS * 3 {
        let _ = service.get(&format!("/v1/users/{}/presence", alice.id)).await.must(200);
    }
}

#[tokio::test]
async fn a_query_is_charged_per_user_id() {
    let [alice] = server().people(["alice"]);
    let ids: Vec<String> = (0..IDS).map(|n| format!("u{n}")).collect();
    let _ = alice.post("/v1/presence/query", json!({"users": ids})).await.must(200);
    alice.post("/v1/presence/query", json!({"users": ids})).await.problem(429, "rate_limited");
    let _ = alice.get("/v1/users/me/status").await.must(200);
}

#[tokio::test]
async fn a_list_that_overdraws_the_limit_of_ids_delays_only_reads() {
    let [alice] = server().people(["alice"]);
    let contacts: Vec<String> = (0..10 * IDS).map(|n| format!("c{n}")).collect();
    let path = format!("/v1/users/{}/contacts", alice.id);
    let _ = server().service().post(&path, json!({"add": contacts})).await.must(200);
    let mut socket = alice.connect("watch=none").await;
    let _ = alice.get(&format!("{path}?limit=1000")).await.must(200);
    let rejected = socket.ask(json!({"type": "watch", "users": ["x"]})).await;
    assert!(rejected["after_ms"].as_u64() > Some(IDS as u64 * 1_000), "more than a burst is owed: {rejected}");
    alice.get(&path).await.problem(429, "rate_limited");
    socket.must(json!({"type": "status", "status": "away"})).await;
    socket.must(json!({"type": "leave", "room": "lobby"})).await;
    let blocks = "/v1/users/me/blocks";
    let _ = alice.post(blocks, json!({"add": contacts[..IDS]})).await.must(200);
    alice.post(blocks, json!({"add": contacts[IDS..2 * IDS]})).await.problem(429, "rate_limited");
}

#[tokio::test]
async fn durable_writes_have_their_own_rate_limit_and_other_requests_continue() {
    let server = Server::launch().set("limits.user_writes_per_s", 1).set("limits.user_writes_burst", 5).start();
    let [alice, bob] = server.people(["alice", "bob"]);
    let mut socket = alice.connect("watch=none").await;
    let _ = alice.put("/v1/users/me/status", json!({"status": "dnd"})).await.must(200);
    let (mut put, mut framed) = (false, false);
    for _ in 0..50 {
        put = put || alice.put("/v1/users/me/status", json!({"status": "dnd"})).await.status == 429;
        framed = framed || socket.ask(json!({"type": "status", "status": "away"})).await["code"] == "rate_limited";
    }
    assert!(put && framed, "refused: a call {put}, a frame {framed}");
    assert_eq!(socket.ask(json!({"type": "ping"})).await["type"], "pong");
    let _ = alice.get("/v1/users/me/status").await.must(200);
    let _ = bob.put("/v1/users/me/status", json!({"status": "dnd"})).await.must(200);
}

#[tokio::test]
async fn repeatedly_watching_many_contacts_is_charged_per_contact() {
    let server = Server::launch().set("limits.user_ids_per_s", 1).set("limits.user_ids_burst", 500).start();
    let [alice] = server.people(["alice"]);
    let contacts: Vec<String> = (0..200).map(|n| format!("c{n}")).collect();
    let path = format!("/v1/users/{}/contacts", alice.id);
    let _ = server.service().post(&path, json!({"add": contacts})).await.must(200);
    for _ in 0..2 {
        assert_eq!(alice.connect("session=false").await.contacts_snapshot().await.len(), 200);
    }
    let bearer = format!("Bearer {}", alice.token);
    let third = Socket::open(&server.address, "session=false", &[("authorization", &bearer)]).await;
    let refused = third.expect_err("600 are more than 500");
    assert_eq!((refused.status, &refused.problem["code"]), (429, &json!("rate_limited")));
    alice.get("/v1/events").await.problem(429, "rate_limited");
    let _ = alice.connect("session=false&watch=none").await;
}

#[tokio::test]
async fn a_socket_that_watches_too_much_gets_an_error_frame_and_nothing_changes() {
    let [alice] = server().people(["alice"]);
    let mut socket = alice.connect("session=false&watch=none").await;
    let ids: Vec<String> = (0..IDS - 1).map(|n| format!("u{n}")).collect();
    socket.watch(json!(ids)).await;
    let refused = socket.ask(json!({"type": "watch", "users": ["x", "y", "z"]})).await;
    assert_eq!((&refused["type"], &refused["code"]), (&json!("error"), &json!("rate_limited")), "{refused}");
    assert!(refused["after_ms"].as_u64().is_some_and(|ms| ms >= 1), "{refused}");
    // The connection continues, and frames without new ids still work.
    socket.must(json!({"type": "unwatch", "users": ["u1"]})).await;
}

#[tokio::test]
async fn known_contacts_must_be_resent_after_a_part_is_rate_limited() {
    let server = Server::launch().set("limits.user_requests_per_s", 10).set("limits.user_requests_burst", 5).start();
    let [alice] = server.people(["alice"]);
    let mut socket = alice.connect("session=false&watch=none").await;
    let mut refused = false;
    while !refused {
        for _ in 0..10 {
            socket.send(&json!({"type": "watch", "contacts": {"dora": 1}, "more": true})).await;
        }
        socket.send(&json!({"type": "ping", "id": 1})).await;
        let mut answer = socket.frame().await;
        while answer["id"] != 1 {
            assert_eq!(answer["code"], "rate_limited");
            refused = true;
            answer = socket.frame().await;
        }
    }
    let mut answers = Vec::new();
    while answers.len() < 2 {
        let answer = socket.ask(json!({"type": "watch", "contacts": {}})).await;
        if answer["code"] != "rate_limited" {
            answers.push(answer);
        }
    }
    assert_eq!((&answers[0]["code"], &answers[1]["type"]), (&json!("invalid_request"), &json!("snapshot")));
}

#[tokio::test]
async fn a_socket_that_floods_with_pings_is_read_more_slowly_and_still_served() {
    let [alice] = server().people(["alice"]);
    let mut socket = alice.connect("session=false&watch=none").await;
    for _ in 0..REQUESTS {
        socket.send_message(Message::Ping(Vec::new().into())).await;
    }
    for _ in 0..3 {
        socket.send(&json!({"type": "ping", "id": 1})).await;
    }
    let mut answers = Vec::new();
    for _ in 0..3 {
        answers.push(socket.frame().await);
    }
    let limited = answers.iter().filter(|a| a["code"] == "rate_limited" && a["id"] == 1).count();
    let served = answers.iter().filter(|a| a["type"] == "pong").count();
    assert!(limited >= 1 && served >= 1, "{answers:?}");
}

#[tokio::test]
async fn an_address_with_too_many_auth_failures_gets_429_despite_a_forged_forwarded_for() {
    let from = |client: &str| format!("GET /v1/users/me/status HTTP/1.1\nX-Forwarded-For: 203.0.113.250, {client}");
    let mut codes = Vec::new();
    for _ in 0..REFUSALS + 3 {
        codes.push(exchange(&server().address, &from("198.51.100.7"), b"").await.status);
    }
    assert_eq!(codes[..REFUSALS], [401; REFUSALS]);
    assert_eq!(codes.last(), Some(&429), "{codes:?}");
    assert_eq!(exchange(&server().address, &from("198.51.100.8"), b"").await.status, 401);
    let [alice] = server().people(["alice"]);
    let good = format!("{}\nAuthorization: Bearer {}", from("198.51.100.7"), alice.token);
    assert_eq!(exchange(&server().address, &good, b"").await.status, 200, "a good token is not refused for others");
}

#[tokio::test]
async fn an_expired_token_gets_401_regardless_of_earlier_auth_failures() {
    let address = "198.51.100.42";
    let from = |token: &str| {
        format!("GET /v1/users/me/status HTTP/1.1\nX-Forwarded-For: {address}\nAuthorization: Bearer {token}")
    };
    let expired = Claims::of("alice").with("exp", now_s() - 60).sign(server().secret());
    for _ in 0..REFUSALS * 3 {
        let _ = exchange(&server().address, &from(&expired), b"").await.problem(401, "unauthenticated");
    }
    exchange(&server().address, &from("nonsense"), b"").await.problem(401, "unauthenticated");
    let mut hidden = false;
    for _ in 0..REFUSALS * 10 {
        hidden = hidden || exchange(&server().address, &from("nonsense"), b"").await.status == 429;
    }
    assert!(hidden, "guesses are counted");
    let detail = exchange(&server().address, &from(&expired), b"").await.problem(401, "unauthenticated");
    assert!(detail.contains("expired"), "{detail}");
    let offer = format!("rollcall.v1, bearer.{expired}");
    let headers = [("sec-websocket-protocol", offer.as_str()), ("x-forwarded-for", address)];
    let mut browser = Socket::open(&server().address, "", &headers).await.expect("an upgrade, to be told");
    assert_eq!(browser.frame().await["code"], "unauthenticated");
}

#[tokio::test]
async fn rejected_browser_tokens_also_count_as_auth_failures() {
    let headers = [("sec-websocket-protocol", "rollcall.v1, bearer.nonsense"), ("x-forwarded-for", "198.51.100.99")];
    let mut codes = Vec::new();
    for _ in 0..REFUSALS + 3 {
        let mut socket = Socket::open(&server().address, "", &headers).await.expect("an upgrade, to be told");
        let refused = socket.frame().await;
        let closed = if refused["code"] == "rate_limited" { 4_429 } else { 4_401 };
        assert_eq!(socket.ended().await.code, Some(closed), "{refused}");
        assert_eq!(refused["after_ms"].is_u64(), closed == 4_429, "{refused}");
        codes.push(refused["code"].clone());
    }
    assert_eq!((&codes[0], codes.last()), (&json!("unauthenticated"), Some(&json!("rate_limited"))));
}

#[tokio::test]
async fn the_optional_address_rate_limit_returns_429_but_exempts_health_checks() {
    let server = Server::launch()
        .set("limits.address_requests_per_s", 1)
        .set("limits.address_requests_burst", 3)
        .set("http.trusted_proxies", "127.0.0.1")
        .start();
    let [alice] = server.people(["alice"]);
    let from = |client: &str, path: &str| {
        format!("GET {path} HTTP/1.1\nX-Forwarded-For: {client}\nAuthorization: Bearer {}", alice.token)
    };
    let mut last = None;
    for _ in 0..6 {
        last = Some(exchange(&server.address, &from("198.51.100.7", "/v1/users/me/status"), b"").await);
    }
    let last = last.expect("an answer");
    assert!(last.header("retry-after").is_some_and(|s| s.parse::<u64>().is_ok_and(|s| s >= 1)), "{last:?}");
    last.problem(429, "rate_limited");
    let offer = format!("rollcall.v1, bearer.{}", alice.token);
    let headers = [("sec-websocket-protocol", offer.as_str()), ("x-forwarded-for", "198.51.100.7")];
    let mut browser = Socket::open(&server.address, "", &headers).await.expect("an upgrade, to be told");
    assert_eq!(browser.frame().await["code"], "rate_limited");
    let bearer = format!("Bearer {}", alice.token);
    let headers = [("authorization", bearer.as_str()), ("x-forwarded-for", "198.51.100.7")];
    assert_eq!(Socket::open(&server.address, "", &headers).await.expect_err("no upgrade").status, 429);
    let other = exchange(&server.address, &from("198.51.100.8", "/v1/users/me/status"), b"").await;
    let _ = other.must(200);
    for _ in 0..6 {
        let _ = exchange(&server.address, &from("198.51.100.7", "/healthz"), b"").await.must(200);
    }
}

#[tokio::test]
async fn a_user_who_has_used_up_their_idempotency_keys_can_still_turn_invisible() {
    const STATUS: &str = "/v1/users/alice/status";
    let launch = Server::launch().set("cluster.partitions", 1).set("limits.user_writes_per_s", 0);
    let server = launch.set("limits.user_requests_per_s", 0).start();
    let (alice, service) = (server.client("alice", "user"), server.service());
    let put = async |client: &rollcall_tests::Client, key: usize, path: &str, body: serde_json::Value| {
        client.send("PUT", path, &[("idempotency-key", &key.to_string())], Some(&body)).await
    };
    let away = || json!({"status": "away"});
    for round in 0..128 {
        let writes = (0..64).map(|at| put(&alice, round * 64 + at, STATUS, away()));
        assert!(futures::future::join_all(writes).await.iter().all(|reply| reply.status == 200));
    }
    let limited = put(&alice, 8_192, STATUS, away()).await;
    assert!(
        limited.problem(429, "rate_limited").contains("idempotency keys") && limited.header("retry-after").is_some()
    );
    let _ = put(&service, 8_193, STATUS, away()).await.must(200);
    let _ = put(&alice, 8_194, STATUS, json!({"status": "invisible"})).await.must(200);
    put(&alice, 0, STATUS, away()).await.problem(409, "conflict");
    assert_eq!(alice.get(STATUS).await.must(200)["setting"]["status"], "invisible");
}
