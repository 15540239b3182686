//! Measures what a join costs in a room with a webhook, in a room without one, and with a previous binary.
//!
//! In a cycle, all users join their rooms and then leave them. The webhook receives every join before the first leave, so none is
//! skipped. CPU time, proposals and disk writes are summed over all nodes, and are for one join together with its leave.

use super::meter::{Meter, allow_files, at_percent, micros_each};
use futures::{StreamExt, future::join, stream};
use rollcall_tests::{
    Client, Endpoints, FORMING_MAX, ProcessCluster, Receiver, Socket, eventually, request,
    room_events::{RoomChange, RoomModel, Seat, webhook_setting},
};
use serde_json::json;
use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};
use tokio::time::sleep;

const USERS: usize = 200;
const USERS_PER_ROOM: usize = 5;
const ROOMS_PER_USER: usize = 5;
/// How many joins are in flight at once.
const CONCURRENCY: [usize; 2] = [1, 64];
/// Every case is measured this often, in turn with the others, so that a change of the machine's speed affects all alike.
const PASSES: usize = 2;
/// After this long without a proposal, the work of a measurement counts as finished.
const QUIET: Duration = Duration::from_secs(2);
const STATE_UPDATES_PER_USER: usize = 100;
/// The prefix of the rooms that the webhook names.
const HOOKED: &str = "call";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// A previous `rollcall` binary, as the reference.
    #[arg(long)]
    previous: PathBuf,
    /// How long each of the twelve measurements lasts.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
}

/// When the receiver first saw each user who is present.
#[derive(Debug, Default)]
struct Arrivals(Mutex<HashMap<Seat, Instant>>);

impl Arrivals {
    fn lock(&self) -> MutexGuard<'_, HashMap<Seat, Instant>> {
        self.0.lock().expect("the receiver has not panicked")
    }

    fn apply(&self, change: &RoomChange) {
        if change.present {
            self.lock().entry(change.seat()).or_insert_with(Instant::now);
        } else {
            self.lock().remove(&change.seat());
        }
    }

    async fn until_present(&self, count: usize) {
        eventually("the webhook catches up", async || (self.lock().len() == count).then_some(())).await;
    }
}

/// The sums of one case.
#[derive(Debug, Default)]
struct Totals {
    latencies: Vec<Duration>,
    webhook_latencies: Vec<Duration>,
    joining: Duration,
    cpu: Duration,
    proposals: u64,
    disk_bytes: u64,
}

/// A cluster with connected users.
struct Target {
    cluster: ProcessCluster,
    admins: Vec<Client>,
    sockets: Vec<Socket>,
    meter: Meter,
}

impl Target {
    async fn start(program: Option<&Path>, webhooks: &str) -> Self {
        // Idle sockets are not read, so they would miss pings.
        let plan = ProcessCluster::plan(3).set("webhooks", webhooks).set("presence.ping_interval_ms", 3_600_000);
        let mut cluster = plan.prepare().await;
        for at in 0..cluster.len() {
            cluster.relaunch(at, |mut launch| {
                launch.program = program.map(Path::to_owned);
                launch
            });
            cluster.awake(at);
        }
        cluster.get_ready();
        cluster.await_formed(FORMING_MAX).await;
        let (endpoints, mut sockets) = (Endpoints::of(&cluster), Vec::new());
        for user in 0..USERS {
            sockets.push(
                Socket::connect(&endpoints.address(user), &endpoints.room_token(&format!("u{user}")), "watch=none")
                    .await,
            );
        }
        let admins = (0..cluster.len()).map(|at| cluster.admin(at)).collect();
        let meter = Meter::of((0..cluster.len()).map(|at| cluster.node(at).process()).collect()).await;
        Self { cluster, admins, sockets, meter }
    }

    async fn proposals(&self) -> u64 {
        let mut sum = 0;
        for admin in &self.admins {
            sum += counter(&admin.get("/metrics").await.body, "rollcall_proposals_total ");
        }
        sum
    }

    fn disk_bytes(&self) -> u64 {
        let io = |at| std::fs::read_to_string(format!("/proc/{}/io", self.cluster.node(at).process())).expect("Linux");
        (0..self.cluster.len()).map(|at| counter(&io(at), "write_bytes: ")).sum()
    }

    /// Waits until proposals have stopped, and returns their number. Gives up if background work never lets them stop.
    async fn quiet_proposals(&self) -> u64 {
        let mut count = self.proposals().await;
        for _ in 0..5 {
            sleep(QUIET).await;
            if std::mem::replace(&mut count, self.proposals().await) == count {
                break;
            }
        }
        count
    }

    /// Makes every user send `join` or `leave` for each of their rooms. Returns when each was sent, and its latency.
    async fn all_send(&mut self, kind: &str, prefix: &str, concurrency: usize) -> Vec<(Seat, Instant, Duration)> {
        let users = stream::iter(self.sockets.iter_mut().enumerate()).map(|(user, socket)| async move {
            let mut timings = Vec::new();
            for index in 0..ROOMS_PER_USER {
                let (room, sent) = (room_of(prefix, user, index), Instant::now());
                let response = request(socket, json!({"type": kind, "room": room})).await.expect("a response");
                assert_ne!(response["type"], "error", "{response}");
                timings.push(((room, format!("u{user}")), sent, sent.elapsed()));
            }
            timings
        });
        users.buffer_unordered(concurrency).concat().await
    }

    /// Runs cycles for `duration`, and adds their cost to `totals`.
    async fn measure(&mut self, case: &Case, duration: Duration, arrivals: &Arrivals, totals: &mut Totals) {
        let (proposals, disk_bytes) = (self.proposals().await, self.disk_bytes());
        let (cpu, began) = (self.meter.read(), Instant::now());
        while began.elapsed() < duration {
            let joining = Instant::now();
            let joins = self.all_send("join", case.prefix, case.concurrency).await;
            totals.joining += joining.elapsed();
            totals.latencies.extend(joins.iter().map(|(_, _, latency)| *latency));
            if case.prefix == HOOKED {
                arrivals.until_present(joins.len()).await;
                let arrived = arrivals.lock();
                totals.webhook_latencies.extend(joins.iter().map(|(seat, sent, _)| arrived[seat] - *sent));
            }
            self.all_send("leave", case.prefix, case.concurrency).await;
            arrivals.until_present(0).await;
        }
        totals.proposals += self.quiet_proposals().await - proposals;
        totals.cpu += self.meter.since(&cpu);
        totals.disk_bytes += self.disk_bytes() - disk_bytes;
    }

    /// Returns whether state updates in rooms with a webhook cause no more proposals than an idle cluster makes.
    async fn state_is_not_replicated(&mut self, arrivals: &Arrivals) -> bool {
        self.all_send("join", HOOKED, CONCURRENCY[1]).await;
        arrivals.until_present(USERS * ROOMS_PER_USER).await;
        let (before, began) = (self.quiet_proposals().await, Instant::now());
        let updates = stream::iter(self.sockets.iter_mut().enumerate());
        let updates = updates.for_each_concurrent(CONCURRENCY[1], |(user, socket)| async move {
            for cursor in 0..STATE_UPDATES_PER_USER {
                let frame = json!({"type": "state", "room": room_of(HOOKED, user, 0), "state": {"cursor": cursor}});
                assert_eq!(request(socket, frame).await.expect("a response")["type"], "ok");
            }
        });
        updates.await;
        sleep(QUIET).await;
        let (after, window) = (self.proposals().await, began.elapsed());
        sleep(window).await;
        let (busy, idle) = (after - before, self.proposals().await - after);
        let updates = USERS * STATE_UPDATES_PER_USER;
        println!(
            "{updates} state updates in rooms with a webhook: {busy} proposals in {window:.1?}; {idle} while idle"
        );
        busy <= idle
    }
}

fn room_of(prefix: &str, user: usize, index: usize) -> String {
    format!("{prefix}-{index}-{}", user / USERS_PER_ROOM)
}

/// The number on the line that starts with `prefix`.
fn counter(text: &str, prefix: &str) -> u64 {
    let value = text.lines().find_map(|line| line.strip_prefix(prefix)?.parse().ok());
    value.unwrap_or_else(|| panic!("no {prefix} in {text}"))
}

/// One row of the results.
struct Case {
    name: &'static str,
    /// The index of its cluster.
    target: usize,
    prefix: &'static str,
    concurrency: usize,
}

fn print_row(case: &Case, mut totals: Totals) {
    let joins = totals.latencies.len();
    let percentiles = |latencies: &mut Vec<Duration>| {
        latencies.sort_unstable();
        let [p50, p99] = [50, 99].map(|percent| at_percent(latencies, percent).as_secs_f64() * 1_000.0);
        if latencies.is_empty() { "-".to_owned() } else { format!("{p50:.2} / {p99:.2}") }
    };
    println!(
        "| {} | {} | {joins} | {:.0} | {} | {:.0} | {:.3} | {:.0} | {} |",
        case.name,
        case.concurrency,
        joins as f64 / totals.joining.as_secs_f64(),
        percentiles(&mut totals.latencies),
        micros_each(totals.cpu, joins),
        totals.proposals as f64 / joins as f64,
        totals.disk_bytes as f64 / joins as f64,
        percentiles(&mut totals.webhook_latencies),
    );
}

/// Prints the results. Returns whether state updates stayed out of Raft.
pub(crate) async fn run(options: Options) -> bool {
    allow_files(USERS * 4);
    let previous = options.previous.canonicalize().expect("the previous binary");
    let (arrivals, folder) = (Arc::new(Arrivals::default()), tempfile::tempdir().expect("a folder"));
    let arriving = arrivals.clone();
    let receiver = Receiver::start(move |_, body| {
        RoomChange::all_in(body).iter().for_each(|change| arriving.apply(change));
        true
    })
    .await;
    let fields = [r#"events = ["rooms"]"#, &format!(r#"rooms = ["{HOOKED}-*"]"#)];
    let webhooks = webhook_setting(&receiver, folder.path(), &fields);
    let mut targets: [Target; 2] =
        join(Target::start(None, &webhooks), Target::start(Some(&previous), "[]")).await.into();
    eventually("the first sync", async || RoomModel::of(&receiver).is_synced.then_some(())).await;

    let mut rows = Vec::new();
    for concurrency in CONCURRENCY {
        for (name, target, prefix) in
            [("previous binary", 1, "chat"), ("no webhook", 0, "chat"), ("webhook", 0, HOOKED)]
        {
            rows.push((Case { name, target, prefix, concurrency }, Totals::default()));
        }
    }
    for _ in 0..PASSES {
        for (case, totals) in &mut rows {
            targets[case.target].measure(case, Duration::from_secs(options.seconds), &arrivals, totals).await;
        }
    }
    println!(
        "CPU time, proposals and disk writes are per join and its leave, over all three nodes. Latencies are p50 / p99."
    );
    println!(
        "| room | in flight | joins | joins/s | latency, ms | CPU, µs | proposals | disk, bytes | to the webhook, ms |"
    );
    println!("|---|---|---|---|---|---|---|---|---|");
    rows.into_iter().for_each(|(case, totals)| print_row(&case, totals));
    targets[0].state_is_not_replicated(&arrivals).await
}
