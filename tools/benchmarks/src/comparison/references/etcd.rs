//! etcd with three members, as Rollcall has three nodes. Each put is on the disks of most members before the answer.

use super::reference::{Reference, directory};
use crate::comparison::pace::Changer;
use bytes::{BufMut as _, Bytes};
use futures::future::try_join_all;
use h2::client::SendRequest;
use prost::Message as _;
use rollcall_tests::{eventually, free_address};
use std::{
    error::Error,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, RandomState},
    io,
    time::Duration,
};
use tokio::{net::TcpStream, time::Instant};

/// A member's name, and its addresses for clients and for other members.
struct Member {
    name: String,
    client: String,
    peer: String,
}

pub(crate) struct Etcd {
    servers: Vec<Reference>,
    urls: Vec<String>,
}

impl Etcd {
    /// Starts the members and waits until they take writes. Returns `None` if etcd is not installed.
    pub(crate) async fn start() -> Option<Self> {
        let members: Vec<Member> = (1..=3)
            .map(|n| Member {
                name: format!("m{n}"),
                client: format!("http://{}", free_address()),
                peer: format!("http://{}", free_address()),
            })
            .collect();
        let all: Vec<String> = members.iter().map(|m| format!("{}={}", m.name, m.peer)).collect();
        let mut servers = Vec::new();
        for member in &members {
            let directory = directory();
            let data = directory.join("data").display().to_string();
            let options = [
                ("name", member.name.as_str()),
                ("data-dir", &data),
                ("listen-client-urls", &member.client),
                ("advertise-client-urls", &member.client),
                ("listen-peer-urls", &member.peer),
                ("initial-advertise-peer-urls", &member.peer),
                ("initial-cluster", &all.join(",")),
                ("logger", "zap"),
            ];
            let options: Vec<String> = options.iter().map(|(name, value)| format!("--{name}={value}")).collect();
            servers.push(Reference::start("etcd", &directory, &options)?);
        }
        let etcd = Self { servers, urls: members.into_iter().map(|m| m.client).collect() };
        for url in &etcd.urls {
            eventually("etcd takes writes", async || {
                let mut putter = Putter::connect(url, 1).await.ok()?;
                putter.change(Instant::now()).await.ok()
            })
            .await;
        }
        Some(etcd)
    }

    /// Connections that are spread over the members, and that put to random ones of `keys` keys.
    pub(crate) async fn connect(&self, count: usize, keys: usize) -> Vec<Putter> {
        let mut putters = Vec::new();
        for n in 0..count {
            putters.push(Putter::connect(&self.urls[n % self.urls.len()], keys).await.expect("a connection"));
        }
        putters
    }

    /// Puts each of `keys` keys once.
    pub(crate) async fn preload(&self, connections: usize, keys: usize) {
        let share = |(first, mut putter): (usize, Putter)| {
            tokio::spawn(async move {
                for key in (first..keys).step_by(connections) {
                    putter.put(key as u64).await.expect("an answer");
                }
            })
        };
        try_join_all(self.connect(connections, keys).await.into_iter().enumerate().map(share)).await.expect("no panic");
    }

    /// The CPU time of all members.
    pub(crate) fn used(&self) -> Duration {
        self.servers.iter().map(Reference::used).sum()
    }
}

/// etcd's `PutRequest`, as far as it is needed: rpc.proto of version 3.4.
#[derive(Clone, PartialEq, prost::Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// A connection that puts values under random keys.
pub(crate) struct Putter {
    requests: SendRequest<Bytes>,
    uri: http::Uri,
    keys: u64,
    random: RandomState,
    number: u64,
}

impl Putter {
    async fn connect(url: &str, keys: usize) -> io::Result<Self> {
        let stream = TcpStream::connect(url.trim_start_matches("http://")).await?;
        stream.set_nodelay(true)?;
        let (requests, connection) = h2::client::handshake(stream).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        let uri = format!("{url}/etcdserverpb.KV/Put").parse().map_err(io::Error::other)?;
        Ok(Self { requests, uri, keys: keys as u64, random: RandomState::new(), number: 0 })
    }

    async fn put(&mut self, index: u64) -> io::Result<()> {
        self.number += 1;
        // Opaque and 25 bytes long, like the ids of `rollcall bench`.
        let key = format!("{:016x}{index:09}", BuildHasherDefault::<DefaultHasher>::default().hash_one(index));
        // What `rollcall bench` sends for a change of status.
        let value = format!(r#"{{"status":"away","text":"{}:{key}"}}"#, self.number).into_bytes();
        self.call(&Put { key: key.into_bytes(), value }).await.map_err(io::Error::other)
    }

    /// A unary gRPC call. tonic would turn on HTTP/2 in hyper, and so compile the server a second time for the tests.
    async fn call(&self, put: &Put) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut body = vec![0]; // not compressed
        body.put_u32(put.encoded_len().try_into()?);
        put.encode(&mut body)?;
        let request =
            http::Request::post(&self.uri).header("content-type", "application/grpc").header("te", "trailers");
        let (response, mut stream) = self.requests.clone().ready().await?.send_request(request.body(())?, false)?;
        stream.send_data(body.into(), true)?;
        let (head, mut body) = response.await?.into_parts();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data?.len())?;
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        match trailers.get("grpc-status") {
            Some(status) if status == "0" => Ok(()),
            _ => Err(format!("the put failed: {trailers:?}").into()),
        }
    }
}

impl Changer for Putter {
    async fn change(&mut self, _due: Instant) -> io::Result<()> {
        self.put(self.random.hash_one(self.number) % self.keys).await
    }
}
