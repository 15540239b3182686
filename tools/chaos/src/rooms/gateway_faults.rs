//! Counts false and lost exits of a large gateway's users, through `kill -9` of its node and then of its process.
//!
//! Users are numbered and leave in that order, so one number says who is gone.

use super::gateway_process::{GatewayProcess, Plan};
use rollcall_tests::{
    Client, ProcessCluster, Receiver, eventually_within,
    room_events::{RoomChange, RoomModel, webhook_setting},
};
use serde_json::json;
use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

/// How long a step may take until the receiver and fresh reads have the truth.
const STEP_MAX: Duration = Duration::from_secs(600);
/// The rooms in one query.
const SAMPLE_ROOMS: u64 = 500;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Options {
    /// The number of streams. One in a hundred leaves during each kill.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..=200_000))]
    streams: u64,
    /// The number of rooms.
    #[arg(long, default_value_t = 25_000, value_parser = clap::value_parser!(u64).range(1..))]
    rooms: u64,
    /// The setting `presence.grace_ms`.
    #[arg(long, default_value_t = 15_000)]
    grace_ms: u64,
    /// How long the restarted gateway waits for its users before it sends `synced`, in seconds. All must have joined by then.
    #[arg(long, default_value_t = 90)]
    window: u64,
}

#[derive(Default)]
struct Backend {
    model: RoomModel,
    /// The users with a lower number have left.
    gone: u64,
    false_exits: BTreeSet<String>,
}

fn lock(backend: &Mutex<Backend>) -> MutexGuard<'_, Backend> {
    backend.lock().expect("the receiver has not panicked")
}

fn number(user: &str) -> u64 {
    user[1..].parse().expect("a numbered user")
}

struct Checker {
    options: Options,
    backend: Arc<Mutex<Backend>>,
    service: Client,
}

impl Checker {
    /// Reads some rooms. Returns whether all are fresh and right, and how many are fresh but lack members.
    async fn read(&self, gone: u64) -> (bool, usize) {
        let Options { streams, rooms, .. } = self.options;
        let sample: Vec<u64> = (0..rooms).step_by(rooms.div_ceil(SAMPLE_ROOMS) as usize).collect();
        let query = json!({"rooms": Vec::from_iter(sample.iter().map(|room| format!("call-{room}")))});
        let reply = self.service.try_send("POST", "/v1/rooms/query", &[], Some(&query)).await;
        let Some(body) = reply.ok().filter(|reply| reply.status == 200).map(|reply| reply.json()) else {
            return (false, 0);
        };
        let (mut is_right, mut incomplete) = (true, 0);
        for (room, found) in sample.into_iter().zip(body["rooms"].as_array().expect("rooms")) {
            let expected = (room..streams).step_by(rooms as usize).filter(|user| *user >= gone).count() as u64;
            is_right &= found["stale"] == false && found["total"] == expected;
            incomplete += usize::from(found["stale"] == false && found["total"].as_u64() < Some(expected));
        }
        (is_right, incomplete)
    }

    /// Waits until the receiver and reads have had the truth for a grace period. Returns whether nothing was wrong meanwhile.
    async fn step(&self, name: &str) -> bool {
        let (began, mut right_since, mut incomplete_reads) = (Instant::now(), None, 0);
        loop {
            sleep(Duration::from_secs(1)).await;
            let gone = lock(&self.backend).gone;
            let (is_right, incomplete) = self.read(gone).await;
            incomplete_reads += incomplete;
            let Backend { model, false_exits, .. } = &*lock(&self.backend);
            let lost = model.present.iter().filter(|(_, user)| number(user) < gone).count();
            let missing = self.options.streams - gone - (model.present.len() - lost) as u64;
            right_since = (is_right && lost == 0 && missing == 0).then(|| right_since.unwrap_or_else(Instant::now));
            let settled = right_since.filter(|since| since.elapsed() > Duration::from_millis(self.options.grace_ms));
            if settled.is_some() || began.elapsed() > STEP_MAX {
                let outcome = settled.map_or("NOT settled".into(), |at| format!("settled after {:.0?}", at - began));
                let false_exits = false_exits.len() + model.freed_by_sync.len();
                println!(
                    "{name}: {outcome}; {false_exits} false exits so far, {lost} of {gone} exits lost, {missing} users missing, {incomplete_reads} incomplete fresh reads"
                );
                return settled.is_some() && false_exits == 0 && incomplete_reads == 0;
            }
        }
    }
}

/// Returns whether no exit was false or lost, and no fresh read lacked a member.
pub(crate) async fn run(program: &Path, options: Options) -> bool {
    println!("{options:?}");
    let Options { streams, rooms, grace_ms, window } = options;
    let (backend, folder) = (Arc::<Mutex<Backend>>::default(), tempfile::tempdir().expect("a folder"));
    let shared = backend.clone();
    let receiver = Receiver::start(move |_, body| {
        let Backend { model, gone, false_exits } = &mut *lock(&shared);
        model.apply(body);
        let exits = RoomChange::all_in(body).into_iter().filter(|change| !change.present);
        false_exits.extend(exits.map(|exit| exit.user).filter(|user| number(user) >= *gone));
        true
    })
    .await;
    let webhooks = webhook_setting(&receiver, folder.path(), &[r#"events = ["rooms"]"#, r#"rooms = ["call-*"]"#]);
    let plan = ProcessCluster::plan(3).set("cluster.partitions", 32).set("presence.grace_ms", grace_ms);
    let mut cluster = plan.set("webhooks", webhooks).start().await;
    let checker = Checker { options, backend: backend.clone(), service: cluster.service(1) };
    let mut plan = Plan {
        nodes: cluster.addresses(),
        token: checker.service.token.clone(),
        resume: None,
        users: 0..streams,
        rooms,
    };
    let began = Instant::now();
    let mut gateway = GatewayProcess::start(program, &plan).await;
    eventually_within(STEP_MAX, "all users are reported", async || {
        (lock(&backend).model.present.len() as u64 == streams).then_some(())
    })
    .await;
    println!("all users were reported present after {:.0?}", began.elapsed());
    cluster
        .until_status(1, "the first node holds the gateway", |status| {
            status.0["nodes"][0]["gateways"][0]["streams"] == streams
        })
        .await;
    // Grace periods pause after a cluster start, which would hide false exits.
    sleep_until(began + Duration::from_millis(4 * grace_ms)).await;

    cluster.kill9(0);
    lock(&backend).gone = streams / 100;
    gateway.close_below(streams / 100).await;
    let mut holds = checker.step("kill -9 of the node").await;

    (plan.nodes, plan.users) = (cluster.addresses(), streams / 50..streams);
    plan.resume = Some((gateway.resume.clone(), Duration::from_secs(window)));
    lock(&backend).gone = plan.users.start;
    drop(gateway);
    let restart = async {
        let (began, gateway) = (Instant::now(), GatewayProcess::start(program, &plan).await);
        println!("the new process has joined after {:.0?} of its {window} s", began.elapsed());
        gateway
    };
    let (gateway, has_held) = tokio::join!(restart, checker.step("kill -9 of the gateway, and a restart"));
    holds &= has_held;

    lock(&backend).gone = streams;
    drop(gateway);
    checker.step("kill -9 of the gateway for good").await && holds
}
