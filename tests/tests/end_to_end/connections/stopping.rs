//! What clients see when a node is stopped.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Client, DEADLINE, Piped, Server, eventually, now_ms};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// The setting for how long load balancers have to notice a stop, and a value that is longer than any test.
const DELAY: (&str, u64) = ("http.shutdown_delay_ms", 600_000);

#[tokio::test]
async fn a_stopping_node_sends_goodbye_and_keeps_acknowledged_writes() {
    let mut node = Server::launch().start();
    let [alice] = node.people(["alice"]);
    let mut socket = alice.connect("watch=none&device=web").await;
    socket.must(json!({"type": "status", "status": "dnd", "text": "kept"})).await;
    let (status, ended) = {
        let ending = tokio::spawn(async move { socket.ended().await });
        tokio::task::yield_now().await;
        let (node_back, status) = tokio::task::spawn_blocking(move || {
            let status = node.terminate();
            (node, status)
        })
        .await
        .expect("the node stops");
        node = node_back;
        (status, ending.await.expect("the connection ends"))
    };
    assert_eq!(status.code(), Some(0), "a clean stop");
    let goodbye = ended.goodbye.expect("a goodbye");
    assert_eq!((&goodbye["reason"], ended.code), (&json!("shutdown"), Some(4005)), "there is no other node to go to");
    assert_eq!(goodbye["reconnect"], true);
    node.restart();
    let again = node.client(&alice.id, "user");
    let setting = again.get("/v1/users/me/status").await.must(200)["setting"].clone();
    assert_eq!((&setting["status"], &setting["text"]), (&json!("dnd"), &json!("kept")));
    eventually("the lost session ends after its grace or is still live", async || {
        let presence = again.sees("me").await;
        (presence["stale"] == Value::Bool(false)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_stopping_node_sends_goodbye_to_event_streams_too() {
    let mut server = Server::launch().start();
    let [alice] = server.people(["alice"]);
    let mut events = alice.events("", None).await;
    assert_eq!(events.next().await.event, "snapshot");
    let stopping = tokio::task::spawn_blocking(move || server.terminate());
    let goodbye = events.until(|told| told.event == "goodbye").await;
    assert_eq!((&goodbye.data["reason"], &goodbye.data["reconnect"]), (&json!("shutdown"), &json!(true)));
    events.ends().await;
    assert_eq!(stopping.await.expect("the node stops").code(), Some(0));
}

#[tokio::test]
async fn a_clean_stop_persists_the_last_heartbeat_times_of_sessions() {
    let mut server = Server::launch().start();
    let [alice, bob] = server.people(["alice", "bob"]);
    let session = format!("/v1/users/me/sessions/{}", alice.open("web", "active").await);
    let mut socket = bob.connect("watch=none&device=web").await;
    let listed = async |user: &Client| user.get("/v1/users/me/sessions").await.must(200)["sessions"][0].clone();
    let heard = eventually("a later heartbeat", async || {
        let _ = alice.put_bare(&session).await.must(204);
        let listed = listed(&alice).await;
        (listed["last_heartbeat"].as_u64() > listed["opened"].as_u64()).then_some(listed)
    })
    .await;
    let pinged = now_ms();
    assert_eq!(socket.ask(json!({"type": "ping"})).await["type"], "pong");
    assert_eq!(server.terminate().code(), Some(0));
    server.restart();
    assert_eq!(listed(&server.client(&alice.id, "user")).await, heard);
    let kept = listed(&server.client(&bob.id, "user")).await;
    assert!(kept["last_heartbeat"].as_u64() >= Some(pinged), "{kept} was pinged at {pinged}");
}

#[tokio::test]
async fn readiness_fails_before_the_port_closes() {
    let mut server = Server::launch().set(DELAY.0, DELAY.1).start();
    let [alice, bob] = server.people(["alice", "bob"]);
    let mut socket = alice.connect("watch=none").await;
    server.ask_to_stop();
    eventually("/readyz says that the node stops", async || {
        let ready = alice.get("/readyz").await;
        (ready.status == 503 && ready.body.contains("shutting down")).then_some(())
    })
    .await;
    let answer = alice.get("/v1/users/me/presence").await;
    assert_eq!((answer.status, answer.header("connection")), (200, Some("close")), "no connection outlives the port");
    alice.set_status(json!({"status": "dnd"})).await;
    socket.fence().await;
    let mut late = bob.connect("watch=none").await;
    late.fence().await;
    let stopped = tokio::task::spawn_blocking(move || server.terminate()).await.expect("the node stops");
    assert_eq!(stopped.code(), Some(0), "the second signal ends the waiting");
    for mut socket in [socket, late] {
        socket.ends_with("shutdown", 4005, true).await;
    }
}

#[test]
fn a_node_without_readiness_probes_stops_at_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let delay = [("ROLLCALL_HTTP__SHUTDOWN_DELAY_MS", "600000")];
    let node = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    let mut node = Piped::start(directory.path(), &node, &delay);
    node.output.line("where it listens", |line| line.contains("listening on"));
    node.terminate();
    assert_eq!(node.end().code(), Some(0));
}

#[tokio::test]
async fn a_stopping_node_completes_a_request_in_flight() {
    let mut server = Server::launch().set(DELAY.0, 0).start();
    let [alice] = server.people(["alice"]);
    let (body, address) = (r#"{"status":"dnd"}"#, server.address.clone());
    let (begun, rest) = body.split_at(5);
    let head = format!(
        "PUT /v1/users/me/status HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer {}\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nExpect: 100-continue\r\n\r\n",
        alice.token,
        body.len()
    );
    let mut slow = TcpStream::connect(&address).await.expect("a connection");
    slow.write_all(head.as_bytes()).await.expect("a head");
    let mut going_on = [0; 25];
    timeout(DEADLINE, slow.read_exact(&mut going_on)).await.expect("an answer to the head").expect("it is read");
    assert!(going_on.starts_with(b"HTTP/1.1 100"), "the request is under way");
    slow.write_all(begun.as_bytes()).await.expect("half a body");
    server.ask_to_stop();
    eventually("the port closes", async || TcpStream::connect(&address).await.is_err().then_some(())).await;
    slow.write_all(rest.as_bytes()).await.expect("the other half");
    let mut answer = String::new();
    timeout(DEADLINE, slow.read_to_string(&mut answer)).await.expect("an answer").expect("a whole one");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    assert_eq!(tokio::task::spawn_blocking(move || server.terminate()).await.expect("it stops").code(), Some(0));
}
