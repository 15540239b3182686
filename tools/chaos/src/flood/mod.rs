//! Measures what a flood costs the clients that are served at the same time.
//!
//! `just chaos flood [SOCKETS] [HALF_OPEN] [KINDS]`
//!
//! There is one server process. SOCKETS clients watch in groups of ten, and each group has a user whose status changes. Then another
//! process floods the server ([`flood`]). It keeps HALF_OPEN connections that never finish a request, and sends garbage, malformed frames
//! and one user's valid requests as fast as it can.
//!
//! The program prints what the watchers saw before, during and after the flood, and every closed socket. It exits with 1 in these cases:
//! - An event was lost, or a socket was closed.
//! - The p99 has more than doubled and risen by more than [`NOISE`].
//! - The flood costs more memory than [`GROWTH_MAX_KIB`], or the second half of it [`CREEP_MAX_KIB`] more than the first.

pub(crate) mod generator;

use rollcall_tests::{ChangeRound, ReaderGroup, Server, resident_kib};
use serde_json::json;
use std::{
    env,
    process::{Child, Command, ExitCode, Stdio},
    time::Duration,
};
use tokio::time::sleep;

pub(crate) const SOCKETS: usize = 5_000;
pub(crate) const HALF_OPEN: usize = 10_000;
/// How many clients watch each user.
const GROUP: usize = 10;
/// The pause between two changes. It results in 20 changes and 200 events a second.
const PAUSE: Duration = Duration::from_millis(50);
/// How many changes each phase has. They take 20 s.
const CHANGES: usize = 400;
/// By how much the p99 may always rise, even if that more than doubles it. The flood and the watchers share the processor with the server
/// and have to wait for it.
const NOISE: Duration = Duration::from_millis(20);
/// How long the flood has to start, and the server to recover from it.
const SETTLING: Duration = Duration::from_secs(5);
/// How much memory a flood may cost: 2,048 request heads of some 20 KiB each, and the requests in progress.
const GROWTH_MAX_KIB: u64 = 64 * 1_024;
/// How much the memory may grow during the flood. The allocator's share varies by a few MiB.
const CREEP_MAX_KIB: u64 = 8 * 1_024;
/// The scheduling of the flood: it gets only idle CPU time. A real attacker uses other machines, so the flood must not compete with
/// the server for the processor. The work that it causes in the server still counts.
const FLOOD_SCHEDULED: [&str; 2] = ["--idle", "0"];

/// The default traffic beside half-open connections.
pub(crate) const KINDS: &str = "garbage,frames,requests,pings";

fn start_flood(server: &Server, half_open: usize, kinds: &str) -> Child {
    let mallory = server.client("mallory", "user");
    Command::new("chrt")
        .args(FLOOD_SCHEDULED)
        .arg(env::current_exe().expect("the current executable"))
        .args(["flood-generator", &server.address, &half_open.to_string(), kinds, &mallory.token])
        .stdin(Stdio::piped())
        .stdout(Stdio::inherit())
        .spawn()
        .expect("a second process")
}

/// Prints the results of a phase. Returns its round, the server's memory, and whether nothing was lost or closed.
fn tell(name: &str, audience: &ReaderGroup, server: &Server, round: ChangeRound) -> (ChangeRound, u64, bool) {
    let memory = resident_kib(server.process());
    println!("{name}: {round}; {memory} KiB");
    let ends = audience.ends();
    for end in &ends {
        println!("  {end}");
    }
    (round, memory, round.lost + round.late + round.refused + ends.len() == 0)
}

pub(crate) async fn run(sockets: usize, half_open: usize, kinds: &str) -> ExitCode {
    let server = Server::launch().set("presence.visibility", "everyone").start();
    let mut audience = ReaderGroup::gather(&server, sockets / GROUP, GROUP).await;
    println!("{sockets} sockets in groups of {GROUP}");
    let none = json!({});
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let _ = tell("warming up", &audience, &server, round);
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let before = tell("before", &audience, &server, round);
    let mut flooding = start_flood(&server, half_open, kinds);
    sleep(SETTLING).await;
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let during = tell("during", &audience, &server, round);
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let still = tell("still during", &audience, &server, round);
    // The flood ends when its standard input closes, and prints what it did.
    drop(flooding.stdin.take());
    flooding.wait().expect("its end");
    sleep(SETTLING).await;
    let round = audience.round(CHANGES, PAUSE, &none).await;
    let after = tell("after", &audience, &server, round);

    let p99 = during.0.p99.max(still.0.p99).max(after.0.p99);
    let slow = p99 > before.0.p99 * 2 && p99 > before.0.p99 + NOISE;
    let grew = during.1.max(still.1).saturating_sub(before.1);
    let crept = still.1.saturating_sub(during.1);
    let missed = !(before.2 && during.2 && still.2 && after.2);
    println!("memory: {grew} KiB for the flood, {crept} KiB of further growth during it");
    if missed || slow || grew > GROWTH_MAX_KIB || crept > CREEP_MAX_KIB {
        println!("FAILED: missed {missed}, slow {slow}, grew {grew} KiB, crept {crept} KiB");
        return ExitCode::FAILURE;
    }
    println!("PASSED: nothing lost, no connection closed, p99 at most doubled, memory flat");
    ExitCode::SUCCESS
}
