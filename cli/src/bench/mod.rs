//! `rollcall bench`: a load generator that measures throughput and latency.
//!
//! By default the simulated users form a ring, connect, and change their status. Each user's friends are the neighbors on both
//! sides. Other options read the friend graph from a file, or send requests over HTTP, for a population of any size.
//!
//! Owns the users of a run. It uses only the public API, so it can measure any cluster from anywhere. The users are deleted at
//! the end unless they are to be kept, even if the run is interrupted. The exit code is 1 if a friend does not receive the latest
//! acknowledged states.

mod connector;
mod friends;
mod gateways;
mod population;
mod report;
mod requests;
mod setup;
mod stats;
mod user;
mod websocket;

use super::{
    client::{self, Credentials, WithHint as _},
    command_line::{BenchLoad, BenchOptions},
    failure::{FAILED, Failure},
    open_files, stop,
    terminal::note,
};
use friends::FriendGraph;
use futures::{StreamExt as _, stream};
use population::Population;
use report::render;
use rollcall_client::{Client, ClientError, GatewayError, Server, SocketError};
use std::{
    io::Write as _,
    sync::{Arc, atomic::AtomicUsize},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// Requests and connection attempts in flight. Enough to fill the server's commits, and few enough to be admitted.
const IN_FLIGHT: usize = 64;
/// File descriptors that the process needs besides the sockets.
const OWN_FILES: u64 = 64;
/// The default of `--users`.
const USERS: u32 = 1_000;
/// How long the token outlasts `--duration`, to cover the setup and deletion of the largest population.
const SETUP_TIME_MAX: Duration = Duration::from_secs(86_400);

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
    #[error(transparent)]
    Gateway(#[from] GatewayError),
    #[error("{request} failed: {reason}")]
    Setup { request: String, reason: String },
    #[error("no population of {users} users was kept with this --prefix: create it with --load sessions --keep")]
    NotKept { users: usize },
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
    /// The token of `client`.
    token: String,
    /// The users who each have a connection. Empty with a population.
    names: Vec<String>,
    population: Option<Population>,
    /// How many users of the population may exist.
    reached: Arc<AtomicUsize>,
}

/// Runs the benchmark. Returns whether every user received the latest acknowledged states.
pub(crate) async fn run(options: &BenchOptions) -> Result<bool, Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let population = population(options, now)?;
    let friends = if population.is_some() { FriendGraph::ring(0, 0) } else { friends(options)? };
    let credentials = Credentials::of(&options.client)?;
    if !credentials.can_mint() {
        return Err(Failure::usage("bench signs a token for each simulated user: use --auth-key instead of --token"));
    }
    let prefix = options.prefix.clone().unwrap_or_else(|| format!("bench-{}-", now.as_millis()));
    let names: Vec<String> = (0..friends.user_count()).map(|n| format!("{prefix}{n:06}")).collect();
    let server = client::server(&options.client)?;
    let nodes = client::servers(&options.nodes, &options.client)?;
    let setup_time =
        if population.is_some() || options.load == BenchLoad::Gateways { SETUP_TIME_MAX } else { Duration::ZERO };
    let token = credentials.service_during(options.duration + setup_time).map_err(Failure::failed)?;
    let client = Client::new(server, token.clone())?;
    let bench =
        Bench { options, friends, client, nodes, credentials, token, names, population, reached: Arc::default() };
    let measured = tokio::select! {
        measured = bench.measure() => measured.map_err(Failure::failed),
        () = stop::signaled() => Err(Failure { code: FAILED, message: None }),
    };
    if !options.keep && !options.reuse {
        bench.delete_users().await;
    }
    let (text, complete) = measured?;
    let mut out = std::io::stdout().lock();
    out.write_all(rollcall_config::printable::message(&text).as_bytes())
        .and_then(|()| out.flush())
        .map_err(Failure::output)?;
    Ok(complete)
}

/// The population that the options select, if any.
fn population(options: &BenchOptions, now: Duration) -> Result<Option<Population>, Failure> {
    let BenchOptions { users, contacts, history, keep, reuse, prefix, .. } = options;
    let users = match (options.load, users) {
        (BenchLoad::Friends | BenchLoad::Gateways | BenchLoad::Connects, _)
            if contacts.or(*history).is_some() || *keep || *reuse =>
        {
            return Err(Failure::usage(
                "--contacts, --history, --keep and --reuse require --load sessions, writes or reads",
            ));
        }
        (BenchLoad::Friends | BenchLoad::Gateways | BenchLoad::Connects, _)
        | (BenchLoad::Writes | BenchLoad::Reads, None) => {
            return Ok(None);
        }
        (_, users) => users.unwrap_or(USERS),
    };
    if let Some(contacts) = contacts.filter(|contacts| *contacts >= users) {
        return Err(Failure::usage(format_args!("--contacts ({contacts}) must be less than --users ({users})")));
    }
    let is_repeatable = *keep || *reuse;
    let seed = if is_repeatable { 0 } else { u64::try_from(now.as_nanos()).unwrap_or(u64::MAX) };
    Ok(Some(Population::new(users as usize, prefix.as_deref().unwrap_or_default(), seed)))
}

/// The friend graph that the options select. The users of the HTTP workloads have no friends.
fn friends(options: &BenchOptions) -> Result<FriendGraph, Failure> {
    let (users, friends) = (options.users.unwrap_or(USERS), options.friends);
    if matches!(options.load, BenchLoad::Writes | BenchLoad::Reads) {
        return Ok(FriendGraph::ring(options.connections as usize, 0));
    }
    if let Some(file) = &options.graph {
        return FriendGraph::read(file).map_err(Failure::usage);
    }
    if let Some(watchers) = options.watchers {
        return Ok(FriendGraph::star(watchers as usize));
    }
    if users as usize > friends::USERS_MAX {
        return Err(Failure::usage(format_args!("--users must be at most {} for this load", friends::USERS_MAX)));
    }
    if friends >= users || friends % 2 == 1 {
        return Err(Failure::usage(format_args!(
            "--friends ({friends}) must be an even number less than --users ({users})"
        )));
    }
    Ok(FriendGraph::ring(users as usize, friends as usize))
}

impl Bench<'_> {
    /// The report, and whether every user received the latest acknowledged states.
    async fn measure(&self) -> Result<(String, bool), BenchError> {
        let sockets = match self.options.load {
            BenchLoad::Gateways => self.options.gateways as usize,
            _ if self.population.is_some() => self.options.connections as usize,
            _ => self.names.len(),
        };
        let limit = open_files::raise();
        if sockets as u64 + OWN_FILES > limit {
            return Err(BenchError::OpenFileLimit { sockets, limit });
        }
        let json = self.options.json;
        if let Some(population) = &self.population {
            return Ok((render(&self.measure_population(population).await?, json), true));
        }
        match self.options.load {
            BenchLoad::Friends | BenchLoad::Gateways | BenchLoad::Connects => {
                let report = self.measure_friends().await?;
                Ok((render(&report, json), report.changed.as_ref().is_none_or(|changed| changed.complete)))
            }
            BenchLoad::Sessions | BenchLoad::Writes | BenchLoad::Reads => {
                Ok((render(&self.measure_requests().await?, json), true))
            }
        }
    }

    /// The nodes that connections are spread over, at least one.
    fn servers(&self) -> Vec<Server> {
        if self.nodes.is_empty() { vec![self.client.server().clone()] } else { self.nodes.clone() }
    }

    fn friends_of(&self, user: usize) -> user::Friends {
        user::Friends::new(self.friends.of(user).iter().map(|friend| (self.names[*friend].clone(), *friend)))
    }

    /// Deletes the simulated users, and reports how many could not be deleted.
    async fn delete_users(&self) {
        note("deleting users");
        if let Some(population) = &self.population {
            if let Err(error) = self.delete_population(population).await {
                note(&format!("failed to delete all users: {error}"));
            }
            return;
        }
        let calls = self
            .names
            .iter()
            .map(|name| async move { self.client.delete(&format!("/v1/users/{name}?revoke=false")).await });
        let outcomes: Vec<Result<String, ClientError>> =
            stream::iter(calls).buffer_unordered(IN_FLIGHT).collect().await;
        let failed: Vec<ClientError> = outcomes.into_iter().filter_map(Result::err).collect();
        if let Some(first) = failed.first() {
            note(&format!("failed to delete {} users: {}", failed.len(), first.with_hint()));
        }
    }
}
