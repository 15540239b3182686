//! etcd with three members, as Rollcall has three nodes. Each put is on the disks of most members before the answer.

use super::{
    pace::Changer,
    reference::{Reference, directory},
};
use rollcall_tests::{eventually, free_address};
use std::{io, time::Duration};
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

pub(super) struct Etcd {
    servers: Vec<Reference>,
    urls: Vec<String>,
}

impl Etcd {
    /// Starts the members and waits until they take writes. Returns `None` if etcd is not installed.
    pub(super) async fn start() -> Option<Self> {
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
                let mut putter = Putter::connect(url, 0).await.ok()?;
                putter.change(Instant::now()).await.ok()
            })
            .await;
        }
        Some(etcd)
    }

    /// Connections that are spread over the members.
    pub(super) async fn connect(&self, count: usize) -> Vec<Putter> {
        let mut putters = Vec::new();
        for n in 0..count {
            putters.push(Putter::connect(&self.urls[n % self.urls.len()], n).await.expect("a connection"));
        }
        putters
    }

    /// The CPU time of all members.
    pub(super) fn used(&self) -> Duration {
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

/// A connection that puts values under a key of its own.
pub(super) struct Putter {
    grpc: Grpc<Channel>,
    key: String,
    number: u64,
}

impl Putter {
    async fn connect(url: &str, n: usize) -> io::Result<Self> {
        let endpoint = Endpoint::from_shared(url.to_owned()).map_err(io::Error::other)?;
        let channel = endpoint.tcp_nodelay(true).connect().await.map_err(io::Error::other)?;
        Ok(Self { grpc: Grpc::new(channel), key: format!("presence/bench-{n:06}"), number: 0 })
    }
}

impl Changer for Putter {
    async fn change(&mut self, _due: Instant) -> io::Result<()> {
        self.number += 1;
        // What `rollcall bench` sends for a change of status.
        let value = format!(r#"{{"status":"away","text":"{}:{}"}}"#, self.number, self.key).into_bytes();
        let put = Put { key: self.key.clone().into_bytes(), value };
        self.grpc.ready().await.map_err(io::Error::other)?;
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        let codec = ProstCodec::<Put, Written>::default();
        self.grpc.unary(Request::new(put), path, codec).await.map(drop).map_err(io::Error::other)
    }
}
