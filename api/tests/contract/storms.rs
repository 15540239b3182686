//! What the API does for a node when many clients connect at once.

use crate::stage::{DEADLINE, Stage, token, until};
use std::{io::Write as _, net::TcpStream, sync::Arc, time::Duration};
use tokio::{
    io::AsyncReadExt as _,
    time::{self, timeout},
};

/// The two ways to send a token.
const HEADER: &str = "Authorization: Bearer ";
const BROWSER: &str = "Sec-WebSocket-Protocol: rollcall.v1, bearer.";

/// Sends a request without yielding. The server shares the test's thread, so the connection stays in its backlog.
fn send(stage: &Stage, path: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(stage.address).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{headers}\r\n").as_bytes()).unwrap();
    stream.set_nonblocking(true).unwrap();
    stream
}

fn handshake(stage: &Stage, number: usize) -> TcpStream {
    handshake_with(stage, number, HEADER)
}

fn handshake_with(stage: &Stage, number: usize, credentials: &str) -> TcpStream {
    send(stage, "/v1/connect", &handshake_headers(number, credentials))
}

fn handshake_headers(number: usize, credentials: &str) -> String {
    format!(
        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{credentials}{}\r\n",
        token(&format!("held{number}"))
    )
}

fn held(stage: &Stage) -> usize {
    Arc::strong_count(&stage.fake.held) - 1
}

/// Both ends of each connection are in this process, and macOS allows only 256 open files by default.
#[allow(unsafe_code, reason = "the standard library has no resource limits")]
fn raise_open_file_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid during each call.
    unsafe {
        assert_eq!(libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit), 0);
        limit.rlim_cur = limit.rlim_cur.max(limit.rlim_max.min(1_024));
        assert_eq!(libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit), 0);
    }
}

#[tokio::test]
async fn a_health_check_overtakes_the_handshakes_in_the_backlog() {
    raise_open_file_limit();
    let stage = Stage::new().await;
    let clients: Vec<_> = (0..120).map(|number| handshake(&stage, number)).collect();
    let mut check = tokio::net::TcpStream::from_std(send(&stage, "/healthz", "")).unwrap();
    timeout(DEADLINE, check.read_u8()).await.unwrap().unwrap();
    assert!(held(&stage) < 90, "{} handshakes went first", held(&stage));
    until("all handshakes reach the service", || held(&stage) == clients.len()).await;
}

#[tokio::test]
async fn a_client_that_gives_up_leaves_the_admission_queue() {
    let stage = Stage::new().await;
    let client = handshake(&stage, 0);
    until("the handshake reaches the service", || held(&stage) == 1).await;
    drop(client);
    until("its wait is canceled", || held(&stage) == 0).await;
}

/// Returns a handshake that fills the service's backlog, and one that waits behind it.
async fn behind_a_backlog(stage: &Stage, credentials: &str) -> (TcpStream, tokio::net::TcpStream) {
    *stage.fake.backlog_from.lock() = 1;
    let first = handshake(stage, 0);
    until("the first handshake reaches the service", || held(stage) == 1).await;
    let second = handshake_with(stage, 1, credentials);
    // Other requests are served, and give the second handshake more turns than it needs.
    for _ in 0..5 {
        let mut check = tokio::net::TcpStream::from_std(send(stage, "/healthz", "")).unwrap();
        timeout(DEADLINE, check.read_u8()).await.unwrap().unwrap();
    }
    assert_eq!(held(stage), 1);
    (first, tokio::net::TcpStream::from_std(second).unwrap())
}

#[tokio::test]
async fn a_handshake_behind_a_backlog_proceeds_when_another_ends() {
    let stage = Stage::new().await;
    let (first, _second) = behind_a_backlog(&stage, HEADER).await;
    let calls = || stage.fake.calls.load(std::sync::atomic::Ordering::Relaxed);
    let before = calls();
    drop(first);
    until("the second handshake reaches the service", || calls() > before && held(&stage) == 1).await;
}

#[tokio::test]
async fn a_handshake_behind_a_lasting_backlog_gets_a_retry_delay() {
    for (credentials, expected) in [(HEADER, ["HTTP/1.1 503", "retry-after"]), (BROWSER, ["HTTP/1.1 101", "after_ms"])]
    {
        let stage = Stage::new().await;
        let (_first, mut second) = behind_a_backlog(&stage, credentials).await;
        time::pause();
        time::advance(Duration::from_secs(55)).await;
        time::resume();
        let mut response = Vec::new();
        timeout(DEADLINE, second.read_to_end(&mut response)).await.unwrap().unwrap();
        let response = String::from_utf8_lossy(&response);
        assert!(expected.iter().chain(&["unavailable"]).all(|part| response.contains(part)), "{response}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_client_that_gives_up_behind_a_backlog_is_closed() {
    let stage = Stage::new().await;
    let (_first, mut second) = behind_a_backlog(&stage, HEADER).await;
    tokio::io::AsyncWriteExt::shutdown(&mut second).await.unwrap();
    assert!(timeout(DEADLINE, second.read_u8()).await.unwrap().is_err());
}

/// A handshake over TLS takes the same path.
#[tokio::test]
async fn a_handshake_on_a_reused_connection_waits_behind_a_backlog() {
    let stage = Stage::new().await;
    let (_first, _second) = behind_a_backlog(&stage, HEADER).await;
    let reused = parsed_handshake(&stage, &handshake_headers(2, HEADER)).await;
    drop(reused);
    until_metric(&stage, "rollcall_admission_waiting 1").await;
    until_metric(&stage, "rollcall_admission_abandoned_total 1").await;
}

async fn until_metric(stage: &Stage, sample: &str) {
    let (mut metrics, headers) = (String::new(), format!("{HEADER}{}\r\nConnection: close\r\n", token("ops@admin")));
    let scraping = async {
        while !metrics.lines().any(|line| line == sample) {
            metrics.clear();
            let mut scrape = tokio::net::TcpStream::from_std(send(stage, "/metrics", &headers)).unwrap();
            scrape.read_to_string(&mut metrics).await.unwrap();
            assert_eq!(held(stage), 1);
        }
    };
    timeout(DEADLINE, scraping).await.unwrap_or_else(|_| panic!("never: {sample}"));
}

/// A handshake on a reused connection, which waits with the one of [`behind_a_backlog`].
async fn parsed_handshake(stage: &Stage, headers: &str) -> tokio::net::TcpStream {
    let mut reused = send(stage, "/healthz", "");
    write!(reused, "GET /v1/connect HTTP/1.1\r\nHost: test\r\n{headers}\r\n").unwrap();
    until_metric(stage, "rollcall_admission_waiting 2").await;
    tokio::net::TcpStream::from_std(reused).unwrap()
}

/// Reads up to the end of the headers of a response with this status, and returns them.
async fn read_headers(stream: &mut tokio::net::TcpStream, status: u16) -> String {
    let (mut text, start) = (String::new(), format!("HTTP/1.1 {status}"));
    loop {
        let byte = timeout(DEADLINE, stream.read_u8()).await.ok().and_then(Result::ok);
        text.push(byte.unwrap_or_else(|| panic!("no {status} in {text}")).into());
        if let Some((_, headers)) = text.split_once(&start).filter(|_| text.ends_with("\r\n\r\n")) {
            return headers.to_lowercase();
        }
    }
}

#[tokio::test]
async fn a_shutdown_responds_to_a_parsed_handshake_behind_a_backlog() {
    let stage = Stage::new().await;
    let others = behind_a_backlog(&stage, HEADER).await;
    let mut reused = parsed_handshake(&stage, &handshake_headers(2, "X-Unused: ")).await;
    tokio::join!(stage.stop(), async move {
        read_headers(&mut reused, 401).await;
        drop(others);
    });
}

#[tokio::test]
async fn a_parsed_handshake_behind_a_backlog_is_not_evicted_as_idle() {
    const SOCKETS: u32 = 24;
    let stage = Stage::with_sockets(Default::default(), SOCKETS).await;
    let (first, _second) = behind_a_backlog(&stage, HEADER).await;
    let credentials = format!("{HEADER}{}\r\nX-Unused: ", token("alice"));
    let mut reused = parsed_handshake(&stage, &handshake_headers(2, &credentials)).await;
    let mut idle = tokio::net::TcpStream::from_std(send(&stage, "/healthz", "")).unwrap();
    read_headers(&mut idle, 200).await;
    let _silent: Vec<_> = (0..SOCKETS).map(|_| TcpStream::connect(stage.address).unwrap()).collect();
    timeout(DEADLINE, idle.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
    drop(first);
    let headers = read_headers(&mut reused, 101).await;
    assert!(headers.contains("connection: upgrade"), "{headers}");
}
