//! Keeps `docs/reference/` in sync with the server: the committed OpenAPI document is current, and the pages cover the whole API.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Server, exchange};
use serde_json::Value;
use std::{
    env, fs,
    path::{Path, PathBuf},
};

fn reference_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(name)
}

/// The text of a page. That of the HTTP API includes the pages of its resources.
fn read_page(name: &str) -> String {
    let mut paths = vec![reference_path(name)];
    if name == "http-api.md" {
        let resources = fs::read_dir(reference_path("http")).expect("a directory");
        paths.extend(resources.map(|entry| entry.expect("a directory entry").path()));
    }
    paths.iter().map(|path| fs::read_to_string(path).expect("a reference page")).collect()
}

/// The OpenAPI document of a running server.
async fn served_document() -> Value {
    let server = Server::launch().start();
    exchange(&server.address, "GET /openapi.json HTTP/1.1", b"").await.must(200)
}

/// The values of the string enum `schema`.
fn enum_values<'a>(document: &'a Value, schema: &str) -> Vec<&'a str> {
    let values = document["components"]["schemas"][schema]["enum"].as_array().expect("an enum");
    values.iter().map(|value| value.as_str().expect("a string")).collect()
}

/// Fails unless the page contains each of `expected`.
fn assert_documents(name: &str, expected: &[String]) {
    assert!(!expected.is_empty(), "the OpenAPI document has nothing to compare with {name}");
    let page = read_page(name);
    let missing: Vec<&String> = expected.iter().filter(|text| !page.contains(text.as_str())).collect();
    assert!(missing.is_empty(), "docs/reference/{name} must contain {missing:#?}");
}

#[tokio::test]
async fn the_committed_openapi_document_is_current() {
    let served = format!("{:#}\n", served_document().await);
    let path = reference_path("openapi.json");
    if env::var("UPDATE_OPENAPI").is_ok_and(|value| value == "1") {
        fs::write(&path, &served).expect("a writable file");
    }
    let is_current = fs::read_to_string(&path).is_ok_and(|committed| committed == served);
    assert!(
        is_current,
        "docs/reference/openapi.json is out of date: run `just openapi`, which runs this test with UPDATE_OPENAPI=1"
    );
}

#[tokio::test]
async fn the_reference_covers_every_route_error_code_and_frame() {
    let document = served_document().await;

    let mut routes = Vec::new();
    for (path, item) in document["paths"].as_object().expect("paths") {
        let methods = item.as_object().expect("a path item").keys();
        routes.extend(methods.map(|method| format!("`{} {path}`", method.to_uppercase())));
    }
    assert_documents("http-api.md", &routes);

    let codes: Vec<String> = enum_values(&document, "ProblemCode").iter().map(|code| format!("| `{code}` |")).collect();
    assert_documents("errors.md", &codes);

    let reasons: Vec<String> =
        enum_values(&document, "GoodbyeReason").iter().map(|reason| format!("| `{reason}` |")).collect();
    assert_documents("websocket.md", &reasons);

    for (schema, direction) in [("ClientFrame", '>'), ("ServerFrame", '<')] {
        let frames = document["components"]["schemas"][schema]["discriminator"]["mapping"].as_object().expect("frames");
        let examples: Vec<String> = frames.keys().map(|kind| format!("{direction} {{\"type\":\"{kind}\"")).collect();
        assert_documents("websocket.md", &examples);
    }
}
