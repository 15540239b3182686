//! `rollcall import` against a server. The unit tests of the CLI cover the file formats.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use axum::{
    Json, Router,
    http::{StatusCode, Uri},
};
use rollcall_tests::{Client, Piped, Server, eventually};
use serde_json::{Value, json};
use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
};
use tokio::net::TcpListener;

fn start(directory: &Path, address: &str, token: &str, args: &str, content: &str) -> Piped {
    fs::write(directory.join("rows"), content).expect("a file");
    let line = format!("import {args} rows --url http://{address} --token {token}");
    Piped::start(directory, &Vec::from_iter(line.split(' ')), &[])
}

#[track_caller]
fn assert_import(server: &Server, args: &str, content: &str, code: i32, wanted: &str) {
    let mut run = start(&server.directory, &server.address, &server.service().token, args, content);
    let (status, printed) = (run.finish(), run.output.to_string());
    assert!(status.code() == Some(code) && printed.contains(wanted), "no {wanted:?}; {status}:\n{printed}");
}

/// Serves `router` until the test ends, and returns its address.
async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(axum::serve(listener, router).into_future());
    address
}

async fn list(service: &Client, user: &str, list: &str) -> Vec<Value> {
    let page = service.get(&format!("/v1/users/{user}/{list}")).await.must(200);
    let field = if list == "groups" { "group" } else { "user" };
    page[list].as_array().expect("a list").iter().map(|entry| entry[field].clone()).collect()
}

#[tokio::test]
async fn each_kind_is_stored_only_after_the_whole_input_is_valid() {
    let server = Server::launch().set("limits.contacts", 1_100).start();
    let service = server.service();
    let rows = "user,other\n007,auth0|5\n007,NULL\n";
    assert_import(&server, "contacts", rows, 1, "line 3: ");
    assert_import(&server, "contacts --skip-invalid --dry-run", rows, 0, "would import 1 contact of 1 user");
    assert_eq!(list(&service, "007", "contacts").await, [""; 0]);
    assert_import(&server, "contacts --skip-invalid --mutual", rows, 0, "skipping 1 invalid");
    assert_eq!(list(&service, "007", "contacts").await, ["auth0|5"]);
    assert_eq!(list(&service, "auth0%7C5", "contacts").await, ["007"]);

    assert_import(&server, "blocks", "007,eve\n", 0, "007 blocks eve");
    assert_eq!(list(&service, "007", "blocks").await, ["eve"]);
    assert_import(&server, "groups", "acme,007\n", 0, "imported 1 member of 1 group");
    assert_eq!(list(&service, "007", "groups").await, ["acme"]);
    assert_import(&server, "profiles", "user,name,picture\n007,James,j.png\n", 0, "imported 1 profile");
    let profile = service.get("/v1/users/007/profile").await.must(200);
    assert_eq!(profile, json!({"name": "James", "meta": {"picture": "j.png"}}));

    // A long list takes two requests, and one that exceeds the limit does not stop the others.
    let long = |user: &str, count: usize| Vec::from_iter((0..count).map(|n| format!("{user},{n}\n"))).concat();
    let rows = long("full", 1_101) + &long("long", 1_100);
    assert_import(&server, "contacts --concurrency 1", &rows, 1, "full: request failed (422");
    assert_eq!(service.post("/v1/users/long/contacts", json!({"add": ["0"]})).await.must(200)["total"], 1_100);

    assert_import(&server, "last-seen", "007,2024-11-23 22:14:00+00\n", 0, "imported 1 last-seen time");
    assert_eq!(service.sees("007").await["last_seen"], 1_732_400_040_000_u64);
}

#[tokio::test]
async fn an_import_that_is_killed_and_rerun_stores_exactly_the_file() {
    const USERS: usize = 60;
    let server = Server::launch().start();
    let service = server.service();
    let pairs = (0..3 * USERS).map(|n| (n * 7 % USERS, n / USERS));
    let rows = Vec::from_iter(pairs.map(|(user, n)| format!("{user:02},{user}-{n}\n"))).concat();

    // The proxy withholds the response to a write in the middle.
    let upstream = service.clone();
    let proxy = serve(Router::new().fallback(move |uri: Uri, Json(body): Json<Value>| async move {
        let reply = upstream.post(uri.path(), body).await;
        if uri.path().contains("/30/") && reply.status == 200 {
            std::future::pending::<()>().await;
        }
        (StatusCode::from_u16(reply.status).expect("a status"), reply.body)
    }))
    .await;
    let run = start(&server.directory, &proxy, "token", "contacts --concurrency 1", &rows);
    eventually("half of the users are stored", async || list(&service, "30", "contacts").await.pop()).await;
    drop(run);
    assert_eq!(list(&service, "31", "contacts").await, [""; 0]);
    let first = service.get("/v1/users/00/contacts").await.must(200);

    assert_import(&server, "contacts", &rows, 0, "imported 180 contacts of 60 users");
    for user in 0..USERS {
        assert_eq!(list(&service, &format!("{user:02}"), "contacts").await, [0, 1, 2].map(|n| format!("{user}-{n}")));
    }
    assert_eq!(service.get("/v1/users/00/contacts").await.must(200), first, "stored entries keep their time");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn unsorted_rows_take_one_request_per_user_and_overload_is_retried() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let address = serve(Router::new().fallback(|_: String| async {
        let statuses = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS];
        (statuses.get(REQUESTS.fetch_add(1, Ordering::SeqCst)).copied().unwrap_or(StatusCode::OK), "{}")
    }))
    .await;
    let directory = tempfile::tempdir().expect("a directory");
    let mut run = start(directory.path(), &address, "token", "contacts", "1,7\n2,7\n3,7\n1,8\n2,8\n3,8\n");
    assert!(run.finish().success() && run.output.err().contains("slowing down"), "{}", run.output);
    assert_eq!(REQUESTS.load(Ordering::SeqCst), 3 + 2);
}
