//! What clients receive when the service fails or is stale, and which requests never reach it.

use crate::stage::{Socket, Stage, problem, token};
use reqwest::Method;
use rollcall_api::service::ServiceError;
use serde_json::json;
use std::sync::atomic::Ordering;

fn unavailable(after_ms: u64) -> ServiceError {
    ServiceError::Unavailable { why: "no quorum", after_ms }
}

#[tokio::test]
async fn service_errors_have_their_status_code_and_retry_delay() {
    let stage = Stage::new().await;
    let cases = [
        (ServiceError::UnknownSession, 404, "unknown_session", None),
        (ServiceError::KeyReused, 409, "conflict", None),
        (ServiceError::LimitExceeded { what: "contacts", max: 7 }, 422, "limit_exceeded", None),
        (ServiceError::RateLimited { after_ms: 1_500 }, 429, "rate_limited", Some("2")),
        (unavailable(10), 503, "unavailable", Some("1")),
        (ServiceError::Internal, 500, "internal", None),
    ];
    for (error, status, code, after) in cases {
        *stage.fake.rejection.lock() = Some(error);
        for call in [
            stage.by("alice", Method::GET, "/v1/users/me/presence"),
            stage.by("alice", Method::PUT, "/v1/users/me/status").json(&json!({ "status": "away" })),
            stage.by("alice", Method::GET, "/v1/users/me/contacts"),
            stage.by("alice", Method::GET, "/v1/events"),
            stage.by("svc@service", Method::GET, "/v1/users"),
        ] {
            let response = call.send().await.unwrap();
            let given = response.headers().get("retry-after").map(|h| h.to_str().unwrap().to_owned());
            assert_eq!(given.as_deref(), after);
            problem(response, status, code).await;
        }
    }
}

#[tokio::test]
async fn a_handshake_is_rejected_with_the_error_from_the_service() {
    let stage = Stage::new().await;
    for (error, status) in [(unavailable(1), 503), (ServiceError::LimitExceeded { what: "connections", max: 1 }, 422)] {
        *stage.fake.rejection.lock() = Some(error);
        assert_eq!(Socket::rejected(stage.handshake("alice", "")).await, status);
    }
    *stage.fake.rejection.lock() = Some(unavailable(7));
    let mut browser = stage.anonymous_handshake("?watch=none");
    let offer = format!("rollcall.v1, bearer.{}", token("alice"));
    browser.headers_mut().insert("sec-websocket-protocol", offer.parse().unwrap());
    let mut socket = Socket::open(browser).await;
    assert_eq!(socket.next().await["after_ms"], 7);
    assert_eq!(socket.closed().await, 4_503);
}

#[tokio::test]
async fn a_frame_is_rejected_with_its_id_and_a_retry_delay() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    *stage.fake.rejection.lock() = Some(unavailable(900));
    for frame in
        [json!({ "type": "watch", "id": 6, "users": ["bob"] }), json!({ "type": "status", "id": 6, "status": "dnd" })]
    {
        let error = socket.round_trip(frame).await;
        assert_eq!((&error["code"], &error["after_ms"], &error["id"]), (&json!("unavailable"), &json!(900), &json!(6)));
    }
}

#[tokio::test]
async fn contacts_that_cannot_be_read_end_the_connection_with_an_error() {
    let stage = Stage::new().await;
    *stage.fake.contacts_rejection.lock() = Some(unavailable(5));
    let mut socket = stage.observe("alice", "").await;
    assert_eq!(socket.next().await["code"], "unavailable");
    assert_eq!(socket.closed().await, 1_013);
}

#[tokio::test]
async fn a_node_that_cannot_serve_is_live_but_not_ready() {
    let stage = Stage::new().await;
    *stage.fake.rejection.lock() = Some(ServiceError::Internal);
    assert_eq!(stage.call(Method::GET, "/healthz").send().await.unwrap().status(), 200);
    problem(stage.call(Method::GET, "/readyz").send().await.unwrap(), 503, "unavailable").await;
}

#[tokio::test]
async fn unconfirmed_reads_are_marked_stale() {
    let stage = Stage::new().await;
    *stage.fake.stale.lock() = true;
    assert_eq!(stage.get("alice", "/v1/users/me/presence").await["stale"], true);
    assert_eq!(stage.get("alice", "/v1/users/me/status").await["presence"]["stale"], true);
}

#[tokio::test]
async fn rejected_requests_never_reach_the_service() {
    let stage = Stage::new().await;
    stage.put("alice", "/v1/users/me/status", json!({ "status": "dnd", "x": 1 })).await;
    stage.put("alice", "/v1/users/bob/status", json!({ "status": "dnd" })).await;
    stage.post("alice", "/v1/users/me/contacts", json!({ "add": ["a", "a b"] })).await;
    assert_eq!(stage.fake.calls.load(Ordering::Relaxed), 0);
}
