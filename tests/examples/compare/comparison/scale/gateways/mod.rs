//! All users online on twelve gateways, each watching 44 friends: at rest, with changes, and when a gateway or a node dies.

mod client;

use super::{
    super::Plan,
    cluster::{NODES, ScaleCluster, Usage, time_until},
    friends::{CONTACTS, offline_once, start_cluster},
    pipeline::PROGRESS_INTERVAL,
    results::{
        Results,
        Target::{self, AtLeast, AtMost},
    },
    sockets::lock,
};
use client::{Gateway, Seen};
use hdrhistogram::Histogram;
use rollcall_tests::now_ms;
use serde_json::json;
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

const GATEWAYS: usize = 12;
const SAMPLES: usize = 1_000;
/// The default grace period.
const GRACE: Duration = Duration::from_secs(15);
/// Opening all streams gets this many deadlines.
const OPENING_DEADLINES: u32 = 10;

struct Run<'a> {
    cluster: ScaleCluster<'a>,
    results: &'a mut Results,
    users: usize,
    seen: Arc<Seen>,
    pace: watch::Sender<Option<Duration>>,
    tasks: JoinSet<()>,
}

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let users = plan.scale.users;
    assert!(users > 2 * CONTACTS, "--users must be more than {}", 2 * CONTACTS);
    let seen = Arc::new(Seen { sample_step: users.div_ceil(SAMPLES), ..Seen::default() });
    let mut run = Run {
        cluster: start_cluster(plan, users).await,
        results,
        users,
        seen,
        pace: watch::Sender::default(),
        tasks: JoinSet::new(),
    };
    let first = run.open().await;
    run.rest().await;
    run.cluster.start_probe(plan.scale.partitions);
    run.change().await;
    run.kill_gateway(first).await;
    run.kill_node().await;
    run.tasks.shutdown().await;
}

impl Run<'_> {
    fn users_of(&self, gateway: usize) -> Range<usize> {
        self.users * gateway / GATEWAYS..self.users * (gateway + 1) / GATEWAYS
    }

    fn start_gateway(&mut self, index: usize) -> AbortHandle {
        let (users, nodes) = (self.users_of(index), self.cluster.running.clone());
        self.tasks.spawn(Gateway { index, users, nodes, seen: self.seen.clone(), pace: self.pace.subscribe() }.run())
    }

    async fn until_ready(&self, since: Instant) -> Option<Duration> {
        let mut reported = Instant::now();
        let is_ready = async || {
            let ready = self.seen.ready.load(Relaxed);
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                eprintln!("  {ready} snapshots, {:.0} MB", self.cluster.total_memory_kb() / 1e3);
            }
            ready == self.users
        };
        time_until(since, self.cluster.deadline() * OPENING_DEADLINES, is_ready).await
    }

    fn add_count(&mut self, what: &str, count: usize, target: Target) {
        self.results.add(what, Some(count as f64), "", target);
    }

    fn add_usage(&mut self, name: &str, since: &Usage, target: Target) {
        let (nodes, generator) = self.cluster.usage().cores_since(since);
        self.results.add(format!("{name}: CPU per node"), Some(100.0 * nodes / NODES as f64), "% of a core", target);
        self.results.add(format!("{name}: CPU of the generator"), Some(100.0 * generator), "% of a core", Target::None);
        self.results.add(
            format!("{name}: memory of all nodes"),
            Some(self.cluster.total_memory_kb() / 1e6),
            "GB",
            AtMost(12.0),
        );
        self.add_count(&format!("{name}: rejected requests"), self.seen.errors.swap(0, Relaxed), Target::None);
    }

    /// Returns the first gateway.
    async fn open(&mut self) -> AbortHandle {
        self.results.add(
            "all offline: memory of all nodes",
            Some(self.cluster.total_memory_kb() / 1e6),
            "GB",
            Target::None,
        );
        let (started, usage, first) = (Instant::now(), self.cluster.usage(), self.start_gateway(0));
        (1..GATEWAYS).for_each(|index| drop(self.start_gateway(index)));
        let took = self.until_ready(started).await.expect("the streams did not open");
        self.results.add_time(format!("all {} users have their snapshot after", self.users), Some(took), AtMost(900.0));
        self.add_usage("opening", &usage, Target::None);
        assert_eq!(
            self.cluster.metric("rollcall_watches").await,
            Some(self.users * CONTACTS),
            "the watches that the nodes report"
        );
        first
    }

    async fn rest(&mut self) {
        sleep(self.cluster.plan.settling * 3).await;
        let usage = self.cluster.usage();
        sleep(self.cluster.plan.time * 3).await;
        self.add_usage("at rest", &usage, AtMost(10.0));
    }

    async fn change(&mut self) {
        let options = &self.cluster.plan.scale.sockets;
        let (name, seconds) = (format!("{} changes/s", options.gateway_changes_per_s), options.steady_seconds);
        let (phase, usage) = (self.cluster.start_phase().await, self.cluster.usage());
        *lock(&self.seen.latency) = Histogram::new(3).ok();
        self.pace.send_replace(Some(Duration::from_secs(GATEWAYS as u64) / options.gateway_changes_per_s));
        sleep(Duration::from_secs(seconds)).await;
        self.pace.send_replace(None);
        self.add_usage(&name, &usage, Target::None);
        self.check_samples(&name).await;
        let latency = lock(&self.seen.latency).take().expect("a histogram");
        self.results.add(
            format!("{name}: deliveries"),
            Some(latency.len() as f64 / seconds as f64),
            "/s",
            Target::None,
        );
        for (percent, target) in [(50.0, Target::None), (99.0, AtMost(200.0)), (100.0, Target::None)] {
            self.results.add(
                format!("{name}: latency p{percent}"),
                Some(latency.value_at_percentile(percent) as f64),
                "ms",
                target,
            );
        }
        self.cluster.end_phase(phase, &name, [Target::None; 2], self.results).await;
    }

    /// Waits until every sampled watcher has the versions that a read returns.
    async fn check_samples(&mut self, name: &str) {
        let (service, mut wrong) = (
            self.cluster.running.client(0, "reader", "service"),
            Vec::from_iter((0..self.users).step_by(self.seen.sample_step)),
        );
        let are_true = async || {
            while let Some(watcher) = wrong.last() {
                let held = lock(&self.seen.samples).get(watcher).cloned().unwrap_or_default();
                let read =
                    service.post("/v1/presence/query", json!({"users": Vec::from_iter(held.keys())})).await.json();
                let is_true = |(n, version): (usize, &u64)| *version > 0 && read["presences"][n]["version"] == *version;
                if held.len() != CONTACTS || !held.values().enumerate().all(is_true) {
                    return false;
                }
                wrong.pop();
            }
            true
        };
        let checked = time_until(Instant::now(), self.cluster.deadline(), are_true).await;
        self.results.add_time(
            format!("{name}: every sampled watcher has the true state, verified after"),
            checked,
            Target::None,
        );
    }

    /// Drops a gateway's socket without a close frame, as the kernel does for a killed process. Then starts that gateway again.
    async fn kill_gateway(&mut self, first: AbortHandle) {
        let (name, gone) = ("a gateway dies", self.users_of(0));
        let (phase, started, started_ms) = (self.cluster.start_phase().await, Instant::now(), now_ms());
        first.abort();
        let have_ended = async || self.cluster.metric("rollcall_sessions").await == Some(self.users - gone.len());
        let ended = time_until(started, self.cluster.deadline() * 2, have_ended).await;
        self.results.add_time(
            format!("{name}: its users are offline after"),
            ended,
            AtMost(GRACE.as_secs_f64() + 90.0),
        );
        self.cluster.end_phase(phase, name, [AtMost(2.0), Target::None], self.results).await;
        let once = offline_once(&self.cluster, &gone, started_ms).await;
        self.add_count(&format!("{name}: offline exactly once"), once, AtLeast(gone.len() as f64));
        self.start_gateway(0);
        self.until_ready(Instant::now()).await.expect("the streams did not open");
        self.check_samples("the gateway is back").await;
    }

    async fn kill_node(&mut self) {
        let (name, seen) = ("a node dies", self.seen.clone());
        seen.expects_online.store(true, Relaxed);
        [&seen.new_sessions, &seen.resumes].iter().for_each(|count| count.store(0, Relaxed));
        let gateways = self.cluster.metric("rollcall_gateways").await;
        assert_eq!(gateways, Some(GATEWAYS), "the gateways that the nodes report");
        let killed = self.cluster.kill(&[NODES - 1]);
        self.cluster.probe.mark(killed);
        let are_back =
            async || seen.resumes.load(Relaxed) > 0 && self.cluster.metric("rollcall_gateways").await == gateways;
        let resumed = time_until(killed, self.cluster.deadline(), are_back).await;
        self.results.add_time(format!("{name}: its gateways have resumed after"), resumed, Target::None);
        self.cluster.until_writable(killed).await;
        self.results.add_time(
            format!("{name}: writes resume after"),
            self.cluster.probe.resumed().map(|at| at - killed),
            AtMost(3.0),
        );
        let ready = self.until_ready(killed).await;
        self.results.add_time(format!("{name}: their streams have a new snapshot after"), ready, Target::None);
        // Sessions that the resume has not kept would end by then.
        sleep((GRACE + self.cluster.plan.settling).saturating_sub(killed.elapsed())).await;
        self.check_samples(name).await;
        self.results.add_time(
            format!("{name}: longest wait for a write"),
            Some(self.cluster.probe.take_longest()),
            Target::None,
        );
        self.results.add(format!("{name}: memory of the largest node"), self.cluster.memory_mib(), "MiB", Target::None);
        self.add_count(&format!("{name}: sessions lost"), seen.new_sessions.load(Relaxed), AtMost(0.0));
        self.add_count(&format!("{name}: users shown offline"), seen.shown_offline.load(Relaxed), AtMost(0.0));
    }
}
