//! Checks rooms and their webhooks while nodes and gateways fail.

mod faults;
mod gateway_faults;
mod gateway_process;
mod webhook_faults;
mod webhook_users;

use clap::Subcommand;
use rollcall_tests::program;
use std::process::ExitCode;

/// Checks rooms and their webhooks while nodes and gateways fail.
#[derive(Debug, Subcommand)]
pub(crate) enum Scenario {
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
}

/// Exits with 1 if a check fails.
pub(crate) async fn run(scenario: Scenario) -> ExitCode {
    let holds = match scenario {
        Scenario::Faults { members } => faults::run(members.into()).await,
        Scenario::WebhookFaults(plan) => webhook_faults::run(plan).await,
        Scenario::GatewayFaults(plan) => gateway_faults::run(program(), plan).await,
        Scenario::Gateway => {
            gateway_process::run().await;
            return ExitCode::SUCCESS;
        }
    };
    println!("{}", if holds { "passed" } else { "FAILED" });
    if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
