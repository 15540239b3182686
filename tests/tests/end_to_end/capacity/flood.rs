//! Loads that grow until the node rejects them. The clients keep nothing of what they receive.

use futures::{SinkExt as _, StreamExt as _, future::join_all};
use rollcall_tests::{Client, DEADLINE, Server};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Error, client::IntoClientRequest as _, protocol::WebSocketConfig},
};

type RawSocket = WebSocketStream<TcpStream>;

const CLIENTS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flood {
    /// Each watches 1,000 contacts, because file descriptors would otherwise run out first.
    Connections,
    Watches,
    Streams,
    Rooms,
    /// Each has an HTTP session. Offline users would just be evicted.
    Users,
}

/// A new id of the maximum length.
fn id() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("{:x<128}", NEXT.fetch_add(1, Relaxed))
}

fn ids(count: usize) -> Vec<String> {
    std::iter::repeat_with(id).take(count).collect()
}

/// `None` if it is a rejection for memory. Any other error fails the test.
fn accepted(response: &str) -> Option<()> {
    let is_rejection = response.contains(r#""code":"unavailable""#) && response.contains("memory");
    assert!(is_rejection || !response.contains(r#""code":"#), "{response}");
    (!is_rejection).then_some(())
}

async fn connect<'a>(client: &Client, path: &str, held: &'a mut Vec<RawSocket>) -> Option<&'a mut RawSocket> {
    let mut request = format!("ws://{}/v1/{path}", client.address).into_client_request().expect("a request");
    request.headers_mut().insert("authorization", format!("Bearer {}", client.token).parse().expect("a header"));
    let stream = TcpStream::connect(&client.address).await.expect("the node is running");
    match client_async_with_config(request, stream, Some(WebSocketConfig::default().read_buffer_size(8_192))).await {
        Ok((socket, _)) => held.push(socket),
        Err(Error::Http(response)) if response.status() == 503 => return None,
        Err(error) => panic!("{error}"),
    }
    held.last_mut()
}

/// Sends a frame, and reads up to the first one that contains `end`.
async fn ask(socket: &mut RawSocket, frame: Value, end: &str) -> Option<()> {
    socket.send(frame.to_string().into()).await.expect("an open socket");
    loop {
        let frame =
            timeout(DEADLINE, socket.next()).await.expect("a response").expect("an open socket").expect("a frame");
        let text = frame.to_text().expect("text");
        accepted(text)?;
        if text.contains(end) {
            return Some(());
        }
    }
}

impl Flood {
    /// Runs until every client was rejected, and returns their sockets.
    pub(super) async fn run(self, node: &Server, limit_bytes: u64) -> Vec<RawSocket> {
        let service = node.service();
        let _ = service
            .post(
                &format!("/v1/users/{}/contacts", service.id),
                json!({"add": Vec::from_iter((0..1_000).map(|n| format!("c{n}")))}),
            )
            .await
            .must(200);
        let clients = (0..CLIENTS).map(|_| async {
            let mut held = Vec::new();
            while self.step(&service, &mut held).await.is_some() {
                assert!(node.metric("rollcall_memory_bytes").await < 2 * limit_bytes, "nothing is rejected");
            }
            held
        });
        join_all(clients).await.into_iter().flatten().collect()
    }

    async fn step(self, service: &Client, held: &mut Vec<RawSocket>) -> Option<()> {
        let large = json!({"text": "x".repeat(1_000)});
        match self {
            Self::Connections => {
                for _ in 0..10 {
                    ask(connect(service, "connect?session=false", held).await?, json!({"type": "ping"}), "pong")
                        .await?;
                }
            }
            Self::Watches => {
                let socket = connect(service, "connect?session=false&watch=none", held).await?;
                for _ in 0..20 {
                    ask(socket, json!({"type": "watch", "users": ids(250)}), r#""more":false"#).await?;
                }
            }
            Self::Streams => {
                let socket = connect(service, "gateway", held).await?;
                for first in (0..2_000).step_by(20) {
                    let streams = Vec::from_iter((first..first + 20).map(|n| json!({"stream": n, "user": id()})));
                    ask(socket, json!({"type": "open", "id": 1, "streams": streams}), "opened").await?;
                }
            }
            Self::Rooms => {
                let socket = connect(service, "gateway", held).await?;
                for stream in 0..10 {
                    ask(
                        socket,
                        json!({"type": "open", "id": 1, "streams": [{"stream": stream, "user": id(), "rooms": ["*"]}]}),
                        "opened",
                    )
                    .await?;
                    for room in ids(100) {
                        let frame = json!({"type": "join", "id": 2, "room": room, "state": large});
                        ask(
                            socket,
                            json!({"type": "send", "frames": [{"stream": stream, "frame": frame}]}),
                            r#""id":2"#,
                        )
                        .await?;
                    }
                }
            }
            Self::Users => {
                for _ in 0..20 {
                    let paths = Vec::from_iter(ids(8).iter().map(|user| format!("/v1/users/{user}/sessions")));
                    let replies = join_all(paths.iter().map(|path| service.post(path, json!({"device": "web"})))).await;
                    replies.iter().try_for_each(|reply| accepted(&reply.body))?;
                }
            }
        }
        Some(())
    }
}
