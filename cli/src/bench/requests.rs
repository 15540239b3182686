//! The HTTP workloads: each connection sends one request at a time, for its own user.
//!
//! Owns the writes and the reads. With a rate, each connection follows a schedule, and latency is measured from the scheduled
//! time even if the previous response was late. Each user has a session, so that a status change is visible to friends.

use super::{
    Bench, BenchError, IN_FLIGHT,
    report::{OperationStats, RequestsReport},
};
use crate::{command_line::BenchLoad, connect::note, latency::Latency};
use futures::{StreamExt as _, TryStreamExt as _, future::ready, stream};
use parking_lot::Mutex;
use rollcall_client::{Choice, HttpConnection, Server, Setting, SocketError};
use serde::Deserialize;
use serde_json::json;
use std::{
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

/// One connection and its schedule.
struct Requester {
    connection: HttpConnection,
    nodes: Arc<[Server]>,
    /// The current node, as an index into `nodes`.
    node: usize,
    token: Arc<str>,
    user: String,
    writes: bool,
    /// When the first request is due, and the interval. If `None`, each request follows the previous response.
    due: Option<(Instant, Duration)>,
    until: Instant,
    stats: Arc<RequestStats>,
}

#[derive(Default)]
struct RequestStats {
    succeeded: Mutex<Latency>,
    failed: AtomicU64,
}

impl Bench<'_> {
    pub(super) async fn measure_requests(&self) -> Result<RequestsReport, BenchError> {
        let writes = self.options.load == BenchLoad::Writes;
        note("connecting");
        let sessions = self.open_sessions().await?;
        let token =
            self.credentials.service_during(self.options.duration).map_err(rollcall_client::ClientError::from)?;
        let (nodes, token): (Arc<[Server]>, Arc<str>) = (self.servers().into(), token.into());
        let opened = (0..self.names.len()).map(|at| HttpConnection::open(&nodes[at % nodes.len()], &token));
        let connections: Vec<HttpConnection> = stream::iter(opened).buffered(IN_FLIGHT).try_collect().await?;
        note(if writes { "changing statuses" } else { "reading" });
        let (started, stats) = (Instant::now(), Arc::new(RequestStats::default()));
        let count = connections.len();
        let rate = self.options.changes_per_s.filter(|rate| *rate > 0);
        let pause = rate.map(|rate| Duration::from_secs_f64(1.0 / f64::from(rate)));
        let mut running = JoinSet::new();
        for (at, (connection, user)) in connections.into_iter().zip(&self.names).enumerate() {
            let due = pause.map(|pause| (started + pause.mul_f64(at as f64), pause.mul_f64(count as f64)));
            let until = started + self.options.duration;
            let (nodes, token, user, stats) = (nodes.clone(), token.clone(), user.clone(), stats.clone());
            let requester = Requester { connection, nodes, node: at, token, user, writes, due, until, stats };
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
        }
        let answered = OperationStats::of(&stats.succeeded.lock(), started.elapsed());
        Ok(RequestsReport { connections: count, answered, refused: stats.failed.load(Ordering::Relaxed) })
    }

    /// Gives each user a session. Returns their paths.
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
        let path = format!("/v1/users/{}/{}", self.user, if self.writes { "status" } else { "presence" });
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
            let sent = if self.writes {
                let text = format!("{number}:{}", self.user);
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
                let us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
                self.stats.succeeded.lock().record(us);
            } else {
                self.stats.failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}
