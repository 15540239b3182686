//! Centrifugo 6 as a presence server, with its JSON protocol and without history. Nothing is on disk.
//!
//! For friends, each user has a channel, and a token that subscribes it to those of all friends. A room is a channel with presence, and
//! with join and leave events. One node uses the memory engine, and several share a Redis.

use super::{
    redis::Redis,
    reference::{Reference, directory},
};
use crate::comparison::deliveries::{
    generator::{Action, Connection, Received, connect_all},
    socket::Socket,
    workload::{Workload, name, presence, state},
};
use rollcall_tests::{Claims, eventually, free_address};
use serde_json::json;
use std::{fs, io, net::SocketAddr};
use tokio::net::TcpStream;

const SECRET: &str = "a key for a benchmark on the loopback interface";
/// The server's ping, and the client's response.
const PING: &str = "{}";
/// Rollcall's default limit of contacts.
const CHANNELS_MAX: usize = 5_000;
/// Enough for a token with that many channels.
const MESSAGE_MAX_BYTES: usize = 1 << 20;

pub(crate) struct Centrifugo {
    nodes: Vec<(Reference, String)>,
    redis: Option<Redis>,
}

impl Centrifugo {
    /// Starts servers that use only the loopback interface. Returns `None` if one is not installed.
    pub(crate) async fn start(count: usize, workload: Workload<'_>) -> Option<Self> {
        let redis = if count > 1 { Some(Redis::start().await?) } else { None };
        let engine = match &redis {
            Some(redis) => json!({"type": "redis", "redis": {"address": redis.address}}),
            None => json!({"type": "memory"}),
        };
        let (has_rooms, mut nodes) = (matches!(workload, Workload::Rooms(_)), Vec::new());
        for _ in 0..count {
            let (directory, address) = (directory(), free_address().parse::<SocketAddr>().expect("an address"));
            let config = json!({
                "http_server": {"address": address.ip().to_string(), "port": address.port()},
                "usage_stats": {"disabled": true},
                "engine": engine,
                "websocket": {"message_size_limit": MESSAGE_MAX_BYTES},
                "client": {"token": {"hmac_secret_key": SECRET}, "channel_limit": CHANNELS_MAX},
                "channel": {"without_namespace": {
                    "allow_publish_for_client": true, "allow_subscribe_for_client": true, "allow_presence_for_client": true,
                    "presence": has_rooms, "join_leave": has_rooms, "force_push_join_leave": has_rooms,
                }},
            });
            fs::write(directory.join("config.json"), config.to_string()).expect("a writable directory");
            // Earlier versions would ignore these settings and listen on all interfaces. They reject this flag instead.
            let options = ["--config=config.json".to_owned(), format!("--http_server.address={}", address.ip())];
            nodes.push((Reference::start("centrifugo", &directory, &options)?, address.to_string()));
            eventually("Centrifugo 6 listens", async || TcpStream::connect(address).await.ok()).await;
        }
        Some(Self { nodes, redis })
    }

    /// Those of the nodes, and of their Redis.
    pub(crate) fn processes(&self) -> Vec<u32> {
        let servers = self.nodes.iter().map(|(server, _)| server);
        servers.chain(self.redis.as_ref().map(|redis| &redis.server)).map(Reference::process).collect()
    }

    /// Connects all users, to the nodes in turn.
    pub(crate) async fn connect(&self, workload: Workload<'_>) -> Vec<User> {
        let connect = async |user: usize| {
            let (address, room) = (&self.nodes[user % self.nodes.len()].1, workload.room(user));
            let mut socket = Socket::open(address, "/connection/websocket", None).await?;
            let token = Claims::of(&name(user)).with("channels", workload.friends(user)).sign(SECRET);
            socket.send(json!({"id": 1, "connect": {"token": token}}).to_string()).await?;
            socket.skip_past(r#""connect":"#).await?;
            if let Some(room) = &room {
                socket.send(join(room)).await?;
                socket.skip_past(r#""presence":"#).await?;
            }
            Ok(User { socket, name: name(user), room })
        };
        connect_all(workload.users(), connect).await
    }
}

fn command(method: &str, channel: &str) -> String {
    format!(r#"{{"id":1,"{method}":{{"channel":"{channel}"}}}}"#)
}

/// A frame can have a command on each line.
fn join(room: &str) -> String {
    format!("{}\n{}", command("subscribe", room), command("presence", room))
}

pub(crate) struct User {
    socket: Socket,
    name: String,
    room: Option<String>,
}

impl Connection for User {
    async fn send(&mut self, action: Action) -> io::Result<()> {
        let publish = |channel, data| format!(r#"{{"id":2,"publish":{{"channel":"{channel}","data":{data}}}}}"#);
        let frame = match (action, &self.room) {
            (Action::Change(stamp), None) => publish(&self.name, presence(&self.name, stamp)),
            (Action::Change(stamp), Some(room)) => publish(room, state(stamp)),
            (Action::Rejoin, None) => return Ok(()),
            (Action::Rejoin, Some(room)) => format!("{}\n{}", command("unsubscribe", room), join(room)),
        };
        self.socket.send(frame).await
    }

    async fn receive(&mut self, received: &Received) -> io::Result<()> {
        let frame = self.socket.receive().await?;
        received.record(&frame);
        if frame.lines().any(|line| line == PING) { self.socket.send(PING.into()).await } else { Ok(()) }
    }
}
