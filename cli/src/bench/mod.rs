//! `rollcall bench`: a load generator that measures throughput and latency.
//!
//! By default the simulated users form a ring, connect, and change their status. Each user's friends are the neighbors on both
//! sides. Other options read the friend graph from a file, or send requests over HTTP.
//!
//! Owns the users of a run. It uses only the public API, so it can measure any cluster from anywhere. The users are deleted at
//! the end, even if the run is interrupted. The exit code is 1 if a friend does not receive the latest acknowledged states.

mod connector;
mod friends;
mod report;
mod requests;
mod stats;
mod user;
mod websocket;

use super::{
    client::{self, Credentials, WithHint as _},
    command_line::{BenchLoad, BenchOptions},
    connect::note,
    failure::{FAILED, Failure},
    open_files, stop,
};
use friends::FriendGraph;
use futures::{StreamExt as _, stream};
use report::render;
use rollcall_client::{Client, ClientError, Server, SocketError};
use std::{
    io::Write as _,
    time::{SystemTime, UNIX_EPOCH},
};

/// Requests and connection attempts in flight. Enough to fill the server's commits, and few enough to be admitted.
const IN_FLIGHT: usize = 64;
/// File descriptors that the process needs besides the sockets.
const OWN_FILES: u64 = 64;

/// Why nothing could be measured.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    #[error(
        "{sockets} sockets and {OWN_FILES} other files exceed the open file limit ({limit}): raise it with \
         `ulimit -n`"
    )]
    OpenFileLimit { sockets: usize, limit: u64 },
    #[error("{}", .0.with_hint())]
    Client(#[from] ClientError),
    #[error("{}", .0.with_hint())]
    Socket(#[from] SocketError),
    #[error("the task of a simulated user failed: {0}")]
    TaskFailed(#[from] tokio::task::JoinError),
}

/// One run of the benchmark.
struct Bench<'a> {
    options: &'a BenchOptions,
    friends: FriendGraph,
    /// Acts for every user.
    client: Client,
    /// The nodes that the sockets are spread over.
    nodes: Vec<Server>,
    credentials: Credentials,
    names: Vec<String>,
}

/// Runs the benchmark. Returns whether every user received the latest acknowledged states.
pub(crate) async fn run(options: &BenchOptions) -> Result<bool, Failure> {
    let friends = friends(options)?;
    let credentials = Credentials::of(&options.client)?;
    if !credentials.can_mint() {
        return Err(Failure::usage("bench signs a token for each simulated user: use --auth-key instead of --token"));
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let prefix = options.prefix.clone().unwrap_or_else(|| format!("bench-{}-", now.as_millis()));
    let names: Vec<String> = (0..friends.user_count()).map(|n| format!("{prefix}{n:06}")).collect();
    let server = client::server(&options.client)?;
    let nodes = client::servers(&options.nodes, &options.client)?;
    let client = Client::new(server, credentials.service_during(options.duration).map_err(Failure::failed)?)?;
    let bench = Bench { options, friends, client, nodes, credentials, names };
    let measured = tokio::select! {
        measured = bench.measure() => measured.map_err(Failure::failed),
        () = stop::signaled() => Err(Failure { code: FAILED, message: None }),
    };
    bench.delete_users().await;
    let (text, complete) = measured?;
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(Failure::output)?;
    Ok(complete)
}

/// The friend graph that the options select. The users of the HTTP workloads have no friends.
fn friends(options: &BenchOptions) -> Result<FriendGraph, Failure> {
    let BenchOptions { users, friends, .. } = options;
    if matches!(options.load, BenchLoad::Writes | BenchLoad::Reads) {
        return Ok(FriendGraph::ring(options.connections as usize, 0));
    }
    if let Some(file) = &options.graph {
        return FriendGraph::read(file).map_err(Failure::usage);
    }
    if let Some(watchers) = options.watchers {
        return Ok(FriendGraph::star(watchers as usize));
    }
    if friends >= users || friends % 2 == 1 {
        return Err(Failure::usage(format_args!(
            "--friends ({friends}) must be an even number less than --users ({users})"
        )));
    }
    Ok(FriendGraph::ring(*users as usize, *friends as usize))
}

impl Bench<'_> {
    /// The report, and whether every user received the latest acknowledged states.
    async fn measure(&self) -> Result<(String, bool), BenchError> {
        let (sockets, limit) = (self.names.len(), open_files::raise());
        if sockets as u64 + OWN_FILES > limit {
            return Err(BenchError::OpenFileLimit { sockets, limit });
        }
        let json = self.options.json;
        match self.options.load {
            BenchLoad::Friends | BenchLoad::Connects => {
                let report = self.measure_friends().await?;
                Ok((render(&report, json), report.changed.as_ref().is_none_or(|changed| changed.complete)))
            }
            BenchLoad::Writes | BenchLoad::Reads => Ok((render(&self.measure_requests().await?, json), true)),
        }
    }

    /// The nodes that connections are spread over, at least one.
    fn servers(&self) -> Vec<Server> {
        if self.nodes.is_empty() { vec![self.client.server().clone()] } else { self.nodes.clone() }
    }

    /// Deletes the simulated users, and reports how many could not be deleted.
    async fn delete_users(&self) {
        note("deleting users");
        let calls = self.names.iter().map(|name| async move { self.client.delete(&format!("/v1/users/{name}")).await });
        let outcomes: Vec<Result<String, ClientError>> =
            stream::iter(calls).buffer_unordered(IN_FLIGHT).collect().await;
        let failed: Vec<ClientError> = outcomes.into_iter().filter_map(Result::err).collect();
        if let Some(first) = failed.first() {
            note(&format!("failed to delete {} users: {}", failed.len(), first.with_hint()));
        }
    }
}
