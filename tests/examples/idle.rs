//! Measures what three idle nodes cost: the processor time and memory of each.
//!
//! `cargo run --release -p rollcall-tests --example idle -- target/release/rollcall [PARTITIONS] [SECONDS]`
//!
//! This needs Linux, since it reads `/proc`.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

use rollcall_tests::{FORMING_MAX, ProcessCluster, processor_time, resident_kib, use_program};
use std::{env, path::Path, time::Duration};
use tokio::time::{Instant, sleep};

/// The default of a new cluster.
const PARTITIONS: usize = 32;
/// Long enough that a snapshot or digest is likely to fall into the measurement.
const SECONDS: usize = 60;
/// How long to wait after the cluster has formed, since purging logs and writing pages is not idling yet.
const SETTLING: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() {
    let mut args = env::args().skip(1);
    use_program(Path::new(&args.next().expect("the path of the rollcall binary")));
    let mut number = |default| args.next().map_or(default, |n| n.parse().expect("a number"));
    let (partitions, seconds) = (number(PARTITIONS), number(SECONDS));
    let mut cluster = ProcessCluster::plan(3).set("cluster.partitions", partitions).prepare().await;
    (0..3).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    cluster.await_formed(FORMING_MAX * 5).await;
    sleep(SETTLING).await;
    let processes: Vec<u32> = cluster.running().iter().map(|at| cluster.node(*at).process()).collect();
    let before: Vec<Duration> = processes.iter().map(|p| processor_time(*p)).collect();
    let begun = Instant::now();
    sleep(Duration::from_secs(seconds as u64)).await;
    for (at, (process, before)) in processes.iter().zip(before).enumerate() {
        let used = processor_time(*process) - before;
        let share = 100.0 * used.as_secs_f64() / begun.elapsed().as_secs_f64();
        let mib = resident_kib(*process) as f64 / 1_024.0;
        println!("{}: {partitions} partitions, {share:.2} % of a core, {mib:.1} MiB resident", cluster.name(at));
    }
}
