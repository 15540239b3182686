//! Slow clients. The server closes each connection after the time that the settings allow, and other clients do not have to wait.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Server, eventually};
use std::{io::ErrorKind, sync::OnceLock, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

const IMPATIENCE_MS: u64 = 400;
/// How long a connection may last. This is shorter than the defaults of these timeouts, and much longer than the settings here.
const LET_GO_MAX: Duration = Duration::from_secs(8);
const HEAD: &str = "GET /healthz HTTP/1.1\r\nHost: h\r\nX-Slow: 0123456789012345678901234567890123456789\r\n";

/// A node with short timeouts for heads, bodies and idle connections.
fn impatient() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| {
        let launch = Server::launch().set("http.header_timeout_ms", IMPATIENCE_MS);
        let launch = launch.set("http.keep_alive_timeout_ms", IMPATIENCE_MS);
        launch.set("http.body_timeout_ms", IMPATIENCE_MS).start()
    })
}

async fn connected() -> TcpStream {
    TcpStream::connect(&impatient().address).await.expect("a connection")
}

/// The whole answer up to the end of the connection. Another client is served meanwhile.
async fn answer_up_to_the_end(mut stream: TcpStream) -> String {
    let mut answer = Vec::new();
    let ends = async { stream.read_to_end(&mut answer).await.ok() };
    let ends = async { timeout(LET_GO_MAX, ends).await.expect("the connection ends") };
    tokio::join!(ends, others_are_served());
    String::from_utf8(answer).expect("text")
}

async fn others_are_served() {
    let [alice] = impatient().people(["alice"]);
    for _ in 0..5 {
        let _ = alice.get("/v1/users/me/presence").await.must(200);
    }
}

/// Sends `bytes` one at a time, repeatedly, until the server closes the connection. Returns the answer.
async fn trickles(mut stream: TcpStream, bytes: &[u8]) -> String {
    let (mut sent, mut answer, mut read) = (bytes.iter().cycle(), Vec::new(), [0; 1_024]);
    let ended = eventually("a connection that never gets to the point ends", async || {
        stream.write_all(&[*sent.next()?]).await.ok();
        match stream.try_read(&mut read) {
            Ok(0) => Some(()),
            Ok(count) => {
                answer.extend_from_slice(&read[..count]);
                None
            }
            Err(e) if e.kind() == ErrorKind::WouldBlock => None,
            Err(_) => Some(()),
        }
    });
    tokio::join!(ended, others_are_served());
    String::from_utf8(answer).expect("text")
}

fn is_late(answer: &str) -> bool {
    answer.starts_with("HTTP/1.1 408 ") && answer.contains("application/problem+json")
}

#[tokio::test]
async fn a_connection_that_sends_nothing_is_closed() {
    assert_eq!(answer_up_to_the_end(connected().await).await, "");
}

#[tokio::test]
async fn a_connection_that_idles_too_long_between_requests_is_closed() {
    let mut stream = connected().await;
    stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n").await.expect("a request");
    let answer = answer_up_to_the_end(stream).await;
    assert!(answer.starts_with("HTTP/1.1 200 ") && answer.matches("HTTP/1.1").count() == 1, "{answer}");
}

#[tokio::test]
async fn a_connection_that_idles_longer_than_the_header_timeout_is_served_again() {
    let server = Server::launch().set("http.header_timeout_ms", IMPATIENCE_MS).start();
    let mut stream = TcpStream::connect(&server.address).await.expect("a connection");
    let mut answer = [0; 4_096];
    for rest in [Duration::ZERO, Duration::from_secs(3)] {
        // Nothing shows how long a connection has rested. Load balancers reuse one after up to a minute.
        tokio::time::sleep(rest).await;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n").await.expect("a request");
        let length =
            timeout(LET_GO_MAX, stream.read(&mut answer)).await.expect("an answer").expect("an open connection");
        assert!(answer[..length].starts_with(b"HTTP/1.1 200 "), "after {rest:?}");
    }
}

#[tokio::test]
async fn incomplete_headers_get_a_timeout_response() {
    let mut stream = connected().await;
    stream.write_all(HEAD.as_bytes()).await.expect("half a request");
    let answer = answer_up_to_the_end(stream).await;
    assert!(is_late(&answer) && answer.contains("not received within 400 ms"), "{answer}");
}

#[tokio::test]
async fn headers_sent_byte_by_byte_get_a_timeout_response() {
    let mut stream = connected().await;
    stream.write_all(HEAD.as_bytes()).await.expect("half a request");
    let answer = trickles(stream, b"x: y\r\n").await;
    assert!(is_late(&answer), "{answer}");
}

fn put(length: usize) -> String {
    let [alice] = impatient().people(["alice"]);
    format!(
        "PUT /v1/users/me/status HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer {}\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{{\"status\":",
        alice.token
    )
}

#[tokio::test]
async fn an_incomplete_body_gets_a_timeout_response() {
    let mut stream = connected().await;
    stream.write_all(put(50).as_bytes()).await.expect("half a request");
    let answer = answer_up_to_the_end(stream).await;
    assert!(is_late(&answer) && answer.contains("not received within 400 ms"), "{answer}");
}

#[tokio::test]
async fn a_body_sent_byte_by_byte_gets_a_timeout_response() {
    let mut stream = connected().await;
    stream.write_all(put(8_000).as_bytes()).await.expect("half a request");
    let answer = trickles(stream, b" ").await;
    assert!(is_late(&answer), "{answer}");
}
