//! The HTTP workloads: each connection sends one request at a time, for its own user or a random one of the population.
//!
//! Owns the writes and the reads. With a rate, each connection follows a schedule, and latency is measured from the scheduled
//! time even if the previous response was late. Each user has a session, so that a status change is visible to friends.

use super::{
    Bench, BenchError, IN_FLIGHT,
    population::{Population, Sequence},
    report::{OperationStats, RequestsReport},
};
use crate::{command_line::BenchLoad, latency::Latency, terminal::note};
use futures::{StreamExt as _, TryStreamExt as _, future::ready, stream};
use parking_lot::Mutex;
use rollcall_client::{Choice, HttpConnection, Server, Setting, SocketError};
use serde::Deserialize;
use serde_json::json;
use std::{
    borrow::Cow,
    hash::{BuildHasher as _, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep, sleep_until},
};

/// The heartbeat interval of sessions: the server's default.
const HEARTBEAT: Duration = Duration::from_secs(30);

/// How long a lost connection waits before it tries the next node.
const RECONNECT_AFTER: Duration = Duration::from_millis(100);

/// The time between two progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The user that a connection's requests target: always the same one, or a random one each time.
enum Target {
    Own(String),
    Random(Population, Sequence),
}

impl Target {
    fn pick(&mut self) -> Cow<'_, str> {
        match self {
            Self::Own(user) => Cow::Borrowed(user),
            Self::Random(population, sequence) => population.id(sequence.below(population.size)).into(),
        }
    }
}

/// One connection and its schedule.
struct Requester {
    connection: HttpConnection,
    nodes: Arc<[Server]>,
    /// The current node, as an index into `nodes`.
    node: usize,
    token: Arc<str>,
    target: Target,
    writes: bool,
    /// When the first request is due, and the interval. If `None`, each request follows the previous response.
    due: Option<(Instant, Duration)>,
    until: Instant,
    stats: Arc<RequestStats>,
}

#[derive(Default)]
pub(super) struct RequestStats {
    pub(super) succeeded: Mutex<Latency>,
    failed: AtomicU64,
}

impl RequestStats {
    pub(super) fn record_success(&self, started: Instant) {
        self.succeeded.lock().record(u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
    }

    pub(super) fn record_failure(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn failures(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }

    /// Prints progress forever. The lines are indented, unlike those that name a phase.
    pub(super) async fn print_progress(&self, total: Option<usize>) {
        let of_total = total.map(|total| format!(" of {total}")).unwrap_or_default();
        let mut before = 0;
        loop {
            let started = Instant::now();
            sleep(PROGRESS_INTERVAL).await;
            let (count, max_ms) = {
                let latency = self.succeeded.lock();
                (latency.count(), latency.percentile_ms(100.0))
            };
            let (per_s, failed) = ((count - before) as f64 / started.elapsed().as_secs_f64(), self.failures());
            note(&format!("  {count}{of_total} requests, {per_s:.0}/s, max latency {max_ms:.0} ms, {failed} failed"));
            before = count;
        }
    }
}

impl Bench<'_> {
    pub(super) async fn measure_requests(&self) -> Result<RequestsReport, BenchError> {
        let writes = self.options.load == BenchLoad::Writes;
        note("connecting");
        let sessions = self.open_sessions().await?;
        let (nodes, token): (Arc<[Server]>, Arc<str>) = (self.servers().into(), self.token.as_str().into());
        let opened =
            (0..self.options.connections as usize).map(|at| HttpConnection::open(&nodes[at % nodes.len()], &token));
        let connections: Vec<HttpConnection> = stream::iter(opened).buffered(IN_FLIGHT).try_collect().await?;
        note(if writes { "changing statuses" } else { "reading" });
        let (started, stats) = (Instant::now(), Arc::new(RequestStats::default()));
        let count = connections.len();
        let rate = self.options.changes_per_s.filter(|rate| *rate > 0);
        let pause = rate.map(|rate| Duration::from_secs_f64(1.0 / f64::from(rate)));
        let mut running = JoinSet::new();
        for (at, connection) in connections.into_iter().enumerate() {
            let due = pause.map(|pause| (started + pause.mul_f64(at as f64), pause.mul_f64(count as f64)));
            let until = started + self.options.duration;
            let target = match &self.population {
                // Unseeded, because a repeated sequence would find its users in the server's caches.
                Some(population) => Target::Random(population.clone(), Sequence(RandomState::new().hash_one(at))),
                None => Target::Own(self.names[at].clone()),
            };
            let (nodes, token, stats) = (nodes.clone(), token.clone(), stats.clone());
            let requester = Requester { connection, nodes, node: at, token, target, writes, due, until, stats };
            running.spawn(requester.run());
        }
        let all = async {
            while let Some(ended) = running.join_next().await {
                ended??;
            }
            Ok::<_, BenchError>(())
        };
        tokio::select! {
            ended = all => ended?,
            () = self.keep_alive(&sessions) => {}
            () = stats.print_progress(None), if self.population.is_some() => {}
        }
        let answered = OperationStats::of(&stats.succeeded.lock(), started.elapsed());
        Ok(RequestsReport { connections: count, answered, refused: stats.failures() })
    }

    /// Gives each connection's own user a session. Returns their paths.
    async fn open_sessions(&self) -> Result<Vec<String>, BenchError> {
        #[derive(Deserialize)]
        struct Opened {
            session: String,
        }
        let opened = self.names.iter().map(|name| async move {
            let path = format!("/v1/users/{name}/sessions");
            let response = self.client.post(&path, &json!({})).await?;
            Ok::<_, BenchError>(format!("{path}/{}", self.client.read::<Opened>(&response)?.session))
        });
        stream::iter(opened).buffered(IN_FLIGHT).try_collect().await
    }

    /// Sends heartbeats forever. Losing a session anyway only affects how the user appears to others.
    async fn keep_alive(&self, sessions: &[String]) {
        let mut beats = interval(HEARTBEAT);
        beats.tick().await;
        loop {
            beats.tick().await;
            let beats = sessions.iter().map(|path| self.client.put(path, &json!({})));
            stream::iter(beats).buffer_unordered(IN_FLIGHT).for_each(|_| ready(())).await;
        }
    }
}

impl Requester {
    /// Connects to the next node that can be reached, as clients do while a node restarts.
    async fn reconnect(&mut self) -> Result<(), SocketError> {
        loop {
            self.node += 1;
            match HttpConnection::open(&self.nodes[self.node % self.nodes.len()], &self.token).await {
                Ok(connection) => {
                    self.connection = connection;
                    return Ok(());
                }
                Err(error) if Instant::now() >= self.until => return Err(error),
                Err(_) => sleep(RECONNECT_AFTER).await,
            }
        }
    }

    async fn run(mut self) -> Result<(), BenchError> {
        let mut number = 0;
        loop {
            let mut started = Instant::now();
            if let Some((due, pause)) = &mut self.due {
                started = *due;
                *due += *pause;
                sleep_until(started.min(self.until)).await;
            }
            if started >= self.until || Instant::now() >= self.until {
                return Ok(());
            }
            number += 1;
            let user = self.target.pick();
            let path = format!("/v1/users/{user}/{}", if self.writes { "status" } else { "presence" });
            let sent = if self.writes {
                let text = format!("{number}:{user}");
                let choice = if number % 2 == 0 { Choice::Away } else { Choice::Dnd };
                let body = serde_json::to_vec(&Setting { text: Some(&text), ..choice.into() }).unwrap_or_default();
                self.connection.send("PUT", &path, body).await
            } else {
                self.connection.send("GET", &path, Vec::new()).await
            };
            if sent.is_err() {
                self.reconnect().await?;
            }
            if sent.is_ok_and(|status| (200..300).contains(&status)) {
                self.stats.record_success(started);
            } else {
                self.stats.record_failure();
            }
        }
    }
}
