//! The exact counts in `/metrics` on a node without other traffic.

use crate::stage::Stage;
use reqwest::Method;
use rollcall_api::{service::ServiceError, stats::RequestStats};

async fn metrics(stage: &Stage) -> String {
    stage.by("ops@admin", Method::GET, "/metrics").send().await.unwrap().text().await.unwrap()
}

/// The value of a series, which is given in the form that `/metrics` writes.
fn value(metrics: &str, series: &str) -> Option<f64> {
    metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

#[tokio::test]
async fn requests_are_counted_by_route_template_and_rejections_by_code() {
    let stage = Stage::new().await;
    stage.get("alice", "/v1/users/me/presence").await;
    stage.get("alice", "/v1/users/bob/presence").await;
    stage.call(Method::GET, "/v1/users/carol/presence").send().await.unwrap();
    stage.call(Method::GET, "/v1/nowhere/dave").send().await.unwrap();
    let metrics = metrics(&stage).await;
    let route = r#"route="/v1/users/{user}/presence",method="GET""#;
    assert_eq!(
        value(&metrics, &format!("rollcall_http_requests_total{{{route},class=\"2xx\"}}")),
        Some(2.0),
        "{metrics}"
    );
    assert_eq!(value(&metrics, &format!("rollcall_http_requests_total{{{route},class=\"4xx\"}}")), Some(1.0));
    assert_eq!(value(&metrics, &format!("rollcall_http_request_duration_seconds_count{{{route}}}")), Some(3.0));
    let unrouted = r#"rollcall_http_requests_total{route="unrouted",method="any",class="4xx"}"#;
    assert_eq!(value(&metrics, unrouted), Some(1.0));
    assert_eq!(value(&metrics, r#"rollcall_refusals_total{code="unauthenticated"}"#), Some(1.0));
    assert_eq!(value(&metrics, r#"rollcall_frames_sent_total{node="n1"}"#), Some(3.0));
    for user in ["alice", "bob", "carol", "dave"] {
        assert!(!metrics.contains(user), "{user} is named");
    }
}

#[tokio::test]
async fn frames_of_a_connection_are_counted_both_ways() {
    let stage = Stage::new().await;
    let mut socket = stage.observe("alice", "?watch=none").await;
    assert_eq!(socket.round_trip(serde_json::json!({ "type": "ping", "id": 1 })).await["type"], "pong");
    let metrics = metrics(&stage).await;
    assert_eq!(value(&metrics, "rollcall_websocket_frames_received_total"), Some(1.0));
    assert_eq!(value(&metrics, "rollcall_websocket_frames_sent_total"), Some(2.0));
    assert_eq!(value(&metrics, "rollcall_connections"), Some(1.0));
}

#[tokio::test]
async fn request_statistics_cover_clients_but_not_operators() {
    let stage = Stage::new().await;
    stage.get("alice", "/v1/users/me/presence").await;
    stage.get("ops@admin", "/v1/cluster/locate/alice").await;
    *stage.fake.rejection.lock() = Some(ServiceError::Internal);
    assert_eq!(stage.by("alice", Method::GET, "/v1/users/me/presence").send().await.unwrap().status(), 500);
    assert_eq!(stage.call(Method::GET, "/v1/users/me/presence").send().await.unwrap().status(), 401);
    for path in ["/healthz", "/readyz", "/metrics", "/", "/v1/cluster/figures"] {
        stage.call(Method::GET, path).send().await.unwrap();
    }
    let stats = stage.requests.take();
    assert_eq!((stats.requests, stats.errors, stats.p99_us.is_some()), (3, 1, true));
    assert_eq!(stage.requests.take(), RequestStats::default(), "each response is reported once");
}
