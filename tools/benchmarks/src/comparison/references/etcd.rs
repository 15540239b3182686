//! etcd with three members, as Rollcall has three nodes. Each put is on the disks of most members before the answer.

use super::reference::{Reference, directory};
use crate::comparison::pace::Changer;
use futures::future::try_join_all;
use rollcall_tests::{eventually, free_address};
use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, RandomState},
    io,
    time::Duration,
};
use tokio::time::Instant;
use tonic::{
    Request,
    client::Grpc,
    codegen::http::uri::PathAndQuery,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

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

/// etcd's `PutResponse`, of which nothing is read.
#[derive(Clone, PartialEq, prost::Message)]
struct Written {}

/// A connection that puts values under random keys.
pub(crate) struct Putter {
    grpc: Grpc<Channel>,
    keys: u64,
    random: RandomState,
    number: u64,
}

impl Putter {
    async fn connect(url: &str, keys: usize) -> io::Result<Self> {
        let endpoint = Endpoint::from_shared(url.to_owned()).map_err(io::Error::other)?;
        let channel = endpoint.tcp_nodelay(true).connect().await.map_err(io::Error::other)?;
        Ok(Self { grpc: Grpc::new(channel), keys: keys as u64, random: RandomState::new(), number: 0 })
    }

    async fn put(&mut self, index: u64) -> io::Result<()> {
        self.number += 1;
        // Opaque and 25 bytes long, like the ids of `rollcall bench`.
        let key = format!("{:016x}{index:09}", BuildHasherDefault::<DefaultHasher>::default().hash_one(index));
        // What `rollcall bench` sends for a change of status.
        let value = format!(r#"{{"status":"away","text":"{}:{key}"}}"#, self.number).into_bytes();
        let put = Put { key: key.into_bytes(), value };
        self.grpc.ready().await.map_err(io::Error::other)?;
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        let codec = ProstCodec::<Put, Written>::default();
        self.grpc.unary(Request::new(put), path, codec).await.map(drop).map_err(io::Error::other)
    }
}

impl Changer for Putter {
    async fn change(&mut self, _due: Instant) -> io::Result<()> {
        self.put(self.random.hash_one(self.number) % self.keys).await
    }
}
