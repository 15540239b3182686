//! Measures how long three nodes take from empty directories to a formed cluster, and how long a fourth takes to get its share.
//!
//! `cargo run --release -p rollcall-tests --example forming -- target/release/rollcall [PARTITIONS] [TIMES]`
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

use rollcall_tests::{FORMING_MAX, ProcessCluster, use_program};
use std::{env, path::Path, time::Instant};

/// The default of a new cluster.
const PARTITIONS: usize = 32;
/// How often the measurement is repeated by default.
const TIMES: usize = 5;

#[tokio::main]
async fn main() {
    let mut args = env::args().skip(1);
    use_program(Path::new(&args.next().expect("the path of the rollcall binary")));
    let mut number = |default| args.next().map_or(default, |n| n.parse().expect("a number"));
    let (partitions, times) = (number(PARTITIONS), number(TIMES));
    for run in 1..=times {
        let mut cluster = ProcessCluster::plan(3).set("cluster.partitions", partitions).prepare().await;
        let begun = Instant::now();
        (0..3).for_each(|at| cluster.awake(at));
        cluster.get_ready();
        let ready = begun.elapsed();
        cluster.await_formed(FORMING_MAX).await;
        let formed = begun.elapsed();
        let begun = Instant::now();
        cluster.join_another();
        cluster.await_formed(FORMING_MAX).await;
        let fourth = begun.elapsed();
        println!(
            "run {run}: {partitions} partitions, serving {ready:.2?}, formed {formed:.2?}, fourth node joined {fourth:.2?}"
        );
    }
}
