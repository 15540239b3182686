//! A receiver of webhooks. It keeps what was posted, and answers as the test wants. The library of Standard Webhooks checks each signature.

use crate::wait::DEADLINE;
use base64::{Engine, engine::general_purpose::STANDARD};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;
use standardwebhooks::{Webhook, WebhookError};
use std::sync::{Arc, Mutex};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

/// A request that was posted.
#[derive(Debug, Clone)]
pub struct PostedRequest {
    /// The header `webhook-id`.
    pub id: String,
    /// The body.
    pub body: Value,
    /// The length of the body, bytes.
    pub bytes: usize,
    /// Whether the receiver took it.
    pub is_taken: bool,
}

/// A receiver on a free port.
#[derive(Debug)]
pub struct Receiver {
    /// Where to post.
    pub url: String,
    /// The secret that it checks signatures by.
    pub secret: String,
    posted: Arc<Mutex<Vec<PostedRequest>>>,
    serving: JoinHandle<()>,
}

impl Receiver {
    /// Starts a receiver that takes the request with this number, from 0, and this body, if `takes` is true for them.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn start(takes: impl Fn(usize, &Value) -> bool + Send + Sync + 'static) -> Self {
        Self::responding(move |number, body| if takes(number, body) { "204 No Content" } else { "500 Failed" }).await
    }

    /// Like [`Receiver::start`], but `respond` returns the status code and reason, optionally followed by header lines.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn responding(respond: impl Fn(usize, &Value) -> &'static str + Send + Sync + 'static) -> Self {
        Self::listening("127.0.0.1", respond).await
    }

    /// The same on another address of this machine.
    pub async fn listening(
        host: &str,
        respond: impl Fn(usize, &Value) -> &'static str + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind((host, 0)).await.expect("a free port");
        let url = format!("http://{}/presence", listener.local_addr().expect("an address"));
        let secret = format!("whsec_{}", STANDARD.encode([7; 32]));
        let key = Arc::new(Webhook::new(&secret).expect("a secret"));
        let posted: Arc<Mutex<Vec<PostedRequest>>> = Arc::default();
        let (kept, respond) = (posted.clone(), Arc::new(respond));
        let serving = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (key, kept, respond) = (key.clone(), kept.clone(), respond.clone());
                tokio::spawn(async move { serve(stream, &key, &kept, &*respond).await });
            }
        });
        Self { url, secret, posted, serving }
    }

    /// Everything that was posted so far.
    ///
    /// # Panics
    /// If a request was not signed as it must be.
    #[must_use]
    pub fn posted(&self) -> Vec<PostedRequest> {
        self.posted.lock().expect("all requests were right").clone()
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Serves the requests of one connection.
async fn serve(
    mut stream: TcpStream,
    key: &Webhook,
    posted: &Mutex<Vec<PostedRequest>>,
    respond: &(dyn Fn(usize, &Value) -> &'static str + Send + Sync),
) {
    let mut read = Vec::new();
    while let Ok(Some((head, body))) = tokio::time::timeout(DEADLINE * 10, request(&mut stream, &mut read)).await {
        let status = {
            // A panic poisons the lock, so that the test learns of it.
            let mut posted = posted.lock().expect("all requests were right");
            match key.verify(body.as_bytes(), &head) {
                Ok(()) => {
                    let id = head["webhook-id"].to_str().expect("text").to_owned();
                    let (bytes, body) = (body.len(), serde_json::from_str(&body).expect("JSON"));
                    let status = respond(posted.len(), &body);
                    posted.push(PostedRequest { id, body, bytes, is_taken: status.starts_with('2') });
                    status
                }
                // A node whose clock has jumped sends these until it has given up its partitions.
                Err(WebhookError::TimestampTooOldError | WebhookError::FutureTimestampError) => "401 Unauthorized",
                Err(error) => panic!("{error}: {head:?}"),
            }
        };
        let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
        if stream.write_all(answer.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Reads one request: its headers and its body. `None` at the end of the connection.
async fn request(stream: &mut TcpStream, read: &mut Vec<u8>) -> Option<(HeaderMap, String)> {
    loop {
        if let Some(end) = read.windows(4).position(|window| window == b"\r\n\r\n") {
            let head = headers(&String::from_utf8_lossy(&read[..end]));
            let length = head.get("content-length").and_then(|length| length.to_str().ok()?.parse().ok());
            let whole = end + 4 + length.unwrap_or(0);
            if read.len() >= whole {
                let body = String::from_utf8_lossy(&read[end + 4..whole]).into_owned();
                read.drain(..whole);
                return Some((head, body));
            }
        }
        if stream.read_buf(read).await.ok()? == 0 {
            return None;
        }
    }
}

/// The headers in the head of a request.
fn headers(head: &str) -> HeaderMap {
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        Some((name.parse::<HeaderName>().ok()?, value.trim().parse::<HeaderValue>().ok()?))
    };
    head.lines().skip(1).filter_map(header).collect()
}
