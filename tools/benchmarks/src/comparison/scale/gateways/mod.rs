//! Users online on gateways, each watching 44 friends: at rest, as quiet hours start, with changes, and when a gateway or nodes die.

mod client;
mod quorum;
mod timeline;
mod transitions;

use super::{
    super::Plan,
    GatewayPhase,
    cluster::{ScaleCluster, Usage, time_until},
    friends::{CONTACTS, changed_once, start_cluster},
    memory::Baseline,
    pipeline::with_progress,
    probe::Probe,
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
    fs,
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use timeline::{Timeline, WINDOW, percentile_ms};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep, sleep_until},
};

/// Rounded up, so that every node has the same number.
const GATEWAYS_MIN: usize = 12;
/// The target for the RSS of all nodes, from a million users online.
const GB_PER_MILLION: f64 = 8.0;
const SAMPLES: usize = 1_000;
/// The default grace period.
const GRACE: Duration = Duration::from_secs(15);
/// Opening all streams gets this many deadlines.
const OPENING_DEADLINES: u32 = 10;

struct Run<'a> {
    cluster: ScaleCluster<'a>,
    results: &'a mut Results,
    baseline: Baseline,
    /// The users who are online.
    users: usize,
    gateways: usize,
    seen: Arc<Seen>,
    pace: watch::Sender<Option<Duration>>,
    tasks: JoinSet<()>,
}

pub(in super::super) async fn measure(plan: &Plan, results: &mut Results) {
    let (options, stored) = (&plan.scale.friends, plan.scale.users);
    let (users, gateways) =
        (options.online(stored).unwrap_or(stored), GATEWAYS_MIN.next_multiple_of(options.nodes.into()));
    assert!(users >= gateways, "at least {gateways} users must be online");
    let seen = Arc::new(Seen { online: users, sample_step: users.div_ceil(SAMPLES), ..Seen::default() });
    let (cluster, baseline) = start_cluster(plan, stored, results).await;
    let (pace, tasks) = (watch::Sender::default(), JoinSet::new());
    let mut run = Run { cluster, results, baseline, users, gateways, seen, pace, tasks };
    let first = run.open().await;
    if run.has(GatewayPhase::Rest) {
        run.rest().await;
    }
    // Before the changes, whose manual status `away` would hide it.
    if let Some(phase) = [GatewayPhase::QuietHours, GatewayPhase::ScheduledStatuses].into_iter().find(|it| run.has(*it))
    {
        run.cluster.start_probe(plan.scale.partitions);
        run.start_transitions(phase == GatewayPhase::ScheduledStatuses).await;
        run.cluster.probe = Probe::default();
    }
    if run.has(GatewayPhase::Changes) {
        for per_s in &options.gateway_changes_per_s {
            run.change(*per_s).await;
        }
    }
    // Any earlier, its writes would count toward the CPU time per change.
    run.cluster.start_probe(plan.scale.partitions);
    if run.has(GatewayPhase::GatewayDeath) {
        run.kill_gateway(first).await;
    }
    if run.has(GatewayPhase::NodeDeath) {
        run.kill_node().await;
    }
    if run.has(GatewayPhase::QuorumLoss) || run.has(GatewayPhase::QuorumReturn) {
        run.lose_quorum().await;
    }
    run.tasks.shutdown().await;
}

impl Run<'_> {
    fn has(&self, phase: GatewayPhase) -> bool {
        self.cluster.plan.scale.friends.phases.contains(&phase)
    }

    fn users_of(&self, gateway: usize) -> Range<usize> {
        self.users * gateway / self.gateways..self.users * (gateway + 1) / self.gateways
    }

    fn start_gateway(&mut self, index: usize) -> AbortHandle {
        let (users, nodes) = (self.users_of(index), self.cluster.running.clone());
        let (count, seen, pace) = (self.gateways, self.seen.clone(), self.pace.subscribe());
        self.tasks.spawn(Gateway { index, count, users, nodes, seen, pace }.run())
    }

    async fn until_ready(&self, since: Instant) -> Option<Duration> {
        let ready = || self.seen.ready.load(Relaxed);
        let waiting = time_until(since, self.cluster.deadline() * OPENING_DEADLINES, async || ready() == self.users);
        with_progress(waiting, || format!("{} snapshots, {:.0} MB", ready(), self.cluster.total_memory_kb() / 1e3))
            .await
    }

    fn add_count(&mut self, what: &str, count: usize, target: Target) {
        self.results.add(what, Some(count as f64), "", target);
    }

    fn add_usage(&mut self, name: &str, since: &Usage, target: Target) {
        let (nodes, generator) = self.cluster.usage().cores_since(since);
        let each = 100.0 * nodes / self.cluster.nodes.len() as f64;
        self.results.add(format!("{name}: CPU per node"), Some(each), "% of a core", target);
        self.results.add(format!("{name}: CPU of the generator"), Some(100.0 * generator), "% of a core", Target::None);
        let millions = self.users as f64 / 1e6;
        let memory = if millions >= 1.0 { AtMost(millions * GB_PER_MILLION) } else { Target::None };
        self.baseline.report(&self.cluster, name, memory, self.results);
        self.add_count(&format!("{name}: rejected requests"), self.seen.errors.swap(0, Relaxed), Target::None);
    }

    /// Returns the first gateway.
    async fn open(&mut self) -> AbortHandle {
        self.add_count("users online on gateways", self.users, Target::None);
        let (started, usage, first) = (Instant::now(), self.cluster.usage(), self.start_gateway(0));
        (1..self.gateways).for_each(|index| drop(self.start_gateway(index)));
        let took = self.until_ready(started).await.expect("the streams did not open");
        let target = AtMost(900.0 * (self.users as f64 / 1e6).max(1.0));
        self.results.add_time(format!("all {} users have their snapshot after", self.users), Some(took), target);
        self.add_usage("opening", &usage, Target::None);
        let watches = self.cluster.try_metric("rollcall_watches").await.map(|watches| watches as f64);
        self.results.add("opening: watches", watches, "", AtLeast((self.users * CONTACTS) as f64));
        sleep(self.cluster.plan.settling).await;
        first
    }

    async fn rest(&mut self) {
        let usage = self.cluster.usage();
        sleep(self.cluster.plan.time).await;
        self.add_usage("at rest", &usage, AtMost(10.0));
    }

    async fn change(&mut self, per_s: u32) {
        let (name, seconds) = (format!("{per_s} changes/s"), self.cluster.plan.scale.sockets.steady_seconds);
        let (phase, usage) = (self.cluster.start_phase().await, self.cluster.usage());
        let mut timeline = Timeline::start(&self.cluster);
        let mut latency = Histogram::<u64>::new(3).expect("a histogram");
        *lock(&self.seen.latency) = Some(latency.clone());
        self.pace.send_replace(Some(Duration::from_secs(1) / per_s));
        let begun = Instant::now();
        for window in 1..=seconds.div_ceil(WINDOW.as_secs()) {
            let end = seconds.min(window * WINDOW.as_secs());
            sleep_until(begun + Duration::from_secs(end)).await;
            let window = lock(&self.seen.latency).replace(Histogram::new_from(&latency)).expect("a histogram");
            timeline.add(&self.cluster, end, &window);
            latency += window;
        }
        self.pace.send_replace(None);
        let sent = self.seen.changes_sent.swap(0, Relaxed);
        let used: Vec<Duration> = self.cluster.usage().node_times_since(&usage).collect();
        self.add_usage(&name, &usage, Target::None);
        self.add_count(&format!("{name}: changes sent"), sent, Target::None);
        for (whose, time) in [("the busiest node", used.iter().max().copied()), ("all nodes", Some(used.iter().sum()))]
        {
            let each = time.map(|time| time.as_secs_f64() * 1e6 / sent as f64);
            self.results.add(format!("{name}: CPU time of {whose} per change"), each, "µs", Target::None);
        }
        self.check_samples(&name).await;
        latency += lock(&self.seen.latency).take().expect("a histogram");
        timeline.report(&name, self.results);
        if let Some(file) = &self.cluster.plan.scale.friends.timeline {
            fs::write(file, &timeline.table).unwrap_or_else(|error| eprintln!("{}: {error}", file.display()));
        }
        self.results.add(
            format!("{name}: deliveries"),
            Some(latency.len() as f64 / seconds as f64),
            "/s",
            Target::None,
        );
        for (percent, target) in [(50.0, Target::None), (99.0, AtMost(200.0)), (100.0, Target::None)] {
            self.results.add(
                format!("{name}: latency p{percent}"),
                Some(percentile_ms(&latency, percent)),
                "ms",
                target,
            );
        }
        self.cluster.add_elections(phase, &name, Target::None, self.results).await;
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
                let is_true = |(n, version): (usize, &Option<u64>)| {
                    version.is_some_and(|version| read["presences"][n]["version"] == version)
                };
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
        let waiting = time_until(started, self.cluster.deadline() * 2, have_ended);
        let ended = with_progress(waiting, || "waiting for the gateway's sessions to end".into()).await;
        self.results.add_time(
            format!("{name}: its users are offline after"),
            ended,
            AtMost(GRACE.as_secs_f64() + 90.0),
        );
        self.cluster.end_phase(phase, name, [AtMost(2.0), Target::None], self.results).await;
        let once = changed_once(&self.cluster, &gone, started_ms, "offline").await;
        self.add_count(&format!("{name}: offline exactly once"), once, AtLeast(gone.len() as f64));
        self.start_gateway(0);
        self.until_ready(Instant::now()).await.expect("the streams did not open");
        self.check_samples("the gateway is back").await;
    }

    async fn kill_node(&mut self) {
        let (name, seen) = ("a node dies", self.seen.clone());
        seen.expects_online.store(true, Relaxed);
        [&seen.new_sessions, &seen.resumes, &seen.stale].iter().for_each(|count| count.store(0, Relaxed));
        let gateways = self.cluster.metric("rollcall_gateways").await;
        assert_eq!(gateways, Some(self.gateways), "the gateways that the nodes report");
        let killed = self.cluster.kill(&[self.cluster.nodes.len() - 1]);
        self.cluster.probe.mark(killed);
        let are_back =
            async || seen.resumes.load(Relaxed) > 0 && self.cluster.try_metric("rollcall_gateways").await == gateways;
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
        self.baseline.report(&self.cluster, name, Target::None, self.results);
        self.add_count(&format!("{name}: stale presences at sampled watchers"), seen.stale.load(Relaxed), Target::None);
        self.add_count(&format!("{name}: sessions lost"), seen.new_sessions.load(Relaxed), AtMost(0.0));
        self.add_count(&format!("{name}: users shown offline"), seen.shown_offline.load(Relaxed), AtMost(0.0));
    }
}
