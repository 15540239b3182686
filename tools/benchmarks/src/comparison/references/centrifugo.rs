//! Centrifugo 6 as a presence server: each user has a channel, and a WebSocket whose token subscribes it to those of all friends.
//!
//! It runs with its memory engine and the JSON protocol, without history. Nothing is on disk.

use super::{
    reference::{Reference, directory},
    subscribers::{Audience, CONNECTING, Changes, Heard, channel},
};
use crate::comparison::{friend_graph::FriendGraph, pace::Changer};
use futures::{SinkExt as _, StreamExt as _, stream};
use rollcall_tests::{Claims, eventually, free_address};
use serde_json::json;
use std::{fs, io, net::SocketAddr, sync::Arc};
use tokio::{net::TcpStream, time::Instant};
use tokio_tungstenite::{WebSocketStream, client_async_with_config, tungstenite::protocol::WebSocketConfig};

type Socket = WebSocketStream<TcpStream>;

const SECRET: &str = "a key for a benchmark on the loopback interface";
/// The server's ping, and the client's response.
const PING: &str = "{}";
/// Rollcall's default limit of contacts.
const CHANNELS_MAX: usize = 5_000;
/// Enough for a token with that many channels.
const MESSAGE_MAX_BYTES: usize = 1 << 20;
/// tungstenite clears this much before each read, and by default 128 KiB.
const READ_BUFFER_BYTES: usize = 4_096;

pub(crate) struct Centrifugo {
    pub(crate) server: Reference,
    address: SocketAddr,
}

impl Centrifugo {
    /// Starts a server that uses only the loopback interface. Returns `None` if Centrifugo is not installed.
    pub(crate) async fn start() -> Option<Self> {
        let (directory, address) = (directory(), free_address().parse::<SocketAddr>().expect("an address"));
        let config = json!({
            "http_server": {"address": address.ip().to_string(), "port": address.port()},
            "usage_stats": {"disabled": true},
            "websocket": {"message_size_limit": MESSAGE_MAX_BYTES},
            "client": {"token": {"hmac_secret_key": SECRET}, "channel_limit": CHANNELS_MAX},
            "channel": {"without_namespace": {"allow_publish_for_client": true}},
        });
        fs::write(directory.join("config.json"), config.to_string()).expect("a writable directory");
        // Earlier versions would ignore these settings and listen on all interfaces. They reject this flag instead.
        let options = ["--config=config.json".to_owned(), format!("--http_server.address={}", address.ip())];
        let server = Reference::start("centrifugo", &directory, &options)?;
        eventually("Centrifugo 6 listens", async || TcpStream::connect(address).await.ok()).await;
        Some(Self { server, address })
    }

    /// Connects all users, and subscribes them to their friends.
    pub(crate) async fn gather(&self, crowd: &FriendGraph) -> Audience {
        let started = Instant::now();
        let connecting = crowd.friends.iter().enumerate().map(|(user, friends)| self.connect(channel(user), friends));
        Audience::new(started, stream::iter(connecting).buffer_unordered(CONNECTING).collect().await, listen)
    }

    pub(crate) async fn publishers(&self, count: usize, crowd: &FriendGraph, heard: &Heard) -> Vec<Publisher> {
        let mut publishers = Vec::new();
        for changes in Changes::split(count, crowd.people(), heard) {
            publishers.push(Publisher { socket: self.connect("publisher".into(), &[]).await, changes });
        }
        publishers
    }

    async fn connect(&self, user: String, friends: &[usize]) -> Socket {
        let stream = TcpStream::connect(self.address).await.expect("a connection");
        stream.set_nodelay(true).expect("a TCP socket");
        let url = format!("ws://{}/connection/websocket", self.address);
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let (mut socket, _) = client_async_with_config(url, stream, Some(config)).await.expect("a WebSocket");
        let channels: Vec<String> = friends.iter().copied().map(channel).collect();
        let token = Claims::of(&user).with("channels", channels).sign(SECRET);
        request(&mut socket, json!({"id": 1, "connect": {"token": token}}).to_string()).await.expect("a session");
        socket
    }
}

/// The next frame, which has a message on each line. Responds to a ping in it.
async fn receive(socket: &mut Socket) -> io::Result<String> {
    let frame = socket.next().await.ok_or(io::ErrorKind::UnexpectedEof)?.map_err(io::Error::other)?;
    let text = frame.to_text().ok().filter(|_| !frame.is_close());
    let text = text.ok_or_else(|| io::Error::other(format!("{frame:?}")))?;
    if text.lines().any(|line| line == PING) {
        socket.send(PING.into()).await.map_err(io::Error::other)?;
    }
    Ok(text.to_owned())
}

/// Sends a command on a connection that receives no publications meanwhile, and waits for the response.
async fn request(socket: &mut Socket, command: String) -> io::Result<()> {
    socket.send(command.into()).await.map_err(io::Error::other)?;
    loop {
        match receive(socket).await? {
            text if text.contains(r#""error""#) => return Err(io::Error::other(text)),
            text if text.contains(r#""id""#) => return Ok(()),
            _ => {}
        }
    }
}

async fn listen(mut socket: Socket, heard: Arc<Heard>) {
    while let Ok(text) = receive(&mut socket).await {
        heard.record(&text);
    }
}

/// Publishes over a WebSocket, which is how the clients of `rollcall bench` set their status.
pub(crate) struct Publisher {
    socket: Socket,
    changes: Changes,
}

impl Changer for Publisher {
    async fn change(&mut self, due: Instant) -> io::Result<()> {
        let (channel, presence) = self.changes.next(due);
        request(&mut self.socket, format!(r#"{{"id":2,"publish":{{"channel":"{channel}","data":{presence}}}}}"#)).await
    }
}
