//! A rolling restart under load: each node in turn is stopped with SIGTERM and started again. Measures how long any user's requests failed.
//! Nothing may be lost or shown wrongly.
//!
//! `just chaos rolling-restart [ROUNDS]`

use rollcall_tests::{Endpoints, FORMING_MAX, Load, LoadPlan, ProcessCluster};
use std::time::Duration;

/// How many users there are.
const USERS: usize = 60;
/// The pause between a user's writes.
const PACE: Duration = Duration::from_millis(50);
/// How many history entries each user keeps. Every write of the run must still be there at the end.
const HISTORY: usize = 100_000;
/// How many writes are acknowledged before each restart, and after the last one.
const BETWEEN: usize = USERS * 20;

pub(crate) async fn run(rounds: usize) {
    let mut cluster =
        ProcessCluster::plan(3).set("cluster.partitions", 32).set("limits.history_entries", HISTORY).start().await;
    let load = Load::begin(Endpoints::of(&cluster), LoadPlan { users: USERS, pace: PACE, ..LoadPlan::default() }).await;
    for round in 0..rounds {
        for at in 0..3 {
            load.more(BETWEEN).await;
            let begun = load.now();
            let status = cluster.terminate(at);
            let stopped = load.now();
            cluster.restart(at);
            cluster.await_formed(FORMING_MAX).await;
            println!(
                "round {}, {}: stopped ({status}) in {:.2?}, restarted and healthy after {:.2?}",
                round + 1,
                cluster.name(at),
                stopped - begun,
                load.now() - begun
            );
        }
    }
    load.more(BETWEEN).await;
    let verdict = load.settle().await;
    println!("{}", verdict.summary());
    println!("longest unavailability for any user: {:.3?}", verdict.longest_failing());
    verdict.must_be_faultless();
}
