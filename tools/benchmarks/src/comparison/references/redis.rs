//! Redis as a presence server, the way it is often built: each change is a `SET` with an expiry and a `PUBLISH`, and each user has a
//! connection that subscribes to the channels of all friends. Nothing is on disk.
//!
//! The few commands are written by hand (<https://redis.io/docs/latest/develop/reference/protocol-spec/>), since a client library would
//! cost this program, which shares the processor with the server, several times as much for each message.

use super::{
    reference::{Reference, directory},
    subscribers::{Audience, CONNECTING, Changes, Heard, channel},
};
use crate::comparison::{friend_graph::FriendGraph, pace::Changer};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rollcall_tests::{eventually, free_address};
use std::{io, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    time::Instant,
};

/// How many seconds a presence is kept without a further change.
const EXPIRY_S: &str = "90";

pub(crate) struct Redis {
    pub(crate) server: Reference,
    address: String,
}

impl Redis {
    /// Starts a server that writes nothing to disk. Returns `None` if Redis is not installed.
    pub(crate) async fn start() -> Option<Self> {
        let (directory, address) = (directory(), free_address());
        let port = address.rsplit(':').next().expect("a port");
        let options = ["--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
        let server = Reference::start("redis-server", &directory, &options.map(ToOwned::to_owned))?;
        eventually("Redis answers", async || TcpStream::connect(&address).await.ok()).await;
        Some(Self { server, address })
    }

    pub(crate) fn used(&self) -> Duration {
        self.server.used()
    }

    pub(crate) fn memory_kib(&self) -> u64 {
        self.server.memory_kib()
    }

    /// Connects every user, and subscribes them to their friends.
    pub(crate) async fn gather(&self, crowd: &FriendGraph) -> Audience {
        let started = Instant::now();
        let subscribing = crowd.friends.iter().map(|friends| self.subscribe(friends));
        let connections = stream::iter(subscribing).buffer_unordered(CONNECTING).try_collect().await;
        Audience::new(started, connections.expect("a subscription"), listen)
    }

    async fn subscribe(&self, friends: &[usize]) -> io::Result<BufReader<TcpStream>> {
        /// The lines of an answer for each channel.
        const LINES: usize = 6;
        let mut connection = self.connect().await?;
        let channels: Vec<String> = friends.iter().map(|friend| channel(*friend)).collect();
        let mut parts = vec!["SUBSCRIBE"];
        parts.extend(channels.iter().map(String::as_str));
        connection.get_mut().write_all(command(&parts).as_bytes()).await?;
        let mut line = Vec::new();
        for _ in 0..friends.len() * LINES {
            line.clear();
            connection.read_until(b'\n', &mut line).await?;
        }
        Ok(connection)
    }

    pub(crate) async fn connect(&self) -> io::Result<BufReader<TcpStream>> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        Ok(BufReader::with_capacity(1_024, stream))
    }

    pub(crate) async fn publishers(&self, count: usize, crowd: &FriendGraph, heard: &Heard) -> Vec<Publisher> {
        let mut publishers = Vec::new();
        for changes in Changes::split(count, crowd.people(), heard) {
            publishers.push(Publisher { connection: self.connect().await.expect("a connection"), changes });
        }
        publishers
    }
}

/// Reads messages until the connection ends. Each has seven lines, and the last is the presence.
async fn listen(mut connection: BufReader<TcpStream>, heard: Arc<Heard>) {
    const LINES: usize = 7;
    let mut line = Vec::new();
    for number in 1_usize.. {
        line.clear();
        match connection.read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return,
            Ok(_) if number.is_multiple_of(LINES) => heard.record(str::from_utf8(&line).expect("text")),
            Ok(_) => {}
        }
    }
}

/// A command with its arguments.
fn command(parts: &[&str]) -> String {
    let mut text = format!("*{}\r\n", parts.len());
    for part in parts {
        text.push_str(&format!("${}\r\n{part}\r\n", part.len()));
    }
    text
}

/// A connection of the app's backend.
pub(crate) struct Publisher {
    connection: BufReader<TcpStream>,
    changes: Changes,
}

impl Changer for Publisher {
    async fn change(&mut self, due: Instant) -> io::Result<()> {
        let (name, presence) = self.changes.next(due);
        let mut text = command(&["SET", &name, &presence, "EX", EXPIRY_S]);
        text.push_str(&command(&["PUBLISH", &name, &presence]));
        self.connection.get_mut().write_all(text.as_bytes()).await?;
        let mut line = String::new();
        for first in ['+', ':'] {
            line.clear();
            self.connection.read_line(&mut line).await?;
            if !line.starts_with(first) {
                return Err(io::Error::other(line));
            }
        }
        Ok(())
    }
}
