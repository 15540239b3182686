//! Redis as a presence server, the way it is often built: each change is a `SET` with an expiry and a `PUBLISH`, and each user has a
//! connection that subscribes to the channels of all friends. Nothing is on disk.
//!
//! The few commands are written by hand (<https://redis.io/docs/latest/develop/reference/protocol-spec/>), since a client library would
//! cost this program, which shares the processor with the server, several times as much for each message.

use super::reference::{Reference, directory};
use crate::comparison::deliveries::{
    generator::{Action, Connection, Received, connect_all},
    workload::{Workload, name, presence},
};
use rollcall_tests::{eventually, free_address};
use std::io;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

/// How many seconds a presence is kept without a further change.
const EXPIRY_S: &str = "90";

pub(crate) struct Redis {
    pub(crate) server: Reference,
    pub(super) address: String,
}

impl Redis {
    /// Starts a server that writes nothing to disk. Returns `None` if Redis is not installed.
    pub(crate) async fn start() -> Option<Self> {
        let (directory, address) = (directory(), free_address());
        let port = address.rsplit(':').next().expect("a port");
        let options = ["--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"];
        let server = Reference::start("redis-server", &directory, &options.map(ToOwned::to_owned))?;
        eventually("Redis responds", async || TcpStream::connect(&address).await.ok()).await;
        Some(Self { server, address })
    }

    /// Connects every user, and subscribes them to their friends.
    pub(crate) async fn subscribe_all(&self, workload: Workload<'_>) -> Vec<User> {
        connect_all(workload.users(), async |user| self.connect(user, &workload.friends(user)).await).await
    }

    /// Uses RESP3, in which a subscriber can also send commands.
    async fn connect(&self, user: usize, channels: &[String]) -> io::Result<User> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let mut user = User { stream: BufReader::with_capacity(2_048, stream), line: Vec::new(), name: name(user) };
        let mut commands = command(&["HELLO", "3"]);
        if !channels.is_empty() {
            commands += &command(&Vec::from_iter(["SUBSCRIBE"].into_iter().chain(channels.iter().map(String::as_str))));
        }
        user.stream.write_all((commands + &command(&["PING"])).as_bytes()).await?;
        while !user.read_line(|line| line.starts_with("+PONG")).await? {}
        Ok(user)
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

pub(crate) struct User {
    stream: BufReader<TcpStream>,
    /// What has arrived of the next line.
    line: Vec<u8>,
    name: String,
}

impl User {
    async fn read_line<T>(&mut self, read: impl FnOnce(&str) -> T) -> io::Result<T> {
        let is_closed = self.stream.read_until(b'\n', &mut self.line).await? == 0;
        let line = str::from_utf8(&self.line).map_err(io::Error::other)?;
        if is_closed || line.starts_with('-') {
            return Err(io::Error::other(format!("closed or rejected: {line}")));
        }
        let result = read(line);
        self.line.clear();
        Ok(result)
    }
}

impl Connection for User {
    async fn send(&mut self, action: Action) -> io::Result<()> {
        let Action::Change(stamp) = action else { return Ok(()) };
        let presence = presence(&self.name, stamp);
        let commands =
            command(&["SET", &self.name, &presence, "EX", EXPIRY_S]) + &command(&["PUBLISH", &self.name, &presence]);
        self.stream.write_all(commands.as_bytes()).await
    }

    async fn receive(&mut self, received: &Received) -> io::Result<()> {
        // Of the seven lines of a message, the last is the presence.
        while !self.read_line(|line| line.starts_with('{').then(|| received.record(line)).is_some()).await? {}
        Ok(())
    }
}
