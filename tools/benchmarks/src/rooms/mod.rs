//! Measures rooms on three nodes of the given program, and checks what their members are shown.
//!
//! `cargo run --release -p rollcall-tests -F tools --example rooms -- target/release/rollcall listed`
//!
//! - `listed`: a full room whose members change their state now and then, slow readers among them. All must end with the same list.
//! - `counted`: as many members as the machine opens who are only counted, beside ten listed ones.
//! - `faults`: kills a room's home, a node full of members, and both in one, and cuts a link, all under load.
//! - `webhook-faults`: users move between rooms while nodes are killed and the receiver fails. Checks the room webhook's guarantees.
//! - `gateway-faults`: kills the node of a gateway with 100,000 streams in rooms, and then the gateway. Counts false and lost exits.
//! - `joins`: the cost of a join with and without a webhook on the room.
//!
//! Exits with 1 if what it checks does not hold. `--help` lists the options. This needs Linux, since it reads `/proc`.
#![allow(clippy::expect_used, clippy::print_stdout, reason = "a benchmark prints its results and panics on failure")]

mod counted;
mod faults;
mod gateway_faults;
mod gateway_process;
mod joins;
mod listed;
mod meter;
mod requests;
mod sockets;
mod webhook_faults;
mod webhook_users;

use clap::{Parser, Subcommand};
use rollcall_tests::use_program;
use std::{net::SocketAddr, path::PathBuf, process::ExitCode};

/// Benchmarks rooms on a three-node cluster, and checks what their members receive.
#[derive(Debug, Parser)]
#[command(arg_required_else_help = true)]
struct Options {
    /// The path of the `rollcall` binary.
    program: PathBuf,
    /// What to measure.
    #[command(subcommand)]
    measurement: Measurement,
}

#[derive(Debug, Subcommand)]
enum Measurement {
    /// A room whose listed members change their state now and then.
    Listed {
        /// The number of members.
        #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(3..=5_000))]
        members: u16,
        /// How many of them read one byte per second.
        #[arg(long, default_value_t = 20)]
        slow: u16,
        /// How long they change their state.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// A room with ten listed members, and many who are only counted.
    Counted {
        /// The number of counted members, up to the open file limit.
        #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1_000..=500_000))]
        members: u32,
    },
    /// The sockets of some counted members. Started by `counted`.
    #[command(hide = true)]
    Sockets { node: SocketAddr, first: usize, count: usize },
    /// Rooms whose home, members or links are lost.
    Faults {
        /// The number of members in each room.
        #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u16).range(6..=500))]
        members: u16,
    },
    /// A room webhook, while users move between rooms, nodes are killed and the receiver fails half of its requests.
    WebhookFaults(webhook_faults::Options),
    /// A room webhook, while the node of a large gateway is killed, and then the gateway.
    GatewayFaults(gateway_faults::Options),
    /// The gateway. Started by `gateway-faults`.
    #[command(hide = true)]
    Gateway,
    /// The cost of a join in rooms with and without a webhook.
    Joins(joins::Options),
}

#[tokio::main]
async fn main() -> ExitCode {
    let options = Options::parse();
    use_program(&options.program);
    let holds = match options.measurement {
        Measurement::Listed { members, slow, seconds } => listed::run(members.into(), slow.into(), seconds).await,
        Measurement::Counted { members } => counted::run(&options.program, members as usize).await,
        Measurement::Sockets { node, first, count } => {
            sockets::run(node, first, count).await;
            return ExitCode::SUCCESS;
        }
        Measurement::Faults { members } => faults::run(members.into()).await,
        Measurement::WebhookFaults(plan) => webhook_faults::run(plan).await,
        Measurement::GatewayFaults(plan) => gateway_faults::run(&options.program, plan).await,
        Measurement::Gateway => {
            gateway_process::run().await;
            return ExitCode::SUCCESS;
        }
        Measurement::Joins(plan) => joins::run(plan).await,
    };
    println!("{}", if holds { "kept" } else { "FAILED" });
    if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
