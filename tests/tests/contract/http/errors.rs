//! Every error code in `docs/reference/errors.md`, the order in which requests are checked, and the headers of errors.

use super::usual as server;
use rollcall_tests::{Client, exchange};
use serde_json::{Value, json};

/// Sends a request without a client library. `line` has the method and the path.
pub(crate) async fn raw(user: Option<&Client>, line: &str, headers: &[&str], body: &str) -> rollcall_tests::Reply {
    let mut head = format!("{line} HTTP/1.1");
    if let Some(user) = user {
        head.push_str(&format!("\nAuthorization: Bearer {}", user.token));
    }
    for header in headers {
        head.push('\n');
        head.push_str(header);
    }
    if !body.is_empty() {
        head.push_str(&format!("\nContent-Length: {}", body.len()));
    }
    exchange(&server().address(), &head, body.as_bytes()).await
}

pub(crate) const JSON: &str = "Content-Type: application/json";

#[tokio::test]
async fn an_unknown_route_is_404_before_the_token_is_checked() {
    let [alice] = server().people(["alice"]);
    for path in [
        "/v1",
        "/v1/",
        "/v1/nothing",
        "/v1/users/alice/shoes",
        "/v1/users/alice/presence/",
        "/v2/users/alice/presence",
        "/v1/rooms/x/users",
        "/v1/apps",
    ] {
        raw(None, &format!("GET {path}"), &[], "").await.problem(404, "not_found");
        alice.get(path).await.problem(404, "not_found");
    }
    raw(None, "GET /nowhere", &[], "").await.problem(404, "not_found");
}

#[tokio::test]
async fn a_wrong_method_gets_the_allowed_methods_before_the_token_is_checked() {
    for (line, allowed) in [
        ("POST /v1/users/alice/presence", vec!["GET"]),
        ("PATCH /v1/users/alice/status", vec!["GET", "PUT", "DELETE"]),
        ("GET /v1/presence/query", vec!["POST"]),
        ("PUT /v1/users/alice/sessions", vec!["GET", "POST"]),
        ("GET /v1/users/alice/contacts/bob", vec!["PUT", "DELETE"]),
    ] {
        let reply = raw(None, line, &[], "").await;
        reply.problem(405, "method_not_allowed");
        let allow = reply.header("allow").unwrap_or_else(|| panic!("no Allow for {line}"));
        for method in allowed {
            assert!(allow.split(',').any(|a| a.trim() == method), "{line}: {allow:?} lacks {method}");
        }
    }
}

#[tokio::test]
async fn the_token_is_checked_before_scope_body_and_fields() {
    let reply = raw(None, "PUT /v1/users/alice/status", &["Content-Type: text/plain"], "{").await;
    reply.problem(401, "unauthenticated");
    let challenge = reply.header("www-authenticate").expect("WWW-Authenticate");
    assert!(challenge.starts_with("Bearer"), "{challenge}");
    let basic = raw(None, "GET /v1/users/alice/presence", &["Authorization: Basic YWxpY2U6eA=="], "").await;
    basic.problem(401, "unauthenticated");
    let empty = raw(None, "GET /v1/users/alice/presence", &["Authorization: Bearer"], "").await;
    empty.problem(401, "unauthenticated");
    raw(None, "GET /v1/users/alice/presence?token=x", &[], "").await.problem(401, "unauthenticated");
    let large = "x".repeat(300 * 1_024);
    raw(None, "PUT /v1/users/alice/status", &[JSON], &large).await.problem(401, "unauthenticated");
    let [alice] = server().people(["alice"]);
    let twice = format!("Authorization: Bearer {}", alice.token);
    raw(Some(&alice), "GET /v1/users/me/presence", &[&twice], "").await.problem(401, "unauthenticated");
    let in_any_case = format!("Authorization: bEARER {}", alice.token);
    let _ = raw(None, "GET /v1/users/me/presence", &[&in_any_case], "").await.must(200);
}

#[tokio::test]
async fn a_valid_token_in_the_query_does_not_authenticate() {
    let [alice] = server().people(["alice"]);
    for path in ["/v1/users/me/presence", "/v1/events"] {
        for name in ["token", "access_token"] {
            let line = format!("GET {path}?{name}={}", alice.token);
            raw(None, &line, &[], "").await.problem(401, "unauthenticated");
        }
    }
}

#[tokio::test]
async fn the_scope_is_checked_before_type_size_and_fields() {
    let [alice] = server().people(["alice"]);
    let large = "x".repeat(300 * 1_024);
    raw(Some(&alice), "PUT /v1/users/bob/status", &["Content-Type: text/plain"], "{").await.problem(403, "forbidden");
    raw(Some(&alice), "PUT /v1/users/bob/status", &[JSON], &large).await.problem(403, "forbidden");
    alice.get("/v1/cluster/status").await.problem(403, "forbidden");
    alice.get("/v1/cluster/locate/alice").await.problem(403, "forbidden");
    server().service().get("/v1/cluster/status").await.problem(403, "forbidden");
    let _ = server().admin().get("/v1/cluster/status").await.must(200);
}

#[tokio::test]
async fn type_and_size_are_checked_before_syntax() {
    let [alice] = server().people(["alice"]);
    let status = "PUT /v1/users/me/status";
    raw(Some(&alice), status, &["Content-Type: text/plain"], "{").await.problem(415, "unsupported_media_type");
    let mebibyte = "x".repeat(1_024 * 1_024);
    raw(Some(&alice), status, &["Content-Type: text/plain"], &mebibyte).await.problem(415, "unsupported_media_type");
    raw(Some(&alice), status, &[JSON], &mebibyte).await.problem(413, "payload_too_large");
    let just_over = format!("{}{}", r#"{"status":"dnd"}"#, " ".repeat(256 * 1_024 - 15));
    assert_eq!(just_over.len(), 256 * 1_024 + 1);
    raw(Some(&alice), status, &[JSON], &just_over).await.problem(413, "payload_too_large");
    let just_fits = &just_over[..256 * 1_024];
    let _ = raw(Some(&alice), status, &[JSON], just_fits).await.must(200);
    let charset = ["Content-Type: application/json; charset=utf-8"];
    let _ = raw(Some(&alice), status, &charset, r#"{"status":"away"}"#).await.must(200);
}

#[tokio::test]
async fn the_query_is_checked_after_token_scope_type_and_size() {
    let [alice] = server().people(["alice"]);
    let (own, others) = ("PUT /v1/users/me/status?surprise=1", "PUT /v1/users/bob/status?surprise=1");
    let large = "x".repeat(256 * 1_024 + 1);
    raw(None, others, &[], &large).await.problem(401, "unauthenticated");
    raw(Some(&alice), others, &[], &large).await.problem(403, "forbidden");
    raw(Some(&alice), own, &[], &large).await.problem(415, "unsupported_media_type");
    raw(Some(&alice), own, &[JSON], &large).await.problem(413, "payload_too_large");
    raw(Some(&alice), own, &[JSON], "{").await.problem(400, "invalid_request");
}

#[tokio::test]
async fn an_oversized_content_length_is_rejected_whether_or_not_the_body_is_sent() {
    let [alice] = server().people(["alice"]);
    for length in [256 * 1_024 + 1, 300_000, 100_000_000] {
        let head = format!(
            "PUT /v1/users/me/status HTTP/1.1\nAuthorization: Bearer {}\n{JSON}\nContent-Length: {length}",
            alice.token
        );
        exchange(&server().address(), &head, b"").await.problem(413, "payload_too_large");
    }
}

#[tokio::test]
async fn a_chunked_body_has_the_same_size_limit() {
    let [alice] = server().people(["alice"]);
    let mut body = String::new();
    for _ in 0..300 {
        body.push_str(&format!("400\r\n{}\r\n", "x".repeat(1_024)));
    }
    body.push_str("0\r\n\r\n");
    let head = format!(
        "PUT /v1/users/me/status HTTP/1.1\nAuthorization: Bearer {}\n{JSON}\nTransfer-Encoding: chunked",
        alice.token
    );
    exchange(&server().address(), &head, body.as_bytes()).await.problem(413, "payload_too_large");
}

#[tokio::test]
async fn malformed_json_and_unknown_or_repeated_fields_are_invalid() {
    let [alice] = server().people(["alice"]);
    let refused = async |body: &str| {
        raw(Some(&alice), "PUT /v1/users/me/status", &[JSON], body).await.problem(400, "invalid_request")
    };
    for body in [
        "{",
        " ",
        "[]",
        "7",
        "\"dnd\"",
        "null",
        r#"{"status":"dnd"} x"#,
        "{\"status\":\"dnd\",\"text\":\"\u{0}\"}",
        r#"{'status':'dnd'}"#,
        r#"{"status":NaN}"#,
        "\u{feff}{}",
    ] {
        let detail = refused(body).await;
        assert!(detail.starts_with("body:"), "{body}: {detail}");
    }
    assert!(refused(r#"{"status":"dnd","status":"away"}"#).await.contains("duplicate field"));
    assert!(refused(r#"{"status":"dnd","unknown":1}"#).await.starts_with("unknown:"));
    refused("").await;
    for (open, close) in [("[", "]"), (r#"{"a":"#, "}")] {
        let (open, close) = (open.repeat(20_000), close.repeat(20_000));
        refused(&format!(r#"{{"status":"dnd","meta":{{"a":{open}1{close}}}}}"#)).await;
    }
    let invalid_utf8 = b"{\"status\":\"dnd\",\"text\":\"\xff\"}";
    let head = format!(
        "PUT /v1/users/me/status HTTP/1.1\nAuthorization: Bearer {}\n{JSON}\nContent-Length: {}",
        alice.token,
        invalid_utf8.len()
    );
    let detail = exchange(&server().address(), &head, invalid_utf8).await.problem(400, "invalid_request");
    assert!(detail.contains("UTF-8"), "{detail}");
}

#[tokio::test]
async fn user_ids_are_checked_and_decoded_once() {
    let service = server().service();
    let long = "x".repeat(129);
    for id in ["a%20b", "%E4", "a%2Fb", "%2E", "%2E%2E", "a%25b", "%00", "a%", "%C3%A4", long.as_str()] {
        let path = format!("GET /v1/users/{id}/presence");
        raw(Some(&service), &path, &[], "").await.problem(400, "invalid_request");
    }
    let detail = service.get(&format!("/v1/users/{long}/presence")).await.problem(400, "invalid_request");
    assert!(detail.starts_with("user:"), "{detail}");
    let longest = "x".repeat(128);
    for (written, meant) in [
        ("%61lice", "alice"),
        ("a+b", "a+b"),
        ("a%2Bb", "a+b"),
        ("A.b_c~d:e@f+g-h", "A.b_c~d:e@f+g-h"),
        ("auth0|5f7c", "auth0|5f7c"),
        ("YWI%3D", "YWI="),
        ("...", "..."),
        ("Me", "Me"),
        (longest.as_str(), longest.as_str()),
        ("%78".repeat(128).as_str(), longest.as_str()),
    ] {
        let reply = raw(Some(&service), &format!("GET /v1/users/{written}/presence"), &[], "").await;
        assert_eq!(reply.must(200)["user"], meant);
    }
    let spelled = raw(Some(&service), "GET /v1/%75sers/alice/%70resence", &[], "").await;
    assert_eq!(spelled.must(200)["user"], "alice", "so is the rest of a path");
    raw(Some(&service), "GET /v1/users/%%361lice/presence", &[], "").await.problem(400, "invalid_request");
    let me = service.get("/v1/users/me/presence").await.must(200);
    assert_eq!(me["user"], service.id.as_str(), "me stands for the token's sub");
    service.post("/v1/presence/query", json!({"users": ["me"]})).await.problem(400, "invalid_request");
}

#[tokio::test]
async fn unknown_and_repeated_query_parameters_are_invalid() {
    let [alice] = server().people(["alice"]);
    for path in [
        "/v1/users/me/presence?verbose=1",
        "/v1/users/me/history?from=1&from=2",
        "/v1/users/me/history?from=abc",
        "/v1/users/me/history?from=-1",
        "/v1/users/me/history?from=9007199254740992",
        "/v1/users/me/history?to=x",
        "/v1/users/me/contacts?Limit=1",
        "/v1/users/me/status?x",
        "/v1/users/me/history?limit=0",
        "/v1/users/me/history?cursor=no-cursor-of-ours",
        "/v1/users/me/sessions?limit=1",
    ] {
        alice.get(path).await.problem(400, "invalid_request");
    }
}

#[tokio::test]
async fn every_response_has_a_request_id_and_cache_control_no_store() {
    let [alice] = server().people(["alice"]);
    let replies = [
        alice.get("/v1/users/me/presence").await,
        alice.get("/v1/nothing").await,
        alice.put_bare("/v1/users/me/contacts/bob").await,
        alice.put("/v1/users/me/status", json!({"status": "?"})).await,
        raw(None, "GET /v1/users/alice/presence", &[], "").await,
        raw(None, "POST /v1/users/alice/presence", &[], "").await,
    ];
    let mut ids: Vec<&str> = Vec::new();
    for reply in &replies {
        assert_eq!(reply.header("cache-control"), Some("no-store"), "{reply:?}");
        ids.push(reply.header("x-request-id").expect("X-Request-Id"));
    }
    ids.sort_unstable();
    assert!(ids.windows(2).all(|w| w[0] != w[1]), "each request has an id of its own");
    let kept = alice.send("GET", "/v1/users/me/presence", &[("x-request-id", "from-the-client-7")], None).await;
    assert_eq!(kept.header("x-request-id"), Some("from-the-client-7"));
    let kept = alice.send("GET", "/v1/nothing", &[("x-request-id", "from-the-client-8")], None).await;
    kept.problem(404, "not_found");
    assert_eq!(kept.json()["request_id"], "from-the-client-8");
}

#[tokio::test]
async fn get_implies_head() {
    let [alice] = server().people(["alice"]);
    let get = alice.get("/v1/users/me/presence").await;
    let head = alice.send("HEAD", "/v1/users/me/presence", &[], None).await;
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    for name in ["content-type", "content-length"] {
        assert_eq!(head.header(name), get.header(name));
    }
    for path in ["/healthz", "/readyz"] {
        assert_eq!(raw(None, &format!("HEAD {path}"), &[], "").await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn preflights_succeed_for_allowed_origins_only() {
    let ask = async |origin: &str| {
        let origin = format!("Origin: {origin}");
        let method = "Access-Control-Request-Method: PUT";
        let headers = "Access-Control-Request-Headers: authorization, content-type, idempotency-key";
        raw(None, "OPTIONS /v1/users/alice/status", &[&origin, method, headers], "").await
    };
    let allowed = ask("https://app.example").await;
    assert_eq!(allowed.status, 204, "{allowed:?}");
    assert_eq!(allowed.header("access-control-allow-origin"), Some("https://app.example"));
    let methods = allowed.header("access-control-allow-methods").expect("methods");
    assert!(methods.contains("PUT") && methods.contains("DELETE") && methods.contains("POST"), "{methods}");
    let headers = allowed.header("access-control-allow-headers").expect("headers").to_ascii_lowercase();
    for name in
        ["authorization", "content-type", "idempotency-key", "x-request-id", "traceparent", "tracestate", "baggage"]
    {
        assert!(headers.contains(name), "{headers} lacks {name}");
    }
    let foreign = ask("https://evil.example").await;
    assert_eq!((foreign.status, foreign.header("access-control-allow-origin")), (405, None));
    let [alice] = server().people(["alice"]);
    let origin = [("origin", "https://app.example")];
    let reply = alice.send("GET", "/v1/users/me/presence", &origin, None).await;
    assert_eq!(reply.header("access-control-allow-origin"), Some("https://app.example"));
    assert_eq!(reply.header("vary"), Some("Origin"));
    let exposed = reply.header("access-control-expose-headers").unwrap_or_default().to_ascii_lowercase();
    assert!(exposed.contains("retry-after") && exposed.contains("x-request-id"), "{exposed}");
}

#[tokio::test]
async fn stored_state_is_checked_after_request_validation() {
    let [alice] = server().people(["alice"]);
    let path = "/v1/users/me/sessions/never-was";
    let detail = alice.put(path, json!({"activity": "?"})).await.problem(400, "invalid_request");
    assert!(detail.starts_with("activity:"), "{detail}");
    alice.put(path, json!({"activity": "idle"})).await.problem(404, "unknown_session");
    let too_long = format!("/v1/users/me/sessions/{}", "s".repeat(65));
    let detail = alice.put(&too_long, json!({})).await.problem(400, "invalid_request");
    assert!(detail.starts_with("session:"), "{detail}");
}

#[tokio::test]
async fn an_error_names_the_invalid_field_and_does_not_echo_the_token() {
    let [alice] = server().people(["alice"]);
    let detail =
        alice.put("/v1/users/me/status", json!({"status": "dnd", "text": 7})).await.problem(400, "invalid_request");
    assert!(detail.contains("text"), "the field is named: {detail}");
    let problem = raw(None, "GET /v1/users/alice/presence", &["Authorization: Bearer secret-part"], "").await;
    assert!(!problem.body.contains("secret-part"), "{problem:?}");
    assert_eq!(problem.json().as_object().map(serde_json::Map::len), Some(6), "{problem:?}");
    assert_ne!(problem.json()["request_id"], Value::Null);
}
