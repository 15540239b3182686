//! Cuts all sockets at once and lets the clients return within a second. Measures what this costs, and whether any user is shown offline.
//!
//! `cargo run --release -p rollcall-tests --example herd -- [SOCKETS] [NODES]`
//!
//! SOCKETS users are connected to a cluster of separate processes, each with a session, and all are watched. Beside them, other users
//! change their status and have readers ([`ReaderGroup`]). Then all sockets of the first group are reset at the same moment. Each client
//! returns at a random moment of the next second, or when the server tells it to.
//!
//! The program prints when the clients were back, how they were refused, what watchers and readers saw, and the nodes' memory. It exits
//! with 1 in these cases:
//! - A user was shown offline, or an event was lost.
//! - After [`NORMAL_AFTER`] a client was not back, or events were slower than before.
//! - The memory of a node grew by more than [`GROWTH_MAX_KIB`].
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

mod people;

use people::{Herd, Return};
use rollcall_tests::{ChangeRound, ProcessCluster, ReaderGroup, resident_kib};
use serde_json::json;
use std::{
    env, fmt,
    process::{self, Command, ExitCode},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

const SOCKETS: usize = 15_000;
const NODES: usize = 3;
/// How many other users change their status, and how many readers each has.
const STARS: usize = 50;
const READERS: usize = 10;
/// The pause between two changes. It results in 20 changes and 200 events a second.
const PAUSE: Duration = Duration::from_millis(50);
/// How many changes each round has. They take 10 s.
const CHANGES: usize = 200;
/// When everything must be as it was before the cut.
const NORMAL_AFTER: Duration = Duration::from_secs(30);
/// By how much the p99 may always rise, even if that more than doubles it, since clients and nodes share the processor.
const NOISE: Duration = Duration::from_millis(20);
/// How much more memory a node may have afterwards, for the allocator and for the history entries of new sessions.
const GROWTH_MAX_KIB: u64 = 128 * 1_024;
/// How often the nodes' memory is measured.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How many file descriptors are needed in addition to the users' sockets: for readers, files, and connections that are being opened.
const FILES_BESIDE: u64 = 6_000;

/// The most memory that any node has used, in KiB.
#[derive(Debug, Default)]
struct Peak(AtomicU64);

impl Peak {
    async fn look(self: Arc<Self>, processes: Vec<u32>, over: Arc<AtomicBool>) {
        while !over.load(Ordering::Relaxed) {
            self.0.fetch_max(largest(&processes), Ordering::Relaxed);
            sleep(LOOK_EVERY).await;
        }
    }
}

fn largest(processes: &[u32]) -> u64 {
    processes.iter().map(|process| resident_kib(*process)).max().unwrap_or(0)
}

/// Raises the limit on open files for this process and those that it starts. Prints a message if that is not allowed.
fn allow_files(wanted: u64) {
    let limit = format!("--nofile={wanted}:{wanted}");
    let set = Command::new("prlimit").args(["--pid", &process::id().to_string(), &limit]).status();
    if !set.is_ok_and(|status| status.success()) {
        println!("cannot raise the open file limit to {wanted}");
    }
}

/// Sorted durations, printed as the median, the 99th percentile and the maximum.
struct Spread(Vec<Duration>);

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = |percent: usize| self.0.get((self.0.len() * percent / 100).min(self.0.len().saturating_sub(1)));
        let [half, most, last] = [50, 99, 100].map(|percent| at(percent).copied().unwrap_or_default());
        write!(f, "p50 {half:.1?}, p99 {most:.1?}, max {last:.1?}")
    }
}

fn spread(durations: impl Iterator<Item = Duration>) -> Spread {
    let mut sorted: Vec<Duration> = durations.collect();
    sorted.sort();
    Spread(sorted)
}

/// Prints how the clients returned. Returns whether all did so in time.
fn tell_returns(returns: &[Return], sockets: usize) -> bool {
    println!("reconnected: {} of {sockets}; since the cut: {}", returns.len(), spread(returns.iter().map(|r| r.after)));
    let refused: Vec<&Return> = returns.iter().filter(|r| r.refused > 0).collect();
    let again = returns.iter().filter(|r| r.refused > 1).count();
    println!("rejected with Retry-After: {}; more than once: {again}", refused.len());
    println!("  requested delay: {}", spread(refused.iter().map(|r| r.told)));
    println!("  admitted after the requested delay: {}", spread(refused.iter().map(|r| r.late)));
    let broken: u32 = returns.iter().map(|r| r.broken).sum();
    let resumed = returns.iter().filter(|r| r.resumed).count();
    println!("  aborted: {broken} attempts; {resumed} sessions resumed");
    returns.len() == sockets && returns.iter().all(|r| r.after <= NORMAL_AFTER)
}

fn is_well(round: &ChangeRound, before: &ChangeRound) -> bool {
    let slow = round.p99 > before.p99 * 2 && round.p99 > before.p99 + NOISE;
    !slow && round.lost + round.late + round.refused == 0
}

#[tokio::main]
async fn main() -> ExitCode {
    let number = |at: usize, default| env::args().nth(at).map_or(default, |n| n.parse().expect("a number"));
    let (sockets, nodes): (usize, usize) = (number(1, SOCKETS), number(2, NODES));
    allow_files(sockets as u64 + FILES_BESIDE);
    let cluster = ProcessCluster::plan(nodes).set("presence.visibility", "everyone").start().await;
    let processes: Vec<u32> = (0..cluster.len()).map(|at| cluster.node(at).process()).collect();
    let mut audience = ReaderGroup::gather(cluster.node(0), STARS, READERS).await;
    let herd = Herd::gather(&cluster, sockets).await;
    println!("{sockets} users on {nodes} nodes, all connected; {} watcher frames", herd.sightings());
    let none = json!({});
    println!("warming up: {}", audience.round(CHANGES, PAUSE, &none).await);
    let before = audience.round(CHANGES, PAUSE, &none).await;
    let memory = largest(&processes);
    println!("before: {before}; {memory} KiB per node at most");

    let (peak, over) = (Arc::<Peak>::default(), Arc::new(AtomicBool::new(false)));
    let looking = tokio::spawn(peak.clone().look(processes.clone(), over.clone()));
    let cut_at = Instant::now();
    herd.cut();
    let during = audience.round(CHANGES, PAUSE, &none).await;
    println!("during recovery: {during}");
    sleep_until(cut_at + NORMAL_AFTER).await;
    let returns = herd.returns();
    let all_back = tell_returns(&returns, sockets);
    let after = audience.round(CHANGES, PAUSE, &none).await;
    over.store(true, Ordering::Relaxed);
    looking.await.expect("a look");
    let (peak, now) = (peak.0.load(Ordering::Relaxed), largest(&processes));
    println!("after {NORMAL_AFTER:.0?}: {after}; {now} KiB per node at most, {peak} KiB at the peak");

    let (offline, ends) = (herd.shown_offline(), audience.ends());
    for line in offline.iter().take(10).chain(ends.iter().take(10)) {
        println!("  {line}");
    }
    println!("shown offline: {}; watcher sockets closed: {}", offline.len(), ends.len());
    let lost = during.lost + during.refused;
    let grew = now.saturating_sub(memory);
    if !all_back
        || !offline.is_empty()
        || !ends.is_empty()
        || lost > 0
        || !is_well(&after, &before)
        || grew > GROWTH_MAX_KIB
    {
        println!("FAILED: all reconnected {all_back}, lost {lost}, grew {grew} KiB");
        return ExitCode::FAILURE;
    }
    println!("PASSED: no user went offline, nothing lost, back to baseline after {NORMAL_AFTER:.0?}");
    ExitCode::SUCCESS
}
