//! A cluster of the scale scenario, with its probe. Unlike in tests, a wait that times out returns `None` instead of panicking.

use super::{
    super::{
        Plan,
        disk::taken_kib,
        nodes::{LONG_SESSION_TTL_MS, bench_command, figures},
    },
    pipeline::with_progress,
    probe::Probe,
    results::{Results, Target},
};
use rollcall_tests::{
    Client, ClusterPlan, Endpoints, Launch, NodeHost, ProcessCluster, StatusAnswer, cpu_time, program, resident_kib,
};
use serde_json::Value;
use std::{
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};

pub(super) const NODES: usize = 3;
/// The pause between two checks of a condition, and so the resolution of measured times.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The default filter, and the modules that log planned leadership transfers and purges. Neither the status nor a metric counts them.
pub(super) const LOG_FILTER: &str = "warn,openraft=error,rollcall=info,rollcall_cluster::membership::reconciler=debug,\
    openraft::engine::handler::log_handler=info";
/// The log message of a planned transfer.
const TRANSFER_MESSAGE: &str = "transferred leadership";
/// A setup that is slower than this many requests per second is abandoned.
const SETUP_RATE_MIN: u64 = 200;
/// Marks kept data as complete. It has the addresses of each node, which a later run must use again.
const REUSABLE_FILE: &str = "addresses";

pub(super) struct ScaleCluster<'a> {
    pub(super) plan: &'a Plan,
    pub(super) probe: Probe,
    pub(super) nodes: ProcessCluster,
    /// The nodes that the probe and other HTTP clients use.
    pub(super) running: Endpoints,
    /// For each node, a plain HTTP address that leads to its client port. Empty unless the nodes use TLS.
    pub(super) tunnels: Vec<String>,
    /// The `http.ops_listen` of each node. Empty if it is not set.
    pub(super) ops_addresses: Vec<String>,
    /// Where data and logs are kept.
    kept: Option<PathBuf>,
    /// Whether the nodes started on the data of an earlier run.
    pub(super) is_reused: bool,
}

/// The CPU time of the running nodes and of this process at one moment.
pub(super) struct Usage {
    at: Instant,
    nodes: Vec<Duration>,
    generator: Duration,
}

impl Usage {
    /// The cores that the nodes and this process have used on average. The same nodes must have run throughout.
    pub(super) fn cores_since(&self, earlier: &Self) -> (f64, f64) {
        let cores = |used: Duration| used.div_duration_f64(self.at - earlier.at);
        (cores(self.node_times_since(earlier).sum()), cores(self.generator - earlier.generator))
    }

    /// The CPU time that each node has used.
    pub(super) fn node_times_since(&self, earlier: &Self) -> impl Iterator<Item = Duration> {
        self.nodes.iter().zip(&earlier.nodes).map(|(now, before)| *now - *before)
    }
}

/// The counters at the start of a phase.
pub(super) struct PhaseStart {
    terms: Option<u64>,
    transfers: u64,
}

/// Checks `condition` until it holds. Returns the time from `since`, or `None` once `deadline` has passed.
pub(super) async fn time_until(
    since: Instant,
    deadline: Duration,
    mut condition: impl AsyncFnMut() -> bool,
) -> Option<Duration> {
    let waiting = async {
        while !condition().await {
            sleep(POLL_INTERVAL).await;
        }
        since.elapsed()
    };
    timeout(deadline.saturating_sub(since.elapsed()), waiting).await.ok()
}

/// A number in the output of `rollcall bench`, by its path.
pub(super) fn number(output: &Value, path: &str) -> Option<f64> {
    output.pointer(path)?.as_f64()
}

/// Nodes with default settings, except that sessions need no heartbeats.
pub(super) fn cluster_plan(nodes: usize, partitions: u16) -> ClusterPlan {
    ProcessCluster::plan(nodes)
        .set("cluster.partitions", partitions)
        .set("presence.session_ttl_ms", LONG_SESSION_TTL_MS)
        .set("log.filter", LOG_FILTER)
}

/// The addresses of the nodes whose data is kept in a directory, if it was marked as reusable.
pub(super) fn reusable_places(kept: &Path) -> Option<Vec<NodeHost>> {
    let place = |line: &str| {
        let (http, peer) = line.split_once(' ').expect("two addresses");
        NodeHost { http: http.into(), peer: peer.into(), ..NodeHost::here() }
    };
    Some(fs::read_to_string(kept.join(REUSABLE_FILE)).ok()?.lines().map(place).collect())
}

impl<'a> ScaleCluster<'a> {
    fn new(plan: &'a Plan, nodes: ProcessCluster, kept: Option<PathBuf>, is_reused: bool) -> Self {
        let (probe, running) = (Probe::default(), Endpoints::of(&nodes));
        Self { plan, probe, nodes, running, tunnels: Vec::new(), ops_addresses: Vec::new(), kept, is_reused }
    }

    /// Starts prepared nodes without a probe, and waits until they have settled. Their logs are saved in `kept`.
    pub(super) async fn start_prepared(plan: &'a Plan, mut nodes: ProcessCluster, kept: Option<PathBuf>) -> Self {
        (0..nodes.len()).for_each(|at| nodes.awake(at));
        let cluster = Self::new(plan, nodes, kept, false);
        let check = || {
            let has_exited = |at| cluster.nodes.node(at).output().is_closed();
            assert!(!(0..cluster.nodes.len()).any(has_exited), "a node did not start");
            "waiting for the cluster to settle".to_owned()
        };
        let settled = with_progress(cluster.until_settled(Instant::now(), cluster.deadline()), check).await;
        settled.expect("the cluster did not settle");
        cluster
    }

    /// Starts three nodes with default settings, except that sessions need no heartbeats.
    pub(super) async fn start(plan: &'a Plan, name: &str, partitions: u16) -> Self {
        let mut cluster = Self::start_unprobed(plan, name, partitions, &[]).await;
        cluster.start_probe(partitions);
        cluster
    }

    /// Like [`start`](Self::start), with these settings changed and no probe. Starts on kept data that was marked as reusable.
    pub(super) async fn start_unprobed(plan: &'a Plan, name: &str, partitions: u16, settings: &[(&str, &str)]) -> Self {
        let kept = plan.scale.keep.as_ref().map(|all| std::path::absolute(all.join(name)).expect("a path"));
        let reused = kept.as_deref().and_then(reusable_places);
        let is_reused = reused.is_some();
        eprintln!("starting the cluster for {name}{}", if is_reused { " on kept data" } else { "" });
        if let Some((all, kept)) = plan.scale.keep.as_ref().zip(kept.as_ref()).filter(|_| !is_reused) {
            let created = fs::create_dir_all(all).and_then(|()| fs::create_dir(kept));
            created.unwrap_or_else(|error| panic!("{}: {error}", kept.display()));
        }
        let place = |n| NodeHost { data: kept.as_ref().map(|kept| kept.join(format!("n{n}"))), ..NodeHost::here() };
        let mut places: Vec<NodeHost> = (1..=NODES + 1).map(place).collect();
        for (place, earlier) in places.iter_mut().zip(reused.into_iter().flatten()) {
            (place.http, place.peer) = (earlier.http, earlier.peer);
        }
        let usual = cluster_plan(NODES, partitions).on(places);
        let launch = settings.iter().fold(usual, |launch, (name, value)| launch.set(name, value));
        let nodes = if is_reused {
            // Recovering a large store can take longer than `start` waits.
            let mut nodes = launch.prepare().await;
            (0..NODES).for_each(|at| nodes.awake(at));
            nodes.await_formed(plan.scale.deadline()).await;
            nodes
        } else {
            launch.start().await
        };
        if let Some(kept) = &kept {
            for key in ["auth.key", "cluster.key"] {
                fs::copy(nodes.keys.join(key), kept.join(key)).expect("a copy of the key");
            }
        }
        Self::new(plan, nodes, kept, is_reused)
    }

    fn http_address(&self, at: usize) -> &String {
        self.tunnels.get(at).unwrap_or(&self.nodes.node(at).address)
    }

    fn http_addresses(&self) -> Vec<String> {
        self.nodes.running().into_iter().map(|at| self.http_address(at).clone()).collect()
    }

    /// Where a node serves its health checks and metrics.
    pub(super) fn ops_address(&self, at: usize) -> &String {
        self.ops_addresses.get(at).unwrap_or(self.http_address(at))
    }

    fn admin(&self, at: usize) -> Client {
        Client::new(self.http_address(at), "the-admin", self.running.token("the-admin", "admin"))
    }

    fn ops_client(&self, at: usize) -> Client {
        Client::new(self.ops_address(at), "the-admin", self.running.token("the-admin", "admin"))
    }

    pub(super) fn start_probe(&mut self, partitions: u16) {
        self.probe = Probe::start(&self.running, partitions);
    }

    /// Lets later runs start on the kept data, if there is any.
    pub(super) fn mark_reusable(&self) {
        let Some(kept) = &self.kept else { return };
        let line = |at| format!("{} {}\n", self.nodes.node(at).address, self.nodes.peer(at));
        fs::write(kept.join(REUSABLE_FILE), (0..self.nodes.len()).map(line).collect::<String>())
            .expect("a writable directory");
    }

    pub(super) fn deadline(&self) -> Duration {
        self.plan.scale.deadline()
    }

    /// Starts `rollcall bench` on the running nodes. Its progress goes to standard error.
    pub(super) fn spawn_bench(&self, options: &str) -> Child {
        let urls: Vec<String> = self.nodes.addresses().iter().map(|address| format!("http://{address}")).collect();
        let options = format!("{options} --connections {}", self.plan.scale.connections);
        let mut command = bench_command(&self.plan.load, &urls, &options.split(' ').collect::<Vec<_>>());
        command.arg("--auth-key").arg(self.nodes.keys.join("auth.key")).stderr(Stdio::inherit());
        command.spawn().expect("failed to start the binary")
    }

    /// The output of a benchmark that should take at most `seconds`, or `null`.
    pub(super) async fn bench(&self, options: &str, seconds: u64) -> Value {
        let deadline = Duration::from_secs(seconds) + self.deadline();
        timeout(deadline, figures(&mut self.spawn_bench(options))).await.unwrap_or_default()
    }

    /// Creates users with a session each, and returns the output of the benchmark.
    pub(super) async fn populate(&self, users: usize, contacts: usize, history: usize) -> Value {
        let options = format!("--load sessions --keep --users {users} --contacts {contacts} --history {history}");
        self.bench(&options, (users * (1 + contacts + history)) as u64 / SETUP_RATE_MIN).await
    }

    /// A client command, such as `status`, directed at a node.
    pub(super) fn client_command(&self, name: &str, at: usize) -> Command {
        let mut command = command(name);
        command.arg("--url").arg(format!("http://{}", self.nodes.node(at).address));
        command.arg("--auth-key").arg(self.nodes.keys.join("auth.key"));
        command
    }

    /// Kills nodes with `kill -9`. The probe goes on with the others, if there are any. Returns the time of the first signal.
    pub(super) fn kill(&mut self, victims: &[usize]) -> Instant {
        victims.iter().for_each(|at| self.save_log(*at));
        let killed = Instant::now();
        victims.iter().for_each(|at| self.nodes.kill9(*at));
        if !self.nodes.running().is_empty() {
            self.running.set(self.http_addresses());
        }
        killed
    }

    /// Starts a killed node, and fails unless the cluster settles.
    pub(super) async fn restart(&mut self, at: usize) {
        let started = Instant::now();
        self.nodes.awake(at);
        let ready = self.until_ready(started, &[at]).await.expect("the restarted node did not become ready");
        let settled = self.until_settled(started, self.deadline() * 2).await.expect("the cluster did not settle");
        eprintln!("  {} is ready {ready:.1?} after its restart, and leads after {settled:.1?}", self.nodes.name(at));
    }

    /// The time from `since` until these started nodes are ready. The probe then uses all nodes again.
    pub(super) async fn until_ready(&self, since: Instant, started: &[usize]) -> Option<Duration> {
        for at in started {
            let client = self.ops_client(*at);
            let is_ready = async || client.try_send("GET", "/readyz", &[], None).await.is_ok_and(|r| r.status == 200);
            time_until(since, self.deadline(), is_ready).await?;
        }
        self.running.set(self.http_addresses());
        Some(since.elapsed())
    }

    /// The time from `since` until every partition has acknowledged a write.
    pub(super) async fn until_writable(&self, since: Instant) -> Option<Duration> {
        time_until(since, self.deadline(), async || self.probe.has_written_since(since)).await
    }

    /// The time from `since` until the running nodes have loaded their users into memory.
    pub(super) async fn until_resident(&self, since: Instant) -> Option<Duration> {
        time_until(since, self.deadline(), async || self.metric("rollcall_replicas_loading").await.unwrap_or(0) == 0)
            .await
    }

    /// Kills all nodes, and starts them with a changed launch. Returns when the cluster is at rest.
    pub(super) async fn relaunch_all(&mut self, change: impl Fn(Launch) -> Launch) {
        let all = self.nodes.running();
        self.kill(&all);
        for at in &all {
            self.nodes.relaunch(*at, &change);
            self.nodes.awake(*at);
        }
        self.until_ready(Instant::now(), &all).await.expect("the nodes did not become ready");
        self.until_settled(Instant::now(), self.deadline()).await.expect("the cluster did not settle");
        self.until_resident(Instant::now()).await.expect("the users were not loaded");
    }

    /// The time from `since` until no replica moves, leaders are balanced, and every replica is in sync.
    ///
    /// Writes never stop, so a replica is in sync if it has applied what was committed at the previous check.
    pub(super) async fn until_settled(&self, since: Instant, deadline: Duration) -> Option<Duration> {
        let members: Vec<&str> = (0..self.nodes.len()).map(|at| self.nodes.name(at)).collect();
        let admin = self.admin(0);
        let mut previous: Option<StatusAnswer> = None;
        let is_settled = async || {
            let status = StatusAnswer::ask(&admin).await;
            let settled = status.as_ref().zip(previous.as_ref()).is_some_and(|(status, previous)| {
                status.formed_after_faults(&members, &members).is_ok() && has_applied(status, previous)
            });
            previous = status;
            settled
        };
        time_until(since, deadline, is_settled).await
    }

    /// The sum of the terms of all partitions, once each has a leader.
    pub(super) async fn terms(&self) -> Option<u64> {
        let (admin, mut terms) = (self.admin(*self.nodes.running().first()?), None);
        let are_known = async || {
            let status = StatusAnswer::ask(&admin).await;
            terms = status.and_then(|status| status.terms());
            terms.is_some()
        };
        time_until(Instant::now(), self.deadline(), are_known).await;
        terms
    }

    /// The planned transfers of partitions that the running processes have logged.
    fn transfers(&self) -> u64 {
        self.count_log_lines(|line| line.contains(TRANSFER_MESSAGE) && !line.contains("placement")) as u64
    }

    /// The matching lines that the running processes have logged.
    pub(super) fn count_log_lines(&self, matches: impl Fn(&str) -> bool) -> usize {
        let of = |at| self.nodes.node(at).output().to_string().lines().filter(|line| matches(line)).count();
        self.nodes.running().into_iter().map(of).sum()
    }

    /// The sum of a metric without labels over the running nodes, or `None` if they do not have it.
    pub(super) async fn metric(&self, name: &str) -> Option<usize> {
        sum_metric(&self.scrape().await.expect("a node did not return its metrics"), name)
    }

    /// Like [`metric`](Self::metric), and also `None` if a node does not respond.
    pub(super) async fn try_metric(&self, name: &str) -> Option<usize> {
        sum_metric(&self.scrape().await?, name)
    }

    async fn scrape(&self) -> Option<Vec<String>> {
        let mut pages = Vec::new();
        for at in self.nodes.running() {
            let reply = self.ops_client(at).try_send("GET", "/metrics", &[], None).await;
            pages.push(reply.ok().filter(|reply| reply.status == 200)?.body);
        }
        Some(pages)
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = u32> {
        self.nodes.running().into_iter().map(|at| self.nodes.node(at).process())
    }

    pub(super) fn usage(&self) -> Usage {
        let nodes = self.processes().map(cpu_time).collect();
        Usage { at: Instant::now(), nodes, generator: cpu_time(std::process::id()) }
    }

    /// The resident memory of all running nodes in KB.
    pub(super) fn total_memory_kb(&self) -> f64 {
        self.processes().map(resident_kib).sum::<u64>() as f64 * 1.024
    }

    /// Starts a phase in which no node restarts.
    pub(super) async fn start_phase(&self) -> PhaseStart {
        let start = PhaseStart { terms: self.terms().await, transfers: self.transfers() };
        self.probe.take_longest();
        start
    }

    /// Reports the probe's longest wait, and the new terms.
    pub(super) async fn end_phase(&self, start: PhaseStart, name: &str, targets: [Target; 2], results: &mut Results) {
        let [wait, unplanned] = targets;
        results.add_time(format!("{name}: longest wait for a write"), Some(self.probe.take_longest()), wait);
        self.add_elections(start, name, unplanned, results).await;
    }

    /// Reports the new terms. A planned transfer takes one term, so the others are unplanned.
    pub(super) async fn add_elections(&self, start: PhaseStart, name: &str, unplanned: Target, results: &mut Results) {
        let terms = self.terms().await.zip(start.terms).map(|(after, before)| after.saturating_sub(before));
        let transfers = self.transfers().saturating_sub(start.transfers);
        results.add(format!("{name}: new terms from planned transfers"), Some(transfers as f64), "", Target::None);
        let others = terms.map(|terms| terms.saturating_sub(transfers) as f64);
        results.add(format!("{name}: new terms from unplanned elections"), others, "", unplanned);
    }

    /// The size of a node's data directory in KB.
    pub(super) fn disk_kb(&self, at: usize) -> f64 {
        taken_kib(&self.nodes.node(at).data) as f64 * 1.024
    }

    /// The mean size of the data directories in KB.
    pub(super) fn mean_disk_kb(&self) -> f64 {
        (0..self.nodes.len()).map(|at| self.disk_kb(at)).sum::<f64>() / self.nodes.len() as f64
    }

    /// The resident memory of the largest node in MiB, or `None` if a node has exited.
    pub(super) fn memory_mib(&self) -> Option<f64> {
        let of = |at| {
            Some(self.nodes.node(at)).filter(|node| !node.output().is_closed()).map(|node| resident_kib(node.process()))
        };
        let all: Option<Vec<u64>> = self.nodes.running().into_iter().map(of).collect();
        all?.into_iter().max().map(|kib| kib as f64 / 1_024.0)
    }

    /// Appends the output of a node's process to its kept log. Prints it if the process exited by itself.
    fn save_log(&self, at: usize) {
        let (name, output) = (self.nodes.name(at), self.nodes.node(at).output());
        if output.is_closed() {
            eprintln!("{name} EXITED unexpectedly:\n{output}");
        }
        let Some(kept) = &self.kept else { return };
        let file = OpenOptions::new().create(true).append(true).open(kept.join(format!("{name}.log")));
        if let Err(error) = file.and_then(|mut file| writeln!(file, "{output}")) {
            eprintln!("failed to save the log of {name}: {error}");
        }
    }
}

impl Drop for ScaleCluster<'_> {
    fn drop(&mut self) {
        self.nodes.running().into_iter().for_each(|at| self.save_log(at));
    }
}

/// A command of the measured binary. Only its errors are shown.
pub(super) fn command(name: &str) -> Command {
    let mut command = Command::new(program());
    command.arg(name).env_remove("ROLLCALL_TOKEN").stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
    command
}

fn sum_metric(pages: &[String], name: &str) -> Option<usize> {
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok();
    pages.iter().map(|page| page.lines().find_map(value)).sum::<Option<f64>>().map(|sum| sum as usize)
}

/// Whether every replica has applied what was committed in the `earlier` status.
fn has_applied(status: &StatusAnswer, earlier: &StatusAnswer) -> bool {
    status.partitions().iter().zip(earlier.partitions()).all(|(row, earlier)| {
        let (committed, applied) = (earlier["committed"].as_u64(), row["applied"].as_object());
        committed.is_some() && applied.is_some_and(|applied| applied.values().all(|index| index.as_u64() >= committed))
    })
}
