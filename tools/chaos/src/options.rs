//! The command line options of a chaos run. Their comments are the text of `--help`.

use crate::harness::{ChaosPlan, FaultKind};
use clap::Parser;
use std::{fs, path::PathBuf, time::Duration};

/// Injects faults into a cluster of real processes, and checks the recorded history against the invariants.
#[derive(Debug, Parser)]
#[command(after_help = kinds())]
pub(crate) struct Options {
    /// The number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=7))]
    nodes: u8,
    /// Repeats passes over all faults until this much time has passed.
    #[arg(long, default_value_t = 0)]
    seconds: u64,
    /// The exact number of passes, instead of a time.
    #[arg(long)]
    rounds: Option<usize>,
    /// The seed for the order, targets and durations of faults.
    #[arg(long)]
    seed: Option<u64>,
    /// The names of faults, separated by commas, or `all`.
    #[arg(long, default_value = "all", value_parser = list)]
    faults: Kinds,
    /// Lets two faults overlap.
    #[arg(long)]
    overlap: bool,
    /// The number of users who write.
    #[arg(long, default_value_t = 24)]
    writers: usize,
    /// The number of users who stay online by heartbeats.
    #[arg(long, default_value_t = 8)]
    heartbeats: usize,
    /// The number of users whose memberships in groups change. With 0, the run has no groups.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u8).range(..=100))]
    group_members: u8,
    /// The number of gateways whose streams move between rooms that a webhook names. Every second one rejoins slowly.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=20))]
    room_gateways: u8,
    /// The number of users who are created before the first fault, and must be intact at the end.
    #[arg(long, value_name = "USERS", default_value_t = 0)]
    preload: usize,
    /// The setting `limits.resident_bytes` of every second initial node.
    #[arg(long)]
    resident_bytes: Option<u64>,
    /// The multiplier for all time limits: 1 suits an optimized build on an idle machine.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=10))]
    slack: u64,
    /// Saves the history to this file, even if the run passes.
    #[arg(long)]
    pub(crate) keep: Option<PathBuf>,
}

/// A list of faults as a single argument.
#[derive(Debug, Clone)]
struct Kinds(Vec<FaultKind>);

fn list(words: &str) -> Result<Kinds, String> {
    FaultKind::list(words).map(Kinds)
}

/// The absolute path of an existing file. Nodes run in other directories, so a relative path would not work.
pub(crate) fn existing_file(word: &str) -> Result<PathBuf, String> {
    fs::canonicalize(word).map_err(|why| why.to_string())
}

fn kinds() -> String {
    let lines: Vec<String> = FaultKind::all().map(|kind| format!("  {kind:<16} {}", kind.what())).collect();
    format!("Faults:\n{}", lines.join("\n"))
}

impl Options {
    /// The plan for these options. Without a seed, it takes one from the clock.
    pub(crate) fn plan(&self) -> ChaosPlan {
        let drawn = rollcall_tests::now_ms() % 1_000_000;
        ChaosPlan {
            nodes: usize::from(self.nodes),
            lasting: Duration::from_secs(self.seconds),
            passes: self.rounds,
            seed: self.seed.unwrap_or(drawn),
            kinds: self.faults.0.clone(),
            overlap: self.overlap,
            writers: self.writers,
            heartbeats: self.heartbeats,
            group_members: usize::from(self.group_members),
            room_gateways: usize::from(self.room_gateways),
            preload: self.preload,
            resident_bytes: self.resident_bytes,
            slack: self.slack,
            ..ChaosPlan::default()
        }
    }
}
