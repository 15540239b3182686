//! Writes and connects on the same users: with the previous release, with all of them in memory, and with a budget for a fifth.

use super::{
    super::Plan,
    cluster::{NODES, ScaleCluster},
    pipeline::{Bulk, request},
    results::{Results, Target},
    sockets::Sockets,
    users::{
        graph::{Graph, OBSERVERS},
        ids::{id, mix},
    },
};
use rollcall_tests::{Launch, now_ms};
use std::{fs, path::PathBuf};
use tokio::time::{Instant, sleep};

const CONTACTS: usize = 44;

pub(super) async fn measure(plan: &Plan, results: &mut Results) {
    let users = plan.scale.budget_users;
    // Each user is watched once, so no connection profits from another.
    let graph = Graph {
        viewers: users.div_ceil(CONTACTS).max(OBSERVERS),
        watches_each: CONTACTS,
        watched: users,
        online: true,
        probes: 0,
    };
    let mut cluster = ScaleCluster::start_unprobed(plan, "budget", plan.scale.partitions, &[]).await;
    let previous = plan.scale.previous.as_ref().map(|path| fs::canonicalize(path).expect("the previous binary"));
    let with_program = |program: Option<PathBuf>| {
        move |mut launch: Launch| {
            launch.program.clone_from(&program);
            launch
        }
    };
    if previous.is_some() {
        for at in 0..NODES {
            cluster.nodes.wipe(at);
            cluster.nodes.relaunch(at, with_program(previous.clone()));
        }
        cluster.nodes.restart_all();
        cluster.nodes.await_formed(cluster.deadline()).await;
    }
    graph.import(&cluster, CONTACTS - 1).await;
    let mut targets = [Target::None; 2];
    if previous.is_some() {
        targets = rates(&cluster, graph, "the previous release", targets, results).await.map(Target::AtLeast);
        cluster.relaunch_all(with_program(None)).await;
    }
    let bytes = cluster.metric("rollcall_resident_bytes").await.expect("the metric") / NODES;
    results.add(
        format!("{users} users: resident state per user"),
        Some(bytes as f64 / users as f64),
        "bytes",
        Target::None,
    );
    rates(&cluster, graph, "all resident", [Target::None; 2], results).await;
    cluster.relaunch_all(|launch| launch.set("limits.resident_bytes", bytes / 5)).await;
    rates(&cluster, graph, "a budget for a fifth", targets, results).await;
}

/// Writes and connects per second.
async fn rates(
    cluster: &ScaleCluster<'_>,
    graph: Graph,
    name: &str,
    targets: [Target; 2],
    results: &mut Results,
) -> [f64; 2] {
    // The sessions of earlier sockets end meanwhile.
    sleep(cluster.plan.settling * 2).await;
    let (nodes, users) = (&cluster.running, graph.watched);
    let (token, requests) = (nodes.token("writer", "service"), users / 2);
    let write = |n: usize| {
        let path = format!("/v1/users/{}/status", id(mix(n as u64) as usize % users));
        request("PUT", &path, &token, &format!(r#"{{"status":"away","text":"{n} {}"}}"#, now_ms() % 1_000))
    };
    let started = Instant::now();
    Bulk { name: "writes", nodes, requests, connections: cluster.plan.scale.connections, depth: 32 }
        .run(write, |_, _| ())
        .await;
    let writes = requests as f64 / started.elapsed().as_secs_f64();
    results.add(format!("{users} users, {name}: writes"), Some(writes), "/s", targets[0]);
    let started = Instant::now();
    let _sockets = Sockets::connect(cluster, graph, OBSERVERS, false).await;
    let connects = graph.viewers as f64 / started.elapsed().as_secs_f64();
    results.add(format!("{users} users, {name}: connects"), Some(connects), "/s", targets[1]);
    [writes, connects]
}
