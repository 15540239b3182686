//! `rollcall repair`: restarts the groups that lost their quorum because nodes are permanently lost.
//!
//! Owns the dialog with the operator. Nothing changes before the plan is printed and confirmed. Each request then takes one step, so the
//! command can be interrupted and run again.

use super::{
    client::{self, Credentials, WithHint as _},
    command_line::RepairOptions,
    failure::Failure,
    health::ClusterHealth,
    retry::{RetryingClient, is_transient},
    stop,
    terminal::note,
};
use rollcall_client::ClientError;
use serde::Deserialize;
use serde_json::json;
use std::{
    io::{self, BufRead, IsTerminal as _, Write as _},
    time::Duration,
};
use tokio::time::{Instant, sleep};

const PATH: &str = "/v1/cluster/repair";
/// The pause between two requests.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long requests may fail before the command gives up: enough for an election or the restart of a survivor.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RESUME: &str = "The repair is not finished. Run the same command again, against any survivor";

/// The response of `POST /v1/cluster/repair`.
#[derive(Deserialize)]
struct Plan {
    state: String,
    survivors: Vec<String>,
    placement_source: Option<String>,
    partitions: Vec<PlannedPartition>,
}

#[derive(Deserialize)]
struct PlannedPartition {
    id: u32,
    source: Option<String>,
    complete: bool,
    users: u64,
}

/// Prints the plan, asks for confirmation, and repairs the cluster.
pub(crate) async fn run(options: &RepairOptions) -> Result<(), Failure> {
    let client =
        RetryingClient::new(client::server(&options.client)?, Credentials::of(&options.client)?.admin_tokens())?;
    let lost: Vec<&str> = options.lost.iter().map(|node| node.as_str()).collect();
    let names = lost.join(", ");
    let cluster: ClusterHealth = client.read(&client.get("/v1/cluster/status").await?)?;
    if cluster.is_earlier_release() {
        return Err(Failure::failed(format!(
            "this node runs Rollcall {}, and cannot tell upgraded nodes from lost ones. Upgrade the survivors first; see \
             docs/operations/upgrade.md",
            cluster.version
        )));
    }
    let plan: Plan = client.read(&client.post(PATH, &json!({"lost": lost, "dry_run": true})).await?)?;
    if plan.state == "done" {
        return print(&format!("Nothing to repair: every group has a quorum. Already fenced and removed: {names}.\n"));
    }
    print(&describe(&plan, &names))?;
    if !options.yes {
        confirm(io::stdin().is_terminal().then(|| io::stdin().lock()))?;
    }
    tokio::select! {
        finished = finish(&client, &lost) => finished?,
        () = stop::signaled() => return Err(Failure::failed(RESUME)),
    }
    print(&format!(
        "Repaired. Fenced and removed: {names}. Replicas may still be rebuilding.\n\
         Undrain any drained survivor, add replacements with empty data directories and --join, \
         then run `rollcall status --wait 10m`.\n"
    ))
}

/// Repeats the request until the lost nodes are no longer members.
async fn finish(client: &RetryingClient, lost: &[&str]) -> Result<(), Failure> {
    let (mut succeeded_at, mut is_rebuilding) = (Instant::now(), false);
    loop {
        match client.without_retries().post(PATH, &json!({"lost": lost})).await {
            Ok(text) => {
                succeeded_at = Instant::now();
                match client.read::<Plan>(&text)?.state.as_str() {
                    "done" => return Ok(()),
                    "rebuilding" if !is_rebuilding => {
                        is_rebuilding = true;
                        note("Every group has a quorum again. Waiting until the lost nodes are removed.");
                    }
                    _ => {}
                }
            }
            Err(error) => {
                let is_transient =
                    is_transient(&error, true) || matches!(error, ClientError::Refused { status: 409, .. });
                if !is_transient || succeeded_at.elapsed() >= RETRY_TIMEOUT {
                    return Err(Failure::failed(format!("{}\n{RESUME}", error.with_hint())));
                }
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prompts the operator on `terminal`.
fn confirm(terminal: Option<impl BufRead>) -> Result<(), Failure> {
    let Some(mut terminal) = terminal else {
        return Err(Failure::failed(
            "confirmation required: run this in a terminal, or pass --yes. Nothing was changed",
        ));
    };
    print("\nType \"yes\" to repair the cluster: ")?;
    let mut typed = String::new();
    terminal.read_line(&mut typed).map_err(|error| Failure::failed(format!("standard input: {error}")))?;
    if typed.trim() == "yes" { Ok(()) } else { Err(Failure::failed("canceled. Nothing was changed")) }
}

fn print(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(Failure::output)
}

/// Describes what the repair does and what may be lost.
fn describe(plan: &Plan, lost: &str) -> String {
    let mut text = format!(
        "Lost: {lost}. These nodes will be fenced and can never rejoin with their data.\nSurvivors: {}.\n\n",
        plan.survivors.join(", ")
    );
    text += &match &plan.placement_source {
        Some(node) => format!("The placement group has lost its quorum and restarts from the replica on {node}.\n"),
        None => "The placement group has a quorum.\n".to_owned(),
    };
    if plan.partitions.is_empty() {
        return text + "No partition has to be restarted, so no data is lost.\n";
    }
    text += &format!("Partitions without a quorum: {}. What may be lost:\n", plan.partitions.len());
    for PlannedPartition { id, source, complete, users } in &plan.partitions {
        let loss = match (source, complete) {
            (None, _) => "no surviving replica; ALL its users are lost, and it restarts empty".to_owned(),
            (Some(node), true) => format!("writes that had not reached {node}, which has {users} users"),
            (Some(node), false) => {
                format!("users and writes that were still being copied to {node}, which has {users} users")
            }
        };
        text += &format!("  partition {id}: {loss}\n");
    }
    text + "All other partitions lose nothing.\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_names_every_kind_of_loss() {
        let partition = |id: u32, source: Option<&str>, complete| PlannedPartition {
            id,
            source: source.map(Into::into),
            complete,
            users: 7,
        };
        let partitions =
            vec![partition(1, Some("n1"), true), partition(2, Some("n1"), false), partition(3, None, false)];
        let (survivors, placement_source) = (vec!["n1".into()], Some("n1".into()));
        let text = describe(&Plan { state: "repairing".into(), survivors, placement_source, partitions }, "n2, n3");
        for part in ["placement group has lost", "1: writes that", "2: users and writes", "3: no surviving replica"] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn only_yes_confirms() {
        assert!(confirm(Some(&b"yes\n"[..])).is_ok());
        for typed in ["", "\n", "y\n", "no\n"] {
            assert!(confirm(Some(typed.as_bytes())).is_err(), "{typed:?}");
        }
    }
}
