//! Six nodes in three zones. Kills both nodes of a zone at once under load, one zone after the other, and measures how long each user waits
//! for the first acknowledged write.
//!
//! `just chaos zones`
//!
//! The program prints a line for each zone. It fails if somebody waited too long, an acknowledged write was lost or a connected user was
//! shown offline.

use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster, StatusAnswer};
use std::{collections::BTreeSet, time::Duration};

const ZONES: [&str; 3] = ["north", "south", "west"];
const NODES: usize = 6;
const USERS: usize = 150;
/// The pause between a user's writes, which limits how exact the times are.
const PACE: Duration = Duration::from_millis(200);
/// How many history entries each user keeps. Every write of the run must still be there at the end.
const HISTORY: usize = 100_000;
/// How many writes are acknowledged before each loss, and again after it.
const BETWEEN: usize = USERS * 20;
/// How long a user may wait after a zone is lost.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Whether the cluster has formed, and each partition has a replica in each zone.
fn is_spread(status: &StatusAnswer, names: &[&str]) -> bool {
    let in_zones = |row: &serde_json::Value| {
        let replicas = row["replicas"].as_array().into_iter().flatten().filter_map(|name| name.as_str());
        replicas.filter_map(|name| status.node(name)["zone"].as_str()).collect::<BTreeSet<_>>().len()
    };
    status.formed(names).is_ok() && status.partitions().iter().all(|row| in_zones(row) == ZONES.len())
}

async fn until_spread(cluster: &ProcessCluster) {
    let names: Vec<&str> = (0..NODES).map(|at| cluster.name(at)).collect();
    let what = "each partition has a replica in each zone";
    StatusAnswer::until(&cluster.admin(0), FORMING_MAX * 2, what, |status| is_spread(status, &names)).await;
}

pub(crate) async fn run() {
    let plan = ProcessCluster::plan(NODES).set("cluster.partitions", 32).set("limits.history_entries", HISTORY);
    let mut cluster = plan.prepare().await;
    for at in 0..NODES {
        cluster.relaunch(at, |launch| launch.set("node.zone", ZONES[at % ZONES.len()]));
        cluster.awake(at);
    }
    cluster.get_ready();
    until_spread(&cluster).await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan { users: USERS, pace: PACE, ..LoadPlan::default() }).await;
    let mut lost_at = Vec::new();
    for (number, zone) in ZONES.iter().enumerate() {
        load.more(BETWEEN).await;
        lost_at.push((zone, load.now()));
        let there = [number, number + ZONES.len()];
        there.iter().for_each(|at| cluster.kill9(*at));
        load.more(BETWEEN).await;
        there.iter().for_each(|at| cluster.awake(*at));
        cluster.get_ready();
        until_spread(&cluster).await;
    }
    load.more(BETWEEN).await;
    let verdict = load.settle().await;
    println!("{}", verdict.summary());
    for (zone, at) in lost_at {
        let mut waits: Vec<Duration> = verdict.first_sent_after(at).into_values().collect();
        waits.sort();
        let (half, worst) = (waits[waits.len() / 2], waits[waits.len() - 1]);
        println!("{zone} lost: {} of {USERS} users wrote again, p50 {half:.2?}, max {worst:.2?}", waits.len());
        assert!(waits.len() == USERS && worst <= WAIT_MAX, "all users can write again within {WAIT_MAX:?}");
    }
    verdict.must_be_faultless();
}
