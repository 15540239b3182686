//! Kills nodes again and again under load, with default timers, and measures how long each affected user waits for the first acknowledged
//! write. A user is affected if the killed node was the user's home.

use crate::{
    load::{Load, LoadPlan, LoadResult},
    servers::{
        cluster::{FORMING_MAX, ProcessCluster},
        endpoints::Endpoints,
    },
};
use std::{collections::BTreeSet, time::Duration};

/// How many users there are. Every node is the home of many of them.
const USERS: usize = 60;
/// The pause between a user's writes, which limits how exact the times are.
const PACE: Duration = Duration::from_millis(100);
/// How many history entries each user keeps. Every write of the run must still be there at the end.
const HISTORY: usize = 100_000;
/// How many writes are acknowledged before each kill, and again after it.
const SETTLING: usize = USERS * 10;

struct Kill {
    at: Duration,
    home_of: BTreeSet<String>,
}

/// Kills one of three nodes after the other. Returns the sorted waits after each kill, and what came of the load.
///
/// # Panics
/// If the cluster does not form again.
pub async fn killed_nodes(kills: usize) -> (Vec<Vec<Duration>>, LoadResult) {
    let mut cluster =
        ProcessCluster::plan(3).set("cluster.partitions", 32).set("limits.history_entries", HISTORY).start().await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan { users: USERS, pace: PACE, ..LoadPlan::default() }).await;
    let mut done = Vec::new();
    for number in 0..kills {
        load.more(SETTLING).await;
        let victim = number % 3;
        let mut home_of = BTreeSet::new();
        for user in load.users() {
            if cluster.home_of((victim + 1) % 3, user).await == victim {
                home_of.insert(user.clone());
            }
        }
        let at = load.now();
        cluster.kill9(victim);
        done.push(Kill { at, home_of });
        load.more(SETTLING).await;
        cluster.restart(victim);
        cluster.await_formed(FORMING_MAX).await;
    }
    load.more(SETTLING).await;
    let verdict = load.settle().await;
    let waits = done.iter().map(|kill| {
        let waits = verdict.first_sent_after(kill.at);
        let mut of: Vec<Duration> = kill.home_of.iter().filter_map(|user| waits.get(user)).copied().collect();
        of.sort();
        of
    });
    (waits.collect(), verdict)
}
