//! The large cluster: opening its sessions, write throughput, restarts, and adding a node.

use crate::comparison::{
    Plan,
    scale::{
        Part, ScalePlan,
        cluster::{NODES, ScaleCluster, number},
        results::{
            Results,
            Target::{self, AtLeast, AtMost},
        },
    },
    table::median,
};
use tokio::time::{Instant, sleep, timeout};

/// The users of the reference, who all fit in the CPU caches.
const FEW_USERS: usize = 1_000;
/// The target for opening sessions: a million in six minutes.
const OPENING_S_PER_USER: f64 = 360e-6;
/// The target for the memory of a node: 2 GB.
const MEMORY_MIB: f64 = 1_907.0;
/// Adding a node copies data, so it gets this many deadlines.
const JOIN_DEADLINES: u32 = 5;

pub(crate) async fn measure(plan: &Plan, results: &mut Results) {
    let scale = &plan.scale;
    let mut cluster = ScaleCluster::start(plan, "population", scale.partitions).await;
    let few = FEW_USERS.min(scale.users);
    let mut on_empty = None;
    if scale.has(Part::Writes) {
        cluster.populate(few, 0, 0).await;
        on_empty = write_rate(&cluster, few, scale.rate_seconds).await;
        results.add(format!("writes, {few} users in an otherwise empty cluster"), on_empty, "/s", Target::None);
    }
    if !open_sessions(&cluster, results).await {
        return;
    }
    if scale.has(Part::Writes) {
        write_rates(&cluster, few, on_empty, results).await;
    }
    if scale.has(Part::Backup) {
        backup(&cluster, results).await;
    }
    if scale.has(Part::Restart) {
        restart_one(&mut cluster, results).await;
    }
    if scale.has(Part::Small) {
        small_nodes(&mut cluster, results).await;
    }
    if scale.has(Part::Restart) || scale.has(Part::Small) {
        restart_all(&mut cluster, "all nodes killed", results).await;
    }
    if scale.has(Part::Soak) {
        let name = format!("{} min of saturated writes", scale.soak_minutes);
        let start = cluster.start_phase().await;
        let rate = write_rate(&cluster, scale.users, (scale.soak_minutes * 60).max(1)).await;
        results.add(format!("{name}: throughput"), rate, "/s", Target::None);
        cluster.end_phase(start, &name, [Target::None; 2], results).await;
        footprint(&cluster, &name, results);
        restart_all(&mut cluster, &format!("all nodes killed after {name}"), results).await;
    }
    if scale.has(Part::Join) {
        join(&mut cluster, results).await;
    }
}

/// Returns whether all users exist.
async fn open_sessions(cluster: &ScaleCluster<'_>, results: &mut Results) -> bool {
    let ScalePlan { users, contacts, .. } = cluster.plan.scale;
    let start = cluster.start_phase().await;
    let output = cluster.populate(users, contacts, 0).await;
    let name = format!("opening {users} sessions");
    let slowest = |step: &str| number(&output, &format!("/{step}/answered/worst_ms")).map(|ms| ms / 1_000.0);
    results.add(&name, number(&output, "/sessions/seconds"), "s", AtMost(users as f64 * OPENING_S_PER_USER));
    results.add(format!("{name}: slowest request"), slowest("sessions"), "s", AtMost(2.0));
    if contacts > 0 {
        let name = format!("importing {contacts} contacts for each user");
        results.add(&name, number(&output, "/contacts/items_per_s"), "/s", Target::None);
        results.add(format!("{name}: slowest request"), slowest("contacts"), "s", Target::None);
    }
    let name = format!("creating {users} users with {contacts} contacts each");
    cluster.end_phase(start, &name, [Target::None; 2], results).await;
    footprint(cluster, &name, results);
    !output.is_null()
}

fn footprint(cluster: &ScaleCluster<'_>, name: &str, results: &mut Results) {
    let per_user = cluster.mean_disk_kb() / cluster.plan.scale.users as f64;
    results.add(format!("{name}: disk per user and replica"), Some(per_user), "KB", AtMost(3.5));
    results.add(format!("{name}: memory of the largest node"), cluster.memory_mib(), "MiB", AtMost(MEMORY_MIB));
}

/// Acknowledged writes per second, to random users among the first `users`.
async fn write_rate(cluster: &ScaleCluster<'_>, users: usize, seconds: u64) -> Option<f64> {
    let output = cluster.bench(&format!("--load writes --reuse --users {users} --duration {seconds}s"), seconds).await;
    let rate = number(&output, "/answered/per_s")?;
    eprintln!("  {users} users: {rate:.0} writes/s, {} failed", output["refused"]);
    Some(rate)
}

/// Alternates between few and all users. The reference is the faster of the two cases with few users, so that a cluster which
/// slows down for everyone does not improve the ratio.
async fn write_rates(cluster: &ScaleCluster<'_>, few: usize, on_empty: Option<f64>, results: &mut Results) {
    let ScalePlan { users, rate_seconds, .. } = cluster.plan.scale;
    let start = cluster.start_phase().await;
    let (mut of_few, mut of_all) = (Vec::new(), Vec::new());
    for _ in 0..cluster.plan.rounds {
        of_few.extend(write_rate(cluster, few, rate_seconds).await);
        of_all.extend(write_rate(cluster, users, rate_seconds).await);
    }
    results.add_median(format!("writes, {few} of the {users} users"), &of_few, "/s", Target::None);
    results.add_median(format!("writes, all {users} users"), &of_all, "/s", Target::None);
    let (of_few, of_all) = (median(&of_few), median(&of_all));
    let reference = of_few.zip(on_empty).map(|(one, other)| one.max(other));
    let ratio = |rate: Option<f64>| rate.zip(reference).map(|(rate, reference)| rate / reference);
    results.add(format!("writes, all users against the faster rate with {few}"), ratio(of_all), "×", AtLeast(0.8));
    let fifth = users / 5;
    if fifth > few {
        let rate = write_rate(cluster, fifth, rate_seconds).await;
        results.add(
            format!("writes, {fifth} users against the faster rate with {few}"),
            ratio(rate),
            "×",
            Target::None,
        );
    }
    cluster.end_phase(start, "saturated writes", [Target::None; 2], results).await;
    footprint(cluster, "saturated writes", results);
}

async fn restart_one(cluster: &mut ScaleCluster<'_>, results: &mut Results) {
    let victim = NODES - 1;
    cluster.probe.take_longest();
    cluster.kill(&[victim]);
    let failover = cluster.until_writable(Instant::now()).await;
    results.add_time("one node killed: writes resume after", failover, Target::None);
    let started = Instant::now();
    cluster.nodes.awake(victim);
    let ready = cluster.until_ready(started, &[victim]).await;
    results.add_time("one node killed: ready after its restart", ready, AtMost(10.0));
    let resident = async { cluster.until_resident(ready.and(Some(started))?).await };
    let (settled, resident) = tokio::join!(cluster.until_settled(started, cluster.deadline()), resident);
    results.add_time("one node killed: in sync and leading after its restart", settled, Target::None);
    results.add_time("one node killed: fully resident after its restart", resident, Target::None);
    results.add_time("one node killed: longest wait for a write", Some(cluster.probe.take_longest()), Target::None);
}

async fn restart_all(cluster: &mut ScaleCluster<'_>, name: &str, results: &mut Results) {
    let all = cluster.nodes.running();
    cluster.kill(&all);
    let started = Instant::now();
    for at in &all {
        cluster.nodes.awake(*at);
    }
    let (writable, ready) = tokio::join!(cluster.until_writable(started), cluster.until_ready(started, &all));
    results.add_time(format!("{name}: writes resume after"), writable, AtMost(15.0));
    results.add_time(format!("{name}: all are ready after"), ready, Target::None);
    let resident = async { cluster.until_resident(ready.and(Some(started))?).await };
    let (settled, resident) = tokio::join!(cluster.until_settled(started, cluster.deadline()), resident);
    results.add_time(format!("{name}: leaders are balanced after"), settled, Target::None);
    results.add_time(format!("{name}: fully resident after"), resident, Target::None);
    footprint(cluster, name, results);
}

async fn join(cluster: &mut ScaleCluster<'_>, results: &mut Results) {
    let name = "adding a fourth node";
    let (start, started) = (cluster.start_phase().await, Instant::now());
    cluster.nodes.begin_join(|launch| launch);
    let settled = cluster.until_settled(started, cluster.deadline() * JOIN_DEADLINES).await;
    results.add_time(format!("{name}: rebalanced after"), settled, Target::None);
    // The last transfer may have just ended, with a write still waiting for it.
    cluster.until_writable(Instant::now()).await;
    cluster.end_phase(start, name, [AtMost(2.0), AtMost(0.0)], results).await;
    results.add(format!("{name}: memory of the largest node"), cluster.memory_mib(), "MiB", AtMost(MEMORY_MIB));
}

async fn backup(cluster: &ScaleCluster<'_>, results: &mut Results) {
    let (name, deadline) = ("a backup during 1,000 writes/s", cluster.deadline() * 2);
    let (users, seconds) = (cluster.plan.scale.users, 2 * deadline.as_secs());
    let mut load = cluster
        .spawn_bench(&format!("--load writes --reuse --users {users} --changes-per-s 1000 --duration {seconds}s"));
    sleep(cluster.plan.settling / 2).await;
    let (start, started) = (cluster.start_phase().await, Instant::now());
    let directory = tempfile::tempdir().expect("a directory");
    let status =
        timeout(deadline, cluster.client_command("backup", 0).arg(directory.path().join("users.backup")).status())
            .await;
    let succeeded = matches!(status, Ok(Ok(status)) if status.success()) && load.try_wait().expect("a child").is_none();
    results.add_time(name, succeeded.then(|| started.elapsed()), AtMost(300.0));
    cluster.end_phase(start, name, [Target::None; 2], results).await;
}

/// The next restart restores the default budget.
async fn small_nodes(cluster: &mut ScaleCluster<'_>, results: &mut Results) {
    let (name, ScalePlan { users, rate_seconds, .. }) = ("a budget of 512 MiB", &cluster.plan.scale);
    cluster.relaunch_all(|launch| launch.set("limits.resident_bytes", "512MiB")).await;
    results.add(format!("{name}: writes"), write_rate(cluster, *users, 2 * rate_seconds).await, "/s", Target::None);
    results.add(format!("{name}: memory of the largest node"), cluster.memory_mib(), "MiB", AtMost(1_024.0));
    (0..NODES).for_each(|at| cluster.nodes.relaunch(at, |launch| launch.unset("limits.resident_bytes")));
}
