//! The CPU time and memory of nodes, and the limit on open files.

use rollcall_tests::{cpu_time, resident_kib};
use rustix::process::{Resource, getrlimit};
use std::{
    process::{self, Command},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How long nodes are watched before anything is measured, to know what they take when idle.
const IDLE: Duration = Duration::from_secs(10);

/// The CPU time of some nodes beyond what they take when idle.
pub(crate) struct Meter {
    processes: Vec<u32>,
    /// The CPU time that they take in each second when idle.
    idle: f64,
}

/// The CPU time at one moment.
pub(crate) struct Reading {
    at: Instant,
    used: Duration,
}

impl Meter {
    /// A meter of these processes, which are idle for now.
    pub(crate) async fn of(processes: Vec<u32>) -> Self {
        let mut meter = Self { processes, idle: 0.0 };
        let begun = meter.read();
        sleep(IDLE).await;
        meter.idle = meter.since(&begun).as_secs_f64() / begun.at.elapsed().as_secs_f64();
        meter
    }

    pub(crate) fn read(&self) -> Reading {
        Reading { at: Instant::now(), used: self.processes.iter().map(|process| cpu_time(*process)).sum() }
    }

    /// The CPU time since then.
    pub(crate) fn since(&self, begun: &Reading) -> Duration {
        let used = self.read().used.saturating_sub(begun.used);
        Duration::from_secs_f64((used.as_secs_f64() - self.idle * begun.at.elapsed().as_secs_f64()).max(0.0))
    }

    /// The memory of all these processes.
    pub(crate) fn memory_kib(&self) -> u64 {
        self.processes.iter().map(|process| resident_kib(*process)).sum()
    }
}

/// The time for each of `count` in microseconds.
pub(crate) fn micros_each(time: Duration, count: usize) -> f64 {
    time.as_secs_f64() * 1_000_000.0 / count.max(1) as f64
}

/// The element at this percentage of a sorted list.
pub(crate) fn at_percent(sorted: &[Duration], percent: usize) -> Duration {
    let at = (sorted.len() * percent / 100).min(sorted.len().saturating_sub(1));
    sorted.get(at).copied().unwrap_or_default()
}

/// Raises the limit on open files for this process and those that it starts. Returns how many are allowed.
pub(crate) fn allow_files(wanted: usize) -> usize {
    let allowed = || getrlimit(Resource::Nofile).current.map_or(usize::MAX, |most| most as usize);
    if allowed() < wanted {
        let limit = format!("--nofile={wanted}:{wanted}");
        let set = Command::new("prlimit").args(["--pid", &process::id().to_string(), &limit]).status();
        if !set.is_ok_and(|status| status.success()) {
            println!("cannot raise the open file limit to {wanted}; it is {}", allowed());
        }
    }
    allowed()
}
