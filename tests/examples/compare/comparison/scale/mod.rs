//! A cluster with a million users: throughput, recovery and disk space, each beside its target.
//!
//! Every wait has a deadline. A result that is not reached in time is reported as missed, and the run continues.

mod catch_up;
mod cluster;
mod population;
mod probe;
mod results;
mod storage;

use super::Plan;
use clap::{Parser, ValueEnum};
use std::{path::PathBuf, time::Duration};

pub(crate) use results::Results;

/// What can be measured by itself. The first five share a cluster, and so do `contacts` and `catch-up`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// Opening the sessions, and the disk and memory that they take; implied by the next four
    Sessions,
    /// Write throughput with all users, against that with 1,000
    Writes,
    /// Startup after `kill -9` of one node, and of all nodes
    Restart,
    /// Startup after --soak-minutes of saturated writes
    Soak,
    /// Adding a fourth node
    Join,
    /// Importing contacts into one partition, and their disk space
    Contacts,
    /// A follower of that partition that was away
    CatchUp,
    /// The disk space of history
    History,
}

// The parts and sizes of a run. Not a doc comment, which clap would show as the description of the whole command.
#[derive(Debug, Parser)]
#[command(next_help_heading = "Options of scale")]
pub(crate) struct ScalePlan {
    /// The parts to measure, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "writes,restart,join,contacts,catch-up,history")]
    parts: Vec<Part>,
    /// Users of the large cluster
    #[arg(long, default_value_t = 1_000_000)]
    users: usize,
    /// Contacts of each of them
    #[arg(long, default_value_t = 0)]
    contacts: usize,
    /// Partitions of the large cluster, and of the one for history
    #[arg(long, default_value_t = 32)]
    partitions: u16,
    /// Connections of the load generator
    #[arg(long, default_value_t = 256)]
    connections: usize,
    /// Duration of each throughput measurement; it should span several checkpoints
    #[arg(long, default_value_t = 15)]
    rate_seconds: u64,
    /// Duration of the saturated writes of the part `soak`
    #[arg(long, default_value_t = 20)]
    soak_minutes: u64,
    /// Users of the cluster with one partition, who have 44 contacts each
    #[arg(long, default_value_t = 31_000)]
    partition_users: usize,
    /// How long its follower is away
    #[arg(long, default_value_t = 60)]
    away_seconds: u64,
    /// Writes per second meanwhile, one measurement for each
    #[arg(long, value_delimiter = ',', default_value = "53,530")]
    away_rates: Vec<usize>,
    /// Users of the part `history`
    #[arg(long, default_value_t = 10_000)]
    history_users: usize,
    /// History entries of each of them
    #[arg(long, default_value_t = 200)]
    history: usize,
    /// Time limit for a startup or a catch-up; adding a node gets five times as long
    #[arg(long, default_value_t = 180)]
    deadline_seconds: u64,
    /// Keep the data directories, keys and node logs in this directory, which must not hold an earlier run
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
}

impl Default for ScalePlan {
    fn default() -> Self {
        Self::parse_from(["scale"])
    }
}

impl ScalePlan {
    fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    fn deadline(&self) -> Duration {
        Duration::from_secs(self.deadline_seconds)
    }
}

pub(super) async fn measure(plan: &Plan, results: &mut Results) {
    let has_any = |parts: &[Part]| parts.iter().any(|part| plan.scale.has(*part));
    if has_any(&[Part::Sessions, Part::Writes, Part::Restart, Part::Soak, Part::Join]) {
        population::measure(plan, results).await;
    }
    if has_any(&[Part::Contacts, Part::CatchUp]) {
        storage::contacts(plan, results).await;
    }
    if plan.scale.has(Part::History) {
        storage::history(plan, results).await;
    }
}
