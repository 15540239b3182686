//! Requests and frames at their size limits from thousands of connections, against a node that is aborted if it exceeds its memory limit.

use super::until_warning;
use futures::{StreamExt as _, stream};
use rollcall_tests::{Client, DEADLINE, NodeHost, Poller, Server, eventually};
use serde_json::json;
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::JoinSet,
    time::{Instant, timeout},
};

const LIMIT_BYTES: u64 = 512 << 20;
const CONNECTIONS: usize = 3_000;
/// Together, their shares are several times the node's budget.
const USERS: usize = 100;
const BODY_BYTES: usize = 256 * 1_024;
const FRAME_BYTES: usize = 128 * 1_024;
/// How long the other user is served after the last connection has begun to send.
const OBSERVED: Duration = Duration::from_secs(2);

fn raise_open_file_limit() {
    let open_files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let raised = rustix::process::Rlimit { current: open_files.maximum, ..open_files };
    rustix::process::setrlimit(rustix::process::Resource::Nofile, raised).expect("the hard limit is allowed");
}

fn start() -> Server {
    raise_open_file_limit();
    let (within, env) =
        (vec!["prlimit".into(), format!("--data={LIMIT_BYTES}")], vec![("TOKIO_WORKER_THREADS".into(), "2".into())]);
    let launch = Server::launch().on(NodeHost { within, env, ..NodeHost::here() });
    launch.set("presence.ping_interval_ms", 3_600_000).set("limits.connections_per_user", CONNECTIONS).start()
}

fn users(node: &Server) -> Vec<Client> {
    Vec::from_iter((0..USERS).map(|number| node.client(&format!("user{number}"), "user")))
}

/// A request whose body lacks the last `missing` bytes of the largest size.
fn request(line: &str, token: Option<&str>, body: &str, missing: usize) -> Arc<[u8]> {
    let authorization = token.map_or(String::new(), |token| format!("Authorization: Bearer {token}\r\n"));
    let head = format!(
        "{line} HTTP/1.1\r\nHost: x\r\n{authorization}Content-Type: application/json\r\nContent-Length: {BODY_BYTES}"
    );
    format!("{head}\r\n\r\n{body}{}", " ".repeat(BODY_BYTES - missing - body.len())).into_bytes().into()
}

/// A `ping` frame of the largest size, with a mask of zeros.
fn large_ping(is_final: bool) -> Vec<u8> {
    let mut frame =
        [&[if is_final { 0x81 } else { 0x01 }, 0xff][..], &(FRAME_BYTES as u64).to_be_bytes(), &[0; 4]].concat();
    let end = frame.len() + FRAME_BYTES;
    frame.extend(br#"{"type":"ping"}"#);
    frame.resize(end, b' ');
    frame
}

async fn read_until(stream: &mut TcpStream, text: &str) {
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains(text) {
        let count = timeout(DEADLINE, stream.read_buf(&mut received)).await.expect("a response").expect("bytes");
        assert!(count > 0, "closed before {text}: {}", String::from_utf8_lossy(&received));
    }
}

async fn connect(node: &Server) -> TcpStream {
    TcpStream::connect(&node.address).await.expect("the node is running")
}

async fn open_sockets(node: &Server) -> Vec<TcpStream> {
    let users = users(node);
    let open = async |user: &Client| {
        let mut stream = connect(node).await;
        let handshake = format!(
            "GET /v1/connect?session=false&watch=none HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {}\r\nConnection: Upgrade\r\n\
             Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
            user.token
        );
        stream.write_all(handshake.as_bytes()).await.expect("an open connection");
        read_until(&mut stream, "welcome").await;
        stream
    };
    stream::iter(users.iter().cycle().take(CONNECTIONS)).map(open).buffered(16).collect().await
}

/// Sends `uploads` in turn, each on a connection that then stays open, and checks meanwhile that another user is served.
async fn survives(node: &Server, what: &str, mut sockets: Vec<TcpStream>, uploads: &[Arc<[u8]>]) {
    let [other] = node.people(["other"]);
    let mut socket = other.connect("watch=none").await;
    let (mut poller, _) = Poller::connect(&other, "watch=none", json!({})).await;
    let mut sending = JoinSet::new();
    for number in 0..CONNECTIONS {
        let upload = uploads[number % uploads.len()].clone();
        let mut stream = match sockets.pop() {
            Some(socket) => socket,
            None => connect(node).await,
        };
        // The node may close the connection. Otherwise the task's result keeps it open.
        sending.spawn(async move { (stream.write_all(&upload).await, stream) });
    }
    let ids = Vec::from_iter((0..100).map(|number| format!("{number:x<128}")));
    let (began, mut peak) = (Instant::now(), 0);
    while began.elapsed() < OBSERVED {
        other.set_status(json!({"status": "dnd"})).await;
        let _ = other.post("/v1/presence/query", json!({"users": ids})).await.must(200);
        socket.must(json!({"type": "unwatch", "users": ids})).await;
        poller.send(json!({"type": "unwatch", "users": ids})).await;
        peak = peak.max(node.metric("rollcall_memory_bytes").await);
    }
    eprintln!("{what}: at most {} of {} MiB", peak >> 20, LIMIT_BYTES >> 20);
    assert!(peak < LIMIT_BYTES * 8 / 10, "{what}: with {peak} bytes, the node warns");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_and_repeated_requests_stay_within_the_memory_limit() {
    const STATUS: &str = "PUT /v1/users/me/status";
    let head = format!("GET /healthz HTTP/1.1\r\nHost: x\r\nCookie: {}", "x".repeat(79 * 1_024));
    survives(&start(), "stalled headers", Vec::new(), &[head.into_bytes().into()]).await;
    survives(&start(), "stalled polls", Vec::new(), &[request("POST /v1/poll/receive", None, "", 1)]).await;
    survives(&start(), "bodies without a token", Vec::new(), &[request(STATUS, None, "{}", 0)]).await;

    let node = start();
    let stalled = Vec::from_iter(users(&node).iter().map(|user| request(STATUS, Some(&user.token), "", 1)));
    survives(&node, "stalled bodies", Vec::new(), &stalled).await;

    let node = start();
    let connection = Poller::create(&users(&node)[0], "", json!({})).await.connection;
    let frames = vec![json!({"type": "state", "room": "r", "state": {"a": "x".repeat(940)}}); 256];
    let send = json!({"connection": connection, "after": 0, "frames": frames}).to_string();
    survives(&node, "repeated sends", Vec::new(), &[request("POST /v1/poll/send", None, &send, 0)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_frames_stay_within_the_memory_limit() {
    let node = start();
    let (mut unfinished, first_fragment) = (large_ping(true), large_ping(false));
    unfinished.pop();
    survives(&node, "stalled frames", open_sockets(&node).await, &[unfinished.into(), first_fragment.into()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_socket_keeps_nothing_of_a_large_frame() {
    let (node, ping) = (start(), large_ping(true));
    let mut sockets = open_sockets(&node).await;
    let exchanges = stream::iter(&mut sockets).for_each_concurrent(16, async |socket| {
        socket.write_all(&ping).await.expect("an open socket");
        read_until(socket, "pong").await;
    });
    exchanges.await;
    let kept_max = (CONNECTIONS * FRAME_BYTES / 2) as u64;
    eventually("the buffers are free", async || (node.metric("rollcall_memory_bytes").await < kept_max).then_some(()))
        .await;
    sockets[0].write_all(&ping).await.expect("an open socket");
    read_until(&mut sockets[0], "pong").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_short_of_memory_lets_only_so_many_requests_wait_for_their_bodies() {
    raise_open_file_limit();
    let node = Server::launch().set("limits.memory_bytes", "1MiB").set("http.body_timeout_ms", 600_000).start();
    until_warning(&node, "memory_nearly_full", true).await;
    let (stalled, mut responses) = (request("POST /v1/poll/receive", None, "", BODY_BYTES), JoinSet::new());
    for _ in 0..CONNECTIONS / 2 {
        let mut stream = connect(&node).await;
        stream.write_all(&stalled).await.expect("an open connection");
        responses.spawn(async move {
            let mut response = String::new();
            stream.read_to_string(&mut response).await.map(|_| response)
        });
    }
    let first = timeout(DEADLINE, responses.join_next()).await.expect("a rejection").expect("a task");
    assert!(first.expect("no panic").expect("a response").starts_with("HTTP/1.1 503"));
    let [other] = node.people(["other"]);
    let query = async || (other.post("/v1/presence/query", json!({"users": ["a"]})).await.status == 200).then_some(());
    eventually("a complete request is served", query).await;
}
