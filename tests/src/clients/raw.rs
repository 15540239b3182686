//! HTTP without a client library, for requests that no library would send: odd paths, bare handshakes, oversized bodies.

use super::client::Reply;
use crate::wait::DEADLINE;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// Sends a request on its own connection and reads the whole answer. `head` has the request line and the headers, separated by `\n`. `Host`
/// is added, and so is `Connection: close` if there is no such header.
///
/// # Panics
/// If there is no valid answer.
pub async fn exchange(address: &str, head: &str, body: &[u8]) -> Reply {
    let answer = timeout(DEADLINE, async {
        let mut stream = TcpStream::connect(address).await.expect("a connection");
        let closing = if head.to_ascii_lowercase().contains("connection:") { "" } else { "Connection: close\r\n" };
        let head = head.trim_end().replace('\n', "\r\n");
        let head = format!("{head}\r\nHost: {address}\r\n{closing}\r\n");
        stream.write_all(head.as_bytes()).await.expect("the request leaves");
        // A server that refuses a body may answer and close the connection before it has read all of it.
        stream.write_all(body).await.ok();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.ok();
        answer
    });
    let answer = answer.await.unwrap_or_else(|_| panic!("no answer to {head:?}"));
    parse(&String::from_utf8_lossy(&answer)).unwrap_or_else(|| panic!("no HTTP answer to {head:?}"))
}

/// The length of the head in `answer`, including the empty line.
pub(crate) fn head_of(answer: &[u8]) -> Option<usize> {
    answer.windows(4).position(|w| w == b"\r\n\r\n").map(|at| at + 4)
}

/// Parses an answer. Its body is what has arrived so far.
pub(crate) fn parse(answer: &str) -> Option<Reply> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let mut lines = head.split("\r\n");
    let status = lines.next()?.split(' ').nth(1)?.parse().ok()?;
    let headers = lines.filter_map(|l| l.split_once(':')).map(|(n, v)| (n.to_ascii_lowercase(), v.trim().to_owned()));
    Some(Reply { status, headers: headers.collect(), body: body.to_owned() })
}
