//! Durable changes on three nodes, beside etcd with three members: how many a second, and what one costs.

use super::{
    Build, Plan,
    disk::syncs_per_s,
    nodes::{LONG_SESSION_TTL_MS, Nodes},
    pace::drive,
    references::etcd::Etcd,
    table::{Metric, Table},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Writes per user beyond the length of a full history. Being random, they leave the users at different distances from their next trim.
const SURPLUS_WRITES: usize = 96;

fn per_s(connections: usize) -> Metric {
    let what = format!("write throughput, {connections} connections");
    Metric { what, unit: "/s", beside: "etcd" }
}

fn latency(percentile: &str, connections: usize) -> Metric {
    let what = format!("{percentile} write latency, {connections} connections");
    Metric { what, unit: "ms", beside: "etcd" }
}

/// Changes as fast as they are answered, each to a random one of the stored users.
pub(super) async fn writes(plan: &Plan, table: &mut Table) {
    for build in plan.builds() {
        writes_of(build, plan, table).await;
    }
    let syncs = Metric { what: "fsync rate of the disk".into(), unit: "/s", beside: "" };
    table.ours(&syncs, syncs_per_s(plan.time.min(Duration::from_secs(2))));
    if plan.alone {
        return;
    }
    let Some(etcd) = Etcd::start().await else { return };
    etcd.preload(*plan.connections.last().expect("a number"), plan.stored_users).await;
    for connections in &plan.connections {
        let putters = etcd.connect(*connections, plan.stored_users).await;
        let begun = Instant::now();
        let times = drive(putters, 0, plan.time).await;
        table.theirs(&per_s(*connections), times.count() / begun.elapsed().as_secs_f64());
        table.theirs(&latency("p50", *connections), times.percentile_ms(50.0));
        table.theirs(&latency("p99", *connections), times.percentile_ms(99.0));
    }
}

async fn writes_of(build: Build<'_>, plan: &Plan, table: &mut Table) {
    let duration = format!("{}s", plan.time.as_secs());
    let history = plan.full_history.map(|entries| entries.to_string());
    let mut settings = vec![("presence.session_ttl_ms", LONG_SESSION_TTL_MS)];
    settings.extend(history.as_deref().map(|entries| ("limits.history_entries", entries)));
    let nodes = Nodes::start_with(build, 3, plan, &settings).await;
    let (users, preloading) = (plan.stored_users.to_string(), *plan.connections.last().expect("a number"));
    nodes.bench(&["--load", "sessions", "--users", &users, "--keep", "--connections", &preloading.to_string()]).await;
    let write = async |connections: usize| {
        let count = connections.to_string();
        let args = ["--load", "writes", "--users", &users, "--reuse", "--connections", &count, "--duration", &duration];
        nodes.bench(&args).await
    };
    let mut missing = plan.full_history.map_or(0, |entries| (entries + SURPLUS_WRITES) * plan.stored_users);
    while missing > 0 {
        eprintln!("  filling the histories: {missing} writes left");
        missing = missing.saturating_sub(write(preloading).await.figure("/answered/count") as usize);
    }
    for connections in &plan.connections {
        let (terms, reads) = (nodes.terms().await, nodes.disk_reads().await);
        let done = write(*connections).await;
        let what = format!("disk reads per 1,000 writes and node, {connections} connections");
        let reads = (nodes.disk_reads().await - reads) as f64 / 3.0;
        table.add(build, &Metric { what, unit: "", beside: "" }, 1_000.0 * reads / done.figure("/answered/count"));
        let what = format!("elections and leadership transfers, {connections} connections");
        table.add(build, &Metric { what, unit: "", beside: "" }, (nodes.terms().await - terms) as f64);
        table.add(build, &per_s(*connections), done.figure("/answered/per_s"));
        table.add(build, &latency("p50", *connections), done.figure("/answered/p50_ms"));
        table.add(build, &latency("p99", *connections), done.figure("/answered/p99_ms"));
        assert!(done.figure("/refused") == 0.0, "writes were rejected");
    }
}

/// Changes at a fixed rate, with 20 friends who are told of each.
pub(super) async fn changes(plan: &Plan, table: &mut Table) {
    const FRIENDS: usize = 20;
    let Plan { people, changes_per_s, .. } = *plan;
    let cost = Metric {
        what: format!("cluster CPU time per write, {changes_per_s}/s, {FRIENDS} friends each"),
        unit: "ms",
        beside: "etcd",
    };
    let half = Metric { what: format!("p50 write latency, {changes_per_s}/s"), unit: "ms", beside: "etcd" };
    let [people, rate, friends] = [people, changes_per_s, FRIENDS].map(|n| n.to_string());
    let duration = format!("{}s", plan.time.as_secs());
    let nodes = Nodes::start(3, plan).await;
    let args = ["--users", &people, "--friends", &friends, "--changes-per-s", &rate, "--duration", &duration];
    let done = nodes.bench(&args).await;
    let used = done.phase("changing statuses").used;
    table.ours(&cost, used.as_secs_f64() * 1_000.0 / done.figure("/acknowledged/count"));
    table.ours(&half, done.figure("/acknowledged/p50_ms"));
    drop(nodes);
    if plan.alone {
        return;
    }
    let Some(etcd) = Etcd::start().await else { return };
    let putters = etcd.connect(plan.connections[0], plan.people).await;
    let before = etcd.used();
    let times = drive(putters, changes_per_s, plan.time).await;
    table.theirs(&cost, (etcd.used() - before).as_secs_f64() * 1_000.0 / times.count());
    table.theirs(&half, times.percentile_ms(50.0));
}

/// Nodes that nobody uses.
pub(super) async fn idle(plan: &Plan, table: &mut Table) {
    let share = Metric { what: "CPU usage of an idle node".into(), unit: "% of a core", beside: "etcd" };
    let memory = Metric { what: "memory of an empty node".into(), unit: "MiB", beside: "" };
    for build in plan.builds() {
        let nodes = Nodes::start_with(build, 3, plan, &[]).await;
        table.add(build, &share, idling(plan.time, || nodes.used()).await / 3.0);
        drop(nodes);
        let node = Nodes::start_with(build, 1, plan, &[]).await;
        table.add(build, &memory, node.memory_kib() as f64 / 1_024.0);
    }
    if plan.alone {
        return;
    }
    if let Some(etcd) = Etcd::start().await {
        sleep(plan.settling).await;
        table.theirs(&share, idling(plan.time, || etcd.used()).await / 3.0);
    }
}

/// The share of a core that is used meanwhile, in percent.
async fn idling(time: Duration, used: impl Fn() -> Duration) -> f64 {
    let (begun, before) = (Instant::now(), used());
    sleep(time).await;
    100.0 * (used() - before).as_secs_f64() / begun.elapsed().as_secs_f64()
}
