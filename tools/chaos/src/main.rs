//! Injects faults into clusters of real processes, and checks what their clients see. `docs/fault-testing.md` describes the commands.
#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    reason = "this tool prints a report, and panics if it cannot go on"
)]

mod change_feed;
mod check;
mod conversion;
mod flood;
mod harness;
mod migration;
mod options;
mod rolling_restart;
mod rooms;
#[cfg(test)]
mod run_tests;
mod scheduled;
mod slow_readers;
mod zones;

use clap::{Parser, Subcommand};
use options::existing_file;
use rollcall_tests::use_program;
use std::{net::SocketAddr, path::PathBuf, process::ExitCode};

/// Injects faults into a cluster of real processes.
#[derive(Parser)]
struct CommandLine {
    /// The `rollcall` binary; by default, the one beside this tool.
    #[arg(long, global = true, value_name = "FILE", value_parser = existing_file)]
    program: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Run(options::Options),
    /// Checks a history that `run` has saved.
    Check {
        file: PathBuf,
    },
    ChangeFeed(change_feed::Options),
    #[command(subcommand)]
    Rooms(rooms::Scenario),
    /// Kills each of three zones in turn.
    Zones,
    /// Restarts each node in turn, and measures how long requests wait.
    RollingRestart {
        #[arg(default_value_t = 2)]
        rounds: usize,
    },
    /// Measures what slow readers cost the other clients.
    SlowReaders,
    /// Measures what a flood of connections and garbage costs the connected clients.
    Flood {
        #[arg(default_value_t = flood::SOCKETS)]
        sockets: usize,
        #[arg(default_value_t = flood::HALF_OPEN)]
        half_open: usize,
        #[arg(default_value = flood::KINDS)]
        kinds: String,
    },
    /// The child process of `flood`.
    #[command(hide = true)]
    FloodGenerator {
        address: SocketAddr,
        half_open: usize,
        kinds: String,
        token: String,
    },
    /// Interrupts the conversion of the data of a binary with protocol version 4.
    Conversion {
        #[arg(value_parser = existing_file)]
        previous: PathBuf,
        #[arg(default_value_t = conversion::USERS)]
        users: usize,
    },
    /// Interrupts the migration of the data of a binary with protocol version 5.
    Migration {
        #[arg(value_parser = existing_file)]
        previous: PathBuf,
        #[arg(default_value_t = 100_000)]
        users: usize,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    let CommandLine { program, command } = CommandLine::parse();
    if !matches!(command, Command::Check { .. } | Command::FloodGenerator { .. }) {
        use_program(&program.unwrap_or_else(rollcall_tests::program_beside_tool));
    }
    match command {
        Command::Run(options) => return scheduled::run(options).await,
        Command::Check { file } => return check::run(&file),
        Command::ChangeFeed(options) => return change_feed::run(options).await,
        Command::Rooms(scenario) => return rooms::run(scenario).await,
        Command::SlowReaders => return slow_readers::run().await,
        Command::Flood { sockets, half_open, kinds } => return flood::run(sockets, half_open, &kinds).await,
        Command::FloodGenerator { address, half_open, kinds, token } => {
            flood::generator::run(address, half_open, &kinds, &token).await;
        }
        Command::Zones => zones::run().await,
        Command::RollingRestart { rounds } => rolling_restart::run(rounds).await,
        Command::Conversion { previous, users } => conversion::run(previous, users).await,
        Command::Migration { previous, users } => migration::run(previous, users).await,
    }
    ExitCode::SUCCESS
}
