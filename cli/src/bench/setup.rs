//! Creates and deletes a population: sessions, contacts and history.
//!
//! Owns the connections that do so, and the progress lines. A request is retried after a transient error, because a population
//! with gaps would distort every later measurement. Its latency includes the retries.

use super::{
    Bench, BenchError,
    population::Population,
    report::{OperationStats, PopulationReport, StepReport},
    requests::RequestStats,
};
use crate::{command_line::BenchLoad, terminal::note};
use rollcall_client::{HttpConnection, Server, SocketError};
use serde::Deserialize;
use serde_json::json;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout_at},
};

/// How long one request is retried. A failover takes seconds, so a cluster that needs longer is down.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// The delay between two attempts. Short against a failover, and long enough not to add to an overload.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Sessions with a shorter TTL may expire before a large population is complete and measured.
const SHORT_TTL_MS: u64 = 3_600_000;

/// The request that a step sends for each user.
#[derive(Clone, Copy)]
enum Step {
    Session,
    Contacts(usize),
    HistoryEntry(u32),
    Delete,
}

impl Step {
    /// The method, path and body.
    fn request(self, population: &Population, user: usize) -> (&'static str, String, Vec<u8>) {
        let (method, resource, body) = match self {
            Self::Session => ("POST", "/sessions", Ok(b"{}".to_vec())),
            Self::Contacts(count) => {
                ("POST", "/contacts", serde_json::to_vec(&json!({"add": population.contacts(user, count)})))
            }
            Self::HistoryEntry(entry) => ("PUT", "/status", serde_json::to_vec(&population.status(user, entry))),
            Self::Delete => ("DELETE", "", Ok(Vec::new())),
        };
        (method, format!("/v1/users/{}{resource}", population.id(user)), body.unwrap_or_default())
    }
}

/// One connection, opened on demand.
struct Worker {
    connection: Option<HttpConnection>,
    nodes: Arc<[Server]>,
    /// The current node, as an index into `nodes`.
    node: usize,
    token: Arc<str>,
}

impl Worker {
    async fn attempt(&mut self, method: &str, path: &str, body: Vec<u8>) -> Result<u16, SocketError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => HttpConnection::open(&self.nodes[self.node % self.nodes.len()], &self.token).await?,
        };
        let status = connection.send(method, path, body).await?;
        self.connection = Some(connection);
        Ok(status)
    }

    async fn send(&mut self, request: (&str, String, Vec<u8>), stats: &RequestStats) -> Result<(), BenchError> {
        let (method, path, body) = request;
        let started = Instant::now();
        let failed = |reason: String| BenchError::Setup { request: format!("{method} {path}"), reason };
        let mut reason = String::from("no response");
        while started.elapsed() < RETRY_TIMEOUT {
            match timeout_at(started + RETRY_TIMEOUT, self.attempt(method, &path, body.clone())).await {
                Ok(Ok(200..300)) => {
                    stats.record_success(started);
                    return Ok(());
                }
                Ok(Ok(status @ (429 | 500..))) => reason = format!("status {status}"),
                Ok(Ok(status)) => return Err(failed(format!("status {status}"))),
                Ok(Err(error)) => {
                    self.node += 1;
                    reason = error.to_string();
                }
                Err(_) => break,
            }
            stats.record_failure();
            sleep(RETRY_DELAY).await;
        }
        Err(failed(reason))
    }
}

impl Bench<'_> {
    /// Sets the population up as the options say, and then runs the writes or reads on it.
    pub(super) async fn measure_population(&self, population: &Population) -> Result<PopulationReport, BenchError> {
        let (contacts, history) = (self.options.contacts.unwrap_or(0), self.options.history.unwrap_or(0));
        let mut report = PopulationReport { users: population.size, ..PopulationReport::default() };
        if self.options.reuse {
            self.check_kept(population).await?;
        } else {
            self.check_session_ttl(population).await?;
            note("opening sessions");
            report.sessions = Some(self.run_steps(population, &[Step::Session], 1).await?);
        }
        if contacts > 0 {
            note("adding contacts");
            report.contacts = Some(self.run_steps(population, &[Step::Contacts(contacts as usize)], contacts).await?);
        }
        if history > 1 {
            note("writing history");
            // One entry for every user, then the next: real histories grow side by side.
            let steps: Vec<Step> = (1..history).map(Step::HistoryEntry).collect();
            report.history = Some(self.run_steps(population, &steps, 1).await?);
        }
        if self.options.load != BenchLoad::Sessions {
            report.requests = Some(self.measure_requests().await?);
        }
        Ok(report)
    }

    /// Deletes the users that the setup has reached.
    pub(super) async fn delete_population(&self, population: &Population) -> Result<(), BenchError> {
        let mut created = population.clone();
        created.size = self.reached.load(Ordering::Relaxed);
        self.run_steps(&created, &[Step::Delete], 1).await.map(drop)
    }

    /// Fails unless the last user of the population was online once. Users are created in order.
    async fn check_kept(&self, population: &Population) -> Result<(), BenchError> {
        #[derive(Deserialize)]
        struct Presence {
            version: u64,
        }
        let path = format!("/v1/users/{}/presence", population.id(population.size - 1));
        match self.client.read::<Presence>(&self.client.get(&path).await?)?.version {
            0 => Err(BenchError::NotKept { users: population.size }),
            _ => Ok(()),
        }
    }

    /// Warns if sessions expire soon. The user who finds out is not part of the population.
    async fn check_session_ttl(&self, population: &Population) -> Result<(), BenchError> {
        #[derive(Deserialize)]
        struct Opened {
            ttl_ms: u64,
        }
        let user = format!("/v1/users/{}", population.id(usize::MAX));
        let response = self.client.post(&format!("{user}/sessions"), &json!({})).await?;
        self.client.delete(&user).await?;
        let ttl_ms = self.client.read::<Opened>(&response)?.ttl_ms;
        if ttl_ms < SHORT_TTL_MS {
            note(&format!(
                "warning: these users send no heartbeats and go offline after {} s: raise presence.session_ttl_ms",
                ttl_ms / 1_000
            ));
        }
        Ok(())
    }

    /// Runs each step for all users. A request creates `items_each` sessions, contacts or entries.
    async fn run_steps(
        &self,
        population: &Population,
        steps: &[Step],
        items_each: u32,
    ) -> Result<StepReport, BenchError> {
        // After an error a worker moves on, and finally reaches `--url`, which is known to work.
        let mut nodes = self.servers();
        let spread = nodes.len();
        nodes.push(self.client.server().clone());
        let (nodes, token): (Arc<[Server]>, Arc<str>) = (nodes.into(), self.token.as_str().into());
        let worker = |n| Worker { connection: None, nodes: nodes.clone(), node: n % spread, token: token.clone() };
        let mut workers: Vec<Worker> =
            (0..population.size.min(self.options.connections as usize)).map(worker).collect();
        let (started, stats) = (Instant::now(), Arc::new(RequestStats::default()));
        let all = async {
            for step in steps {
                workers = self.run_step(population, *step, std::mem::take(&mut workers), &stats).await?;
            }
            Ok::<_, BenchError>(())
        };
        tokio::select! {
            ended = all => ended?,
            () = stats.print_progress(Some(population.size * steps.len())) => {}
        }
        let time = started.elapsed();
        let answered = OperationStats::of(&stats.succeeded.lock(), time);
        let items_per_s = answered.per_s * f64::from(items_each);
        Ok(StepReport { seconds: time.as_secs_f64(), items_per_s, answered, refused: stats.failures() })
    }

    /// Runs one step for all users, and returns the workers with their open connections.
    async fn run_step(
        &self,
        population: &Population,
        step: Step,
        workers: Vec<Worker>,
        stats: &Arc<RequestStats>,
    ) -> Result<Vec<Worker>, BenchError> {
        let next = Arc::new(AtomicUsize::new(0));
        let mut running = JoinSet::new();
        for mut worker in workers {
            let (population, next, reached, stats) =
                (population.clone(), next.clone(), self.reached.clone(), stats.clone());
            running.spawn(async move {
                loop {
                    let user = next.fetch_add(1, Ordering::Relaxed);
                    if user >= population.size {
                        return Ok::<_, BenchError>(worker);
                    }
                    reached.fetch_max(user + 1, Ordering::Relaxed);
                    worker.send(step.request(&population, user), &stats).await?;
                }
            });
        }
        let mut idle = Vec::new();
        while let Some(ended) = running.join_next().await {
            idle.push(ended??);
        }
        Ok(idle)
    }
}
