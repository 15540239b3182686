//! Repeatedly kills one of three nodes under load, with default timers. Measures how long each affected user waits for the first
//! acknowledged write.
//!
//! `cargo run --release -p rollcall-tests --example kills -- target/release/rollcall [KILLS]`
//!
//! A user is affected if the killed node was the user's home. The program prints a line for each kill, and at the end the median, the 90th
//! percentile and the longest wait. It fails if an acknowledged write was lost or a connected user was shown offline.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

use rollcall_tests::{killed_nodes, use_program};
use std::{env, path::Path, time::Duration};

/// The default number of kills.
const KILLS: usize = 20;

#[tokio::main]
async fn main() {
    let mut args = env::args().skip(1);
    use_program(Path::new(&args.next().expect("the path of the rollcall binary")));
    let kills = args.next().map_or(KILLS, |n| n.parse().expect("a number of kills"));
    let (waits, verdict) = killed_nodes(kills).await;
    for (number, of) in waits.iter().enumerate() {
        let (half, worst) = (of.get(of.len() / 2).copied().unwrap_or_default(), of.last().copied().unwrap_or_default());
        println!("kill {:2}: home of {} users, wait p50 {half:.2?}, max {worst:.2?}", number + 1, of.len());
    }
    let mut all: Vec<Duration> = waits.into_iter().flatten().collect();
    all.sort();
    let part = |percent: usize| all.get((all.len() * percent / 100).min(all.len().saturating_sub(1))).copied();
    println!(
        "{kills} kills, {} waits: p50 {:.2?}, p90 {:.2?}, max {:.2?}",
        all.len(),
        part(50).unwrap_or_default(),
        part(90).unwrap_or_default(),
        part(100).unwrap_or_default()
    );
    println!("{}", verdict.summary());
    verdict.must_be_faultless();
}
