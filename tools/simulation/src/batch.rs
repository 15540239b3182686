//! Runs many seeds, each in its own process, and as many at once as there are cores.
//!
//! A run exits with 0 if all is well and with 1 if it found a fault. Its last line has its statistics. A run that does not end in time is
//! stuck.

use super::world::Scope;
use std::{
    io::{self, Read},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// A run takes a few seconds. It is stuck once it has used this much CPU time, or none for this long. A run at a low priority
/// may take any time on the clock.
const RUN_MAX: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The unit of CPU times in `/proc`.
const CPU_TICK: Duration = Duration::from_millis(10);

/// What is simulated with a seed.
#[derive(Clone, Copy)]
pub(crate) struct Variant<'a> {
    pub(crate) scope: Scope,
    pub(crate) bug: Option<&'a str>,
}

impl Variant<'_> {
    /// The options that select it.
    fn arguments(&self) -> Vec<&str> {
        let scope = (self.scope == Scope::WholeNodes).then_some("--whole-nodes");
        scope.into_iter().chain(self.bug.into_iter().flat_map(|bug| ["--inject-bug", bug])).collect()
    }
}

/// The results of several seeds.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) run: u64,
    /// How many of the seeds had no fault that took effect.
    pub(crate) idle: u64,
    /// The seeds that failed, with the output of each run.
    pub(crate) failed: Vec<(u64, String)>,
    /// The sums of all runs' statistics, by name.
    pub(crate) sums: std::collections::BTreeMap<String, u64>,
    /// The longest time that a cluster took to heal, in milliseconds.
    pub(crate) worst_healed_ms: u64,
}

/// Seeds that failed at some time. Every test run repeats them.
///
/// # Errors
/// If the file cannot be read, or a line does not begin with a number.
pub(crate) fn regression_seeds(scope: Scope) -> io::Result<Vec<u64>> {
    let file = if scope == Scope::WholeNodes { "whole-nodes.txt" } else { "consensus.txt" };
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds").join(file);
    let text = std::fs::read_to_string(&path)?;
    let lines = text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty());
    let number = |line: &str| line.split_whitespace().next().and_then(|word| word.parse().ok());
    lines
        .map(|line| number(line).ok_or_else(|| io::Error::other(format!("{line:?} does not begin with a seed"))))
        .collect()
}

/// The first of the fresh seeds: the first eight hex digits of the current commit, or 1 without git.
pub(crate) fn seed_base() -> u64 {
    let head = Command::new("git").args(["-C", env!("CARGO_MANIFEST_DIR"), "rev-parse", "HEAD"]).output();
    let head = head.ok().and_then(|output| String::from_utf8(output.stdout).ok());
    head.and_then(|head| u64::from_str_radix(head.get(..8)?, 16).ok()).unwrap_or(1)
}

/// The command that repeats one seed.
pub(crate) fn replay_command(seed: u64, variant: Variant<'_>) -> String {
    let options: String = variant.arguments().iter().map(|word| format!(" {word}")).collect();
    format!("cargo test --workspace --bin simulation -- --seed {seed} --verbose{options}")
}

/// Runs each of `seeds` with the executable at `executable`, until `enough` of them have failed.
///
/// # Errors
/// If the executable cannot be run.
pub(crate) fn batch(executable: &Path, seeds: &[u64], variant: Variant<'_>, enough: usize) -> io::Result<Batch> {
    let (next, done) = (AtomicU64::new(0), Mutex::new(Batch::default()));
    let failure: Mutex<Option<io::Error>> = Mutex::default();
    let workers = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while super::lock(&done).failed.len() < enough && super::lock(&failure).is_none() {
                    let at = usize::try_from(next.fetch_add(1, Ordering::SeqCst)).unwrap_or(usize::MAX);
                    let Some(seed) = seeds.get(at) else { return };
                    match run_in_subprocess(executable, *seed, variant) {
                        Ok((passed, output_text)) => super::lock(&done).add(*seed, passed, output_text),
                        Err(error) => *super::lock(&failure) = Some(error),
                    }
                }
            });
        }
    });
    if let Some(error) = super::lock(&failure).take() {
        return Err(error);
    }
    Ok(std::mem::take(&mut *super::lock(&done)))
}

impl Batch {
    fn add(&mut self, seed: u64, passed: bool, output_text: String) {
        self.run += 1;
        for word in output_text.lines().last().unwrap_or_default().split_whitespace() {
            let Some((name, Ok(number))) = word.split_once('=').map(|(name, text)| (name, text.parse::<u64>())) else {
                continue;
            };
            if name == "faults" && number == 0 {
                self.idle += 1;
            }
            if name == "healed_ms" {
                self.worst_healed_ms = self.worst_healed_ms.max(number);
            }
            if matches!(name, "seed" | "digest") {
                continue;
            }
            *self.sums.entry(name.to_owned()).or_default() += number;
        }
        if !passed {
            self.failed.push((seed, output_text));
        }
    }
}

/// The directory for the runs' few files. It is in memory if possible.
fn scratch() -> PathBuf {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() }
}

/// Runs a seed in its own process. Returns whether all was well, and the output.
///
/// # Errors
/// If the executable cannot be run.
pub(crate) fn run_in_subprocess(executable: &Path, seed: u64, variant: Variant<'_>) -> io::Result<(bool, String)> {
    let root = tempfile::tempdir_in(scratch())?;
    let mut command = Command::new(executable);
    command.arg("--here").arg(root.path()).arg("--seed").arg(seed.to_string());
    command.args(variant.arguments());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut output = child.stdout.take().ok_or_else(|| io::Error::other("no output"))?;
    let reading = thread::spawn(move || {
        let mut output_text = String::new();
        output.read_to_string(&mut output_text).map(|_| output_text)
    });
    let (mut used, mut used_at) = (Duration::ZERO, Instant::now());
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break Some(status);
        }
        if let Some(now_used) = cpu_time(child.id()).filter(|now_used| *now_used > used) {
            (used, used_at) = (now_used, Instant::now());
        }
        if used.max(used_at.elapsed()) > RUN_MAX {
            child.kill()?;
            child.wait()?;
            break None;
        }
        thread::sleep(POLL_INTERVAL);
    };
    let output_text = reading.join().map_err(|_| io::Error::other("the output reader panicked"))??;
    match status {
        Some(status) => Ok((status.success(), output_text)),
        None => Ok((false, format!("{output_text}\nstuck after {used:?} of CPU time"))),
    }
}

fn cpu_time(process: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let user_and_system = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    user_and_system.map(|ticks| Some(CPU_TICK * ticks.parse::<u32>().ok()?)).sum()
}

/// Creates a directory for one run in this process.
///
/// # Errors
/// If it cannot be created.
pub(crate) fn temp_dir() -> io::Result<tempfile::TempDir> {
    tempfile::tempdir_in(scratch())
}
