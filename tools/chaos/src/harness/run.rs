//! Runs a chaos plan from the start of the cluster to the verdict.

use super::{
    ChaosPlan, FaultKind, Injected, PlannedFault, Report, Schedule, TTL_MS,
    gateway_rooms::GatewayRooms,
    heartbeats::Heartbeats,
    host::{
        equipment::{FaultEquipment, NotRun},
        network::FaultyNetwork,
    },
    inject::{self, Active},
    members::ClusterMembers,
    preload,
    schedule::FaultRound,
};
use rollcall_tests::{
    Endpoints, PARTITIONS, ProcessCluster, StatusAnswer,
    history::{
        GroupLoad, Guarantees, History, Observed, ObservedPlan, Phase, Record, RecordedWatcher, Recorder,
        sample_process, sample_roles,
    },
    invariants::check,
};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

/// The setting `presence.grace_ms`: how long a connection may be lost before its session ends. It is shorter than the longest pause.
const GRACE_MS: u64 = 5_000;
/// The interval between heartbeats. It is less than half of [`TTL_MS`].
const HEARTBEAT_MS: u64 = 2_500;
/// The setting `limits.history_entries`. It is large, since the checks look for every write of the run.
const HISTORY: usize = 200_000;
/// The number of acknowledged writes before the first fault, and again after the last.
const LOAD: usize = 200;
/// How often a write without an answer is sent, always with the same idempotency key.
const ATTEMPTS_MAX: u32 = 3;
/// After this many rounds comes a pause without faults. Some guarantees start with the end of a fault and can only be checked if no other
/// fault follows at once.
const CALM_EVERY: usize = 6;
/// How long writes continue in such a pause after the time allowed for healing.
const CALM_WRITES: Duration = Duration::from_secs(2);
/// The interval between two records of which node leads which partition.
const LOOK: Duration = Duration::from_millis(500);
/// The time limit for the status in such a record.
const STATUS_MAX: Duration = Duration::from_secs(1);
/// How many places are prepared before the run for nodes that join later: this many, and one more per `SECONDS_A_PLACE` seconds of the run.
/// `PLACES_MAX` is the most that one subnet has addresses for.
const SPARE_PLACES: usize = 8;
const SECONDS_A_PLACE: u64 = 15;
const PLACES_MAX: usize = 250;

/// Runs a plan and checks the result.
///
/// # Panics
/// If the cluster does not form, or the load does not start.
pub(crate) async fn run(plan: &ChaosPlan) -> Report {
    let more = usize::try_from(plan.lasting.as_secs() / SECONDS_A_PLACE).unwrap_or(PLACES_MAX);
    let spare = if plan.kinds.iter().any(|kind| kind.takes_a_place()) { SPARE_PLACES + more } else { 0 };
    let (equipment, kinds, not_run) =
        FaultEquipment::make(&plan.kinds, (plan.nodes + spare).min(PLACES_MAX), plan.preload);
    let mut cluster = ProcessCluster::plan(plan.nodes)
        .on(equipment.places())
        .set("presence.grace_ms", GRACE_MS)
        .set("presence.session_ttl_ms", TTL_MS)
        .set("presence.heartbeat_ms", HEARTBEAT_MS)
        .set("limits.history_entries", HISTORY);
    let mut rooms = None;
    if plan.room_gateways > 0 {
        let host = equipment.network.as_ref().map_or_else(|| "127.0.0.1".into(), FaultyNetwork::host);
        cluster = cluster.set("webhooks", rooms.insert(GatewayRooms::listen(&host).await).setting());
    }
    let mut cluster = cluster.prepare().await;
    for at in 0..cluster.len() {
        if let Some(bytes) = plan.resident_bytes.filter(|_| at % 2 == 0) {
            cluster.relaunch(at, |launch| launch.set("limits.resident_bytes", bytes));
        }
        cluster.awake(at);
    }
    tokio::task::block_in_place(|| cluster.get_ready());
    let addresses: Vec<(String, String)> =
        (0..cluster.len()).map(|at| (cluster.name(at).to_owned(), cluster.node(at).address.clone())).collect();
    let mut guarantees = guarantees(plan);
    guarantees.required_faults =
        BTreeSet::from_iter(kinds.iter().map(|kind| kind.recorded().to_owned())).into_iter().collect();
    let recorder = Recorder::new(guarantees, &addresses);
    let mut endpoints = Endpoints::of(&cluster);
    endpoints.has_gateways = true;
    let mut members = ClusterMembers::new(cluster, recorder, endpoints);
    if let Err(why) = members.whole("the start").await {
        members.fail(why);
    }
    if let Err(why) = preload::create(&members, plan.preload).await {
        members.fail(why);
    }
    Running { plan, rooms, equipment, members, injected: Vec::new() }.run(&kinds, not_run).await
}

/// The guarantees that the run is checked by: its settings, and the default times multiplied by the slack.
fn guarantees(plan: &ChaosPlan) -> Guarantees {
    let usual = Guarantees::default();
    Guarantees {
        ttl_us: TTL_MS * 1_000,
        grace_us: GRACE_MS * 1_000,
        failover_us: usual.failover_us * plan.slack,
        delivery_us: usual.delivery_us * plan.slack,
        heal_us: usual.heal_us * plan.slack,
        batch_us: usual.batch_us * plan.slack,
        load_min: LOAD,
        // In the end one node may hold all client sockets, while it held only its share in the beginning. A group member has two.
        fds_slack: usual.fds_slack
            + (plan.writers + plan.heartbeats + 2 * plan.group_members + 2 * plan.room_gateways + plan.nodes + 1)
                as u64,
        ..usual
    }
}

struct Running<'a> {
    plan: &'a ChaosPlan,
    rooms: Option<GatewayRooms>,
    // Fields are dropped in this order: the nodes must end before their networks and disks are removed.
    members: ClusterMembers,
    equipment: FaultEquipment,
    injected: Vec<Injected>,
}

impl Running<'_> {
    async fn run(mut self, kinds: &[FaultKind], not_run: Vec<NotRun>) -> Report {
        let (recorder, endpoints) = (self.members.recorder.clone(), self.members.endpoints.clone());
        let over = Arc::new(AtomicBool::new(false));
        let looking = tokio::spawn(look(recorder.clone(), endpoints.clone(), over.clone()));
        let load = ObservedPlan {
            users: self.plan.writers,
            watchers: self.plan.nodes,
            pace: self.plan.pace,
            attempts_max: ATTEMPTS_MAX,
            ..ObservedPlan::default()
        };
        let heartbeats =
            Heartbeats::begin(&recorder, &endpoints, self.plan.heartbeats, Duration::from_millis(HEARTBEAT_MS));
        let watcher = RecordedWatcher::new(&recorder, &endpoints, "heartbeats-w", ("the-service", "service"), 0);
        let watcher = watcher.watching(&heartbeats.users);
        let watching = tokio::spawn(watcher.clone().run(over.clone()));
        let groups = (self.plan.group_members >= 2)
            .then(|| GroupLoad::begin(&recorder, &endpoints, self.plan.group_members, self.plan.seed));
        if let Some(rooms) = &mut self.rooms {
            rooms.begin(&endpoints, self.plan.room_gateways, PARTITIONS);
        }
        let observed = Observed::begin(&recorder, &endpoints, &load).await;
        observed.more(LOAD + LOAD / 2).await;
        self.sample(Phase::Before).await;
        let users = observed.users().to_vec();
        self.passes(kinds, &users).await;
        // Users who fall silent now must be shown offline everywhere in the end.
        heartbeats.only_stay();
        observed.falls_silent();
        observed.more(LOAD).await;
        sleep(self.calm().max(self.death())).await;
        self.sample(Phase::After).await;
        if let Some(groups) = groups {
            groups.settle().await;
        }
        if let Some(rooms) = self.rooms.take() {
            let (findings, has_resumed) = rooms.settle(&endpoints).await;
            self.members.findings.extend(findings);
            self.members.failures.extend((!has_resumed).then(|| "no gateway in rooms has resumed".into()));
        }
        let names = self.members.names(&self.members.all());
        let guarantees = recorder.look(|history| history.guarantees.clone());
        recorder.push(Record::Guarantees(Guarantees { nodes: names, ..guarantees }));
        let history = observed.settle_with(&heartbeats.users, &[watcher]).await;
        over.store(true, Ordering::Relaxed);
        let ended = [heartbeats.end().await, joined("a watcher", watching).await, joined("a monitor", looking).await];
        self.members.findings.extend(ended.into_iter().filter_map(Result::err));
        self.members.look_for_ended("the end");
        self.members.replicas_are_equal().await;
        self.verify_preloaded().await;
        self.report(not_run, history)
    }

    async fn verify_preloaded(&mut self) {
        // After a failure, some may never have been created.
        if self.plan.preload == 0 || !self.members.failures.is_empty() {
            return;
        }
        match preload::verify(&self.members, self.plan.preload).await {
            Ok(()) => eprintln!("all {} preloaded users are intact", self.plan.preload),
            Err(why) => self.members.find(why),
        }
    }

    fn report(self, not_run: Vec<NotRun>, mut history: History) -> Report {
        let ClusterMembers { findings, failures, .. } = self.members;
        history.findings.extend(findings);
        history.failures.extend(failures);
        let summary = check(&history);
        Report { injected: self.injected, not_run, history, summary }
    }

    /// The time to heal, and then to deliver what is written after that.
    fn calm(&self) -> Duration {
        let bounds = self.members.recorder.look(|history| history.guarantees.heal_us + history.guarantees.delivery_us);
        Duration::from_micros(bounds) + CALM_WRITES
    }

    /// The time within which a dead user must be shown offline to every watcher.
    fn death(&self) -> Duration {
        let guarantees = self.members.recorder.look(|history| history.guarantees.clone());
        Duration::from_micros(guarantees.death_after_outage_us() + guarantees.delivery_us)
    }

    async fn passes(&mut self, kinds: &[FaultKind], users: &[String]) {
        let begun = Instant::now();
        let mut schedule = Schedule::new(kinds, self.plan.overlap, self.plan.seed);
        let mut rounds = 0;
        for number in 0.. {
            let enough = match self.plan.passes {
                Some(passes) => number >= passes,
                None => number > 0 && begun.elapsed() >= self.plan.lasting,
            };
            if enough || kinds.is_empty() {
                return;
            }
            for round in schedule.pass() {
                let places = round.steps.iter().filter(|step| step.kind.takes_a_place()).count();
                if self.members.cluster.len() + places > self.equipment.nodes() {
                    eprintln!("  no slot is left for a joining node: ending the run");
                    return;
                }
                if rounds > 0 && rounds % CALM_EVERY == 0 {
                    sleep(self.calm()).await;
                }
                rounds += 1;
                self.round(&round, users).await;
                if self.members.is_over() {
                    return;
                }
            }
        }
    }

    /// Runs one round. If there is a second fault, it starts while the first lasts, and ends after it. The first may then be shorter than
    /// planned.
    async fn round(&mut self, round: &FaultRound, users: &[String]) {
        sleep(Duration::from_millis(round.rest_ms)).await;
        self.members.excused.clear();
        let mut active = Vec::new();
        for step in &round.steps {
            let at = Duration::from_micros(self.members.recorder.now());
            eprintln!("{at:>9.1?} {} {}", step.kind, if active.is_empty() { "" } else { "(overlapping)" });
            match inject::begin(&mut self.members, &self.equipment, *step, users).await {
                Ok(begun) => active.push(begun),
                Err(why) => self.members.fail(format!("{} was not injected: {why}", step.kind)),
            }
            self.hold(step, round.steps.len()).await;
        }
        self.sample(Phase::During).await;
        for (number, active) in active.into_iter().enumerate() {
            if number > 0 {
                self.hold(&round.steps[number], round.steps.len()).await;
            }
            self.end(active).await;
        }
        let names = round.steps.iter().map(|step| step.kind.name()).collect::<Vec<_>>().join(" and ");
        self.members.look_for_ended(&names);
        if let Err(why) = self.members.whole(&names).await {
            self.members.find(why);
        }
    }

    /// Waits for the fault's duration, or for a part of it if the round has several faults.
    async fn hold(&self, step: &PlannedFault, of: usize) {
        let parts = u64::try_from(of).unwrap_or(1);
        sleep(Duration::from_millis(step.hold_ms / parts)).await;
    }

    async fn end(&mut self, active: Active) {
        match inject::end(&mut self.members, &self.equipment, active).await {
            Ok(injected) => self.injected.push(injected),
            Err(why) => self.members.find(why),
        }
    }

    /// Records what resources every sound node uses.
    async fn sample(&self, phase: Phase) {
        let cluster = &self.members.cluster;
        for at in self.members.sound().into_iter().filter(|at| cluster.node(*at).is_running()) {
            let status = timeout(STATUS_MAX, cluster.status(at)).await.ok().flatten();
            let process = cluster.node(at).process();
            sample_process(&self.members.recorder, phase, cluster.name(at), process, status.as_ref());
        }
    }
}

async fn joined(who: &str, task: JoinHandle<()>) -> Result<(), String> {
    task.await.map_err(|why| format!("{who}: {why}"))
}

/// Records which node leads which partition, as every node reports it, until the run is over.
async fn look(recorder: Recorder, endpoints: Endpoints, over: Arc<AtomicBool>) {
    while !over.load(Ordering::Relaxed) {
        for at in 0..endpoints.count() {
            let admin = endpoints.client(at, "the-admin", "admin");
            if let Ok(Some(status)) = timeout(STATUS_MAX, StatusAnswer::ask(&admin)).await {
                sample_roles(&recorder, &recorder.name_of(&admin.address), &status);
            }
        }
        sleep(LOOK).await;
    }
}
