//! Measures what slow readers cost the fast ones.
//!
//! `just chaos slow-readers`
//!
//! There is one server process. A group of users makes 200 changes a second, each of over 2 KiB, and each user has fast readers. The second
//! phase adds [`SLOW`] sockets with tiny receive buffers that watch all these users and read one byte a second, and one socket that reads
//! nothing.
//!
//! The program prints what the fast readers saw, and the server's memory. It exits with 1 in these cases:
//! - The slow readers more than double the p99 of the fast ones, and add more than [`NOISE`] to it.
//! - A slow reader costs more than [`SLOW_MAX_KIB`].
//! - A slow reader that continues to read does not get the latest state of every user.
//! - The socket that has read nothing for 30 s is not closed with the reason `slow`.

use futures::future::join_all;
use rollcall_tests::{ChangeRound, DEADLINE, ReaderGroup, Server, Socket, Speed, resident_kib, throttled_proxy};
use serde_json::{Value, json};
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

const STARS: usize = 20;
/// How many fast readers each star has.
const READERS: usize = 10;
const SLOW: usize = 50;
/// The pause between two changes. It results in 200 changes and 2,000 events a second.
const PAUSE: Duration = Duration::from_millis(5);
/// How many changes each phase has. They take 20 s. A slow reader's buffers are full within the first second, and one that reads nothing
/// for 30 s is closed.
const CHANGES: usize = 4_000;
/// The size of the additional data in `meta`, in bytes.
const FILLER_BYTES: usize = 1_900;
/// By how much the p99 may always rise, even if that more than doubles it, since readers and server share the processor.
const NOISE: Duration = Duration::from_millis(20);
/// What one slow reader may cost the server, in KiB: its connection, a mark for each watched user, and the frame that is being sent. The 64
/// KiB in the socket's buffer belong to the kernel.
const SLOW_MAX_KIB: u64 = 128;
/// How long one socket reads nothing. This is longer than the documented 30 s, and less than the further 10 s after which the server
/// gives up the goodbye.
const SILENT_FOR: Duration = Duration::from_secs(36);

/// A reader that watches `stars` through a proxy with this speed.
async fn reader(server: &Server, number: usize, stars: &[&str], speed: watch::Receiver<Speed>) -> Socket {
    let client = server.client(&format!("slow-{number}"), "user");
    let way = throttled_proxy(server.address.clone(), speed).await;
    let mut socket = Socket::connect(&way, &client.token, "session=false&watch=none").await;
    socket.watch(json!(stars)).await;
    socket
}

/// Reads until it has the presences in `latest`. Returns how many frames this took.
async fn catch_up(socket: &mut Socket, latest: &[Value]) -> usize {
    let mut frames = 0;
    for presence in latest {
        while socket.held(presence["user"].as_str().unwrap_or("")) != Some(presence) {
            socket.frame().await;
            frames += 1;
        }
    }
    frames
}

fn tell(name: &str, audience: &ReaderGroup, server: &Server, round: &ChangeRound) -> bool {
    println!("{name}: {round}; {} KiB", resident_kib(server.process()));
    let ends = audience.ends();
    for end in &ends {
        println!("  {end}");
    }
    // A newer change may replace one that was not sent yet. That is not a loss.
    round.refused + round.late + ends.len() == 0 && round.lost * 100 < round.due
}

pub(crate) async fn run() -> ExitCode {
    let server = Server::launch().set("presence.visibility", "everyone").start();
    let mut audience = ReaderGroup::gather(&server, STARS, READERS).await;
    println!("{} fast readers of {STARS} users", STARS * READERS);
    let meta = json!({"filler": "x".repeat(FILLER_BYTES)});
    let round = audience.round(CHANGES / 4, PAUSE, &meta).await;
    tell("warming up", &audience, &server, &round);
    let without = audience.round(CHANGES, PAUSE, &meta).await;
    let mut kept = tell("without slow readers", &audience, &server, &without);
    let quiet_kib = resident_kib(server.process());

    let (speed, slow_speed) = watch::channel(Speed::Full);
    let (silence, silent_speed) = watch::channel(Speed::Full);
    let ids: Vec<String> = audience.stars().iter().map(|s| s.id.clone()).collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let mut slow = join_all((0..SLOW).map(|n| reader(&server, n, &ids, slow_speed.clone()))).await;
    let mut silent = reader(&server, SLOW, &ids, silent_speed).await;
    drop(slow_speed);
    speed.send(Speed::ByteASecond).expect("taps");
    silence.send(Speed::Nothing).expect("a tap");
    let began = Instant::now();
    let with = audience.round(CHANGES, PAUSE, &meta).await;
    let slow_kib = resident_kib(server.process());
    kept &= tell("with slow readers", &audience, &server, &with);
    let each_kib = slow_kib.saturating_sub(quiet_kib) / (SLOW as u64 + 1);
    println!("one slow reader cost {each_kib} KiB");

    let latest = join_all(audience.stars().iter().map(|star| star.sees("me"))).await;
    speed.send(Speed::Full).expect("taps");
    let frames = join_all(slow.iter_mut().map(|s| timeout(DEADLINE, catch_up(s, &latest)))).await;
    let caught_up = frames.iter().flatten().count();
    let most = frames.iter().flatten().max().copied().unwrap_or(0);
    println!(
        "{caught_up} of {SLOW} slow readers have the latest states, after at most {most} frames for {CHANGES} changes"
    );
    sleep(SILENT_FOR.saturating_sub(began.elapsed())).await;
    silence.send(Speed::Full).expect("a tap");
    let ended = silent.ended().await;
    println!("the stalled reader: {ended:?}");
    let told = ended.code == Some(4004) && ended.goodbye.as_ref().is_some_and(|g| g["reason"] == "slow");

    let slowed = with.p99 > without.p99 * 2 && with.p99 > without.p99 + NOISE;
    if !kept || slowed || each_kib > SLOW_MAX_KIB || caught_up < SLOW || !told {
        println!("FAILED: kept {kept}, slowed {slowed}, {each_kib} KiB each, {caught_up} caught up, notified {told}");
        return ExitCode::FAILURE;
    }
    println!("PASSED: no slowdown, memory bounded, slow readers caught up, the stalled reader was closed with `slow`");
    ExitCode::SUCCESS
}
