//! Measures Rollcall beside Redis, Centrifugo and etcd, and prints a table of what each costs.
//!
//! `just compare [SCENARIO…]` builds it and the server in release mode, so that the load generator is not the bottleneck.
//!
//! `--help` describes the method of each scenario. This needs Linux, since it reads `/proc`. A reference that is not on the `PATH` is
//! left out.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results, and panics on failure")]

mod comparison;
mod rooms;
#[cfg(test)]
mod smoke_tests;
mod timing;

use clap::{Parser, Subcommand, value_parser};
use comparison::{FriendGraph, Plan, ScalePlan, Scenario, compare};
use rollcall_node::admin::open_files;
use rollcall_tests::{program_beside_tool, use_program};
use std::{fs, path::PathBuf, process::ExitCode, time::Duration};

/// Measure Rollcall beside Redis, Centrifugo and etcd, and print a table of what each costs
#[derive(Parser)]
#[command(after_long_help = include_str!("methods.txt"), args_conflicts_with_subcommands = true)]
struct Options {
    /// What to measure; by default, all that do not have to be named
    #[arg(value_enum)]
    scenarios: Vec<Scenario>,
    /// The `rollcall` binary to measure
    #[arg(long, global = true, value_name = "FILE", default_value_os_t = program_beside_tool())]
    program: PathBuf,
    /// Another `rollcall` binary, which is measured in turns with it, under the same load
    #[arg(long, value_name = "FILE", value_parser = |file: &str| fs::canonicalize(file))]
    baseline: Option<PathBuf>,
    /// The binary whose `bench` generates the load, if not the measured one
    #[arg(long, value_name = "FILE")]
    load: Option<PathBuf>,
    /// A friend graph with two names per line, such as the graphs of snap.stanford.edu; otherwise a ring
    #[arg(long, value_name = "FILE")]
    graph: Option<PathBuf>,
    /// Users on that ring
    #[arg(long, default_value_t = 4_000, conflicts_with = "graph")]
    ring_users: usize,
    /// Friends of each of them, an even number
    #[arg(long, default_value_t = 44, conflicts_with = "graph")]
    ring_friends: usize,
    /// Nodes of `connects`. With more than one, it measures only the storm, and no reference
    #[arg(long, default_value_t = 1)]
    connect_nodes: usize,
    /// Repetitions of each measurement, alternating with its reference; the table shows medians with their range
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// How long each measurement takes
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// How long `deliveries` and `room-updates` send at each rate before they measure it
    #[arg(long, default_value_t = 3)]
    warm_up_seconds: u64,
    /// How long servers rest after a start or a load, before they are measured
    #[arg(long, default_value_t = 10)]
    settle_seconds: u64,
    /// Nodes of `deliveries` and `room-updates`, one cluster for each [default: 1,3]
    #[arg(long, value_delimiter = ',')]
    delivery_nodes: Option<Vec<usize>>,
    /// Changes per second of `deliveries`, one measurement for each [default: 300,1000]
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u32).range(1..))]
    delivery_rates: Option<Vec<u32>>,
    /// The same for `room-updates` [default: 200,2000]
    #[arg(long, value_delimiter = ',', value_parser = value_parser!(u32).range(1..))]
    room_rates: Option<Vec<u32>>,
    /// Connections of `writes`, one measurement for each [default: 64,256,1024]
    #[arg(long, value_delimiter = ',')]
    write_connections: Option<Vec<usize>>,
    /// Stored users of `writes` [default: 200000]
    #[arg(long)]
    write_users: Option<usize>,
    /// Limit histories to this length in `writes`, and fill them first. Below 32, every write trims
    #[arg(long, value_name = "ENTRIES")]
    write_history: Option<usize>,
    /// How often a node is killed
    #[arg(long, default_value_t = 20)]
    kills: usize,
    /// Only Rollcall, without its references
    #[arg(long)]
    alone: bool,
    #[command(flatten)]
    scale: ScalePlan,
    #[command(subcommand)]
    command: Option<Command>,
}

/// The benchmarks that print a report of their own.
#[derive(Subcommand)]
enum Command {
    #[command(subcommand)]
    Rooms(rooms::Scenario),
    /// Checks that response times do not reveal why a user is hidden
    Timing {
        #[arg(default_value_t = timing::SAMPLES)]
        samples: usize,
        #[arg(default_value = "1GiB")]
        resident_bytes: String,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    let Options {
        scenarios,
        program,
        baseline,
        load,
        graph,
        ring_users,
        ring_friends,
        connect_nodes,
        rounds,
        seconds,
        warm_up_seconds,
        settle_seconds,
        delivery_nodes,
        delivery_rates,
        room_rates,
        write_connections,
        write_users,
        write_history,
        kills,
        alone,
        scale,
        command,
    } = Options::parse();
    if baseline.is_some() && (scenarios.is_empty() || !scenarios.iter().all(|scenario| scenario.takes_baseline())) {
        eprintln!(
            "--baseline requires some of these scenarios, and no other: writes idle deliveries room-updates saturation"
        );
        return ExitCode::from(2);
    }
    use_program(&program);
    match command {
        Some(Command::Rooms(scenario)) => return rooms::run(scenario).await,
        Some(Command::Timing { samples, resident_bytes }) => return timing::run(samples, resident_bytes).await,
        None => {}
    }
    // Each user has a connection.
    open_files::raise();
    let crowd = graph.map_or_else(|| FriendGraph::ring(ring_users, ring_friends), |file| FriendGraph::read(&file));
    let mut plan =
        Plan { rounds, time: Duration::from_secs(seconds), kills, alone, connect_nodes, scale, ..Plan::of(crowd) };
    plan.settling = Duration::from_secs(settle_seconds);
    plan.warm_up = Duration::from_secs(warm_up_seconds);
    plan.baseline = baseline;
    plan.delivery_nodes = delivery_nodes.unwrap_or(plan.delivery_nodes);
    plan.room_rates = room_rates.unwrap_or(plan.room_rates);
    plan.delivery_rates = delivery_rates.unwrap_or(plan.delivery_rates);
    plan.connections = write_connections.unwrap_or(plan.connections);
    plan.stored_users = write_users.unwrap_or(plan.stored_users);
    plan.full_history = write_history;
    plan.load = load.map_or(plan.load, |file| fs::canonicalize(file).expect("the program that makes the load"));
    let table = compare(&plan, &scenarios).await;
    println!("{table}");
    ExitCode::SUCCESS
}
