//! `rollcall recover`: forces a cluster that has lost its quorum for good back to work, with the data of one node.
//!
//! Owns the dialogue with the operator. A [`Recovery`] does the work. Nothing is changed before the operator has seen what may
//! be lost and has typed the node's name. A wrong name, the end of input, or a pipe without `--yes` leave everything as it is.

use crate::process::data_dir;
use clap::Args;
use rollcall_cluster::{
    StartError,
    recover::{self, Completeness, SurvivingData, SurvivingPartition},
};
use rollcall_presence::NodeName;
use std::{
    io::{self, BufRead, IsTerminal as _, Write},
    path::{Path, PathBuf},
};

/// Most partitions that are named one by one. The rest are only counted, to fit a terminal.
const NAMED_MAX: usize = 20;

/// Which node recovers its cluster, and whether to prompt for confirmation.
#[derive(Debug, Args)]
#[command(
    after_help = "Prefer `rollcall repair`, which keeps the data of all surviving nodes. This command keeps the data of one \
     node only. Stop that node first. The command shows what remains and what may be lost, and changes nothing \
     until you confirm."
)]
pub struct RecoverOptions {
    /// Data directory of the surviving node
    #[arg(long, value_name = "DIR", default_value = "rollcall-data")]
    pub data_dir: PathBuf,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub yes: bool,
}

/// Inspects a node's data and forces the cluster back to work.
trait Recovery {
    /// Why it failed.
    type Error: std::fmt::Display;

    /// Reads what data is left, and changes nothing.
    fn inspect(&self, data_dir: &Path) -> Result<SurvivingData, Self::Error>;

    /// Makes this node the only one of the cluster, with the data that is left.
    fn force(&self, data_dir: &Path) -> Result<(), Self::Error>;
}

/// The [`Recovery`] of the cluster crate, on its own runtime.
struct ClusterRecovery(tokio::runtime::Runtime);

impl Recovery for ClusterRecovery {
    type Error = StartError;

    fn inspect(&self, data_dir: &Path) -> Result<SurvivingData, StartError> {
        self.0.block_on(recover::inspect(data_dir))
    }

    fn force(&self, data_dir: &Path) -> Result<(), StartError> {
        self.0.block_on(recover::force(data_dir)).map(drop)
    }
}

/// Why the cluster was not recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The system cannot provide the threads. Nothing was changed.
    #[error(transparent)]
    Threads(io::Error),
    /// Nothing was changed.
    #[error("{0}")]
    Inspect(String),
    /// Nothing was changed.
    #[error("{typed:?} does not match the node name {node:?}: nothing was changed")]
    Declined {
        /// The response.
        typed: String,
        /// The node's name, which would have been the right input.
        node: String,
    },
    /// Nothing was changed.
    #[error("cannot prompt for confirmation: run the command in a terminal, or pass --yes; nothing was changed")]
    NotInteractive,
    /// Nothing was changed.
    #[error("standard input: {0}; nothing was changed")]
    Input(io::Error),
    /// Standard output cannot be written. Everything is done if only the last lines are missing.
    #[error("standard output: {0}")]
    Output(io::Error),
    /// Some steps may be done. All are idempotent, so the command can be repeated.
    #[error("{0}; run the command again")]
    Force(String),
}

/// Shows what may be lost, prompts for confirmation, and recovers.
///
/// # Errors
/// [`RecoverError`].
pub fn run(options: &RecoverOptions) -> Result<(), RecoverError> {
    data_dir::set_private_umask();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(RecoverError::Threads)?;
    let mut input = std::io::stdin().lock();
    let can_confirm = options.yes || std::io::stdin().is_terminal();
    run_dialog(options, &ClusterRecovery(runtime), can_confirm.then_some(&mut input), &mut anstream::stdout())
}

/// [`run`] with its input and output as parameters. Without `input` there is no operator to prompt.
fn run_dialog<R: Recovery>(
    options: &RecoverOptions,
    recovery: &R,
    input: Option<&mut impl BufRead>,
    out: &mut impl Write,
) -> Result<(), RecoverError> {
    let data_dir = &options.data_dir;
    let remains = recovery.inspect(data_dir).map_err(|e| RecoverError::Inspect(e.to_string()))?;
    write!(out, "{}", describe_remains(&remains)).map_err(RecoverError::Output)?;
    if !options.yes {
        let input = input.ok_or(RecoverError::NotInteractive)?;
        write!(out, "\nType the node's name to continue: ").and_then(|()| out.flush()).map_err(RecoverError::Output)?;
        let mut typed = String::new();
        input.read_line(&mut typed).map_err(RecoverError::Input)?;
        let typed = typed.trim().to_owned();
        if typed != remains.node.as_str() {
            return Err(RecoverError::Declined { typed, node: remains.node.to_string() });
        }
    }
    recovery.force(data_dir).map_err(|e| RecoverError::Force(e.to_string()))?;
    write!(out, "{}", next_steps(&remains, data_dir)).map_err(RecoverError::Output)
}

/// Describes what is left and what may be lost.
fn describe_remains(remains: &SurvivingData) -> String {
    let SurvivingData { cluster_id, node, others, users, partitions } = remains;
    let others: Vec<&str> = others.iter().map(NodeName::as_str).collect();
    let gone = if others.is_empty() { "none".into() } else { others.join(", ") };
    let mut text = format!(
        "This is node {node} of cluster {cluster_id}.\n\
         {node} becomes the only node. Permanently removed: {gone}. Never start a removed node with its existing data.\n\n"
    );
    let of =
        |wanted: fn(&Completeness) -> bool| partitions.iter().filter(|p| wanted(&p.completeness)).collect::<Vec<_>>();
    let whole = of(|k| matches!(k, Completeness::UpTo(_)));
    let partly = of(|k| matches!(k, Completeness::Partial(_)));
    let nothing = of(|k| matches!(k, Completeness::Nothing));
    text.push_str(&format!(
        "Remaining data: {users} users in {} of {} partitions.\n",
        whole.len() + partly.len(),
        partitions.len()
    ));
    text.push_str("Data that may be lost:\n");
    if !whole.is_empty() {
        text.push_str(&format!(
            "  in {} partitions, acknowledged writes that had not been replicated to this node yet\n",
            whole.len()
        ));
    }
    if !partly.is_empty() {
        text.push_str(&format!(
            "  users and writes in partitions that were still being copied to this node: {}\n",
            list_partitions(&partly)
        ));
    }
    if !nothing.is_empty() {
        text.push_str(&format!(
            "  all data of partitions without a replica on this node: {}\n",
            list_partitions(&nothing)
        ));
    }
    if !others.is_empty() {
        text.push_str(&format!(
            "\nIf any of {gone} still has its data, do not continue: start all surviving nodes and run `rollcall repair --lost NODES`, \
             which keeps what each of them has.\n"
        ));
    }
    text
}

/// Lists partitions: `0, 4, 7 and 12 more`.
fn list_partitions(partitions: &[&SurvivingPartition]) -> String {
    let ids: Vec<String> = partitions.iter().take(NAMED_MAX).map(|p| p.id.to_string()).collect();
    match partitions.len().saturating_sub(NAMED_MAX) {
        0 => ids.join(", "),
        more => format!("{} and {more} more", ids.join(", ")),
    }
}

fn next_steps(remains: &SurvivingData, data_dir: &Path) -> String {
    format!(
        "Done. Start the node as before; it runs as a single-node cluster. Then start other nodes with empty data \
         directories and --join; they replicate everything from it.\nKeep a copy of {} until you have verified \
         the result.\n",
        data_dir.display(),
    ) + if remains.others.is_empty() {
        ""
    } else {
        "Keep the data directories of the other nodes, but do not start them: they may hold the last copies of users that are missing \
         here.\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::PartitionId;
    use std::cell::Cell;

    struct Plain {
        forced: Cell<bool>,
        remains: Result<SurvivingData, &'static str>,
    }

    impl Recovery for Plain {
        type Error = &'static str;

        fn inspect(&self, _: &Path) -> Result<SurvivingData, &'static str> {
            self.remains.clone()
        }

        fn force(&self, _: &Path) -> Result<(), &'static str> {
            self.forced.set(true);
            Ok(())
        }
    }

    fn plain() -> Plain {
        let kept = [Completeness::UpTo(12), Completeness::Partial(3), Completeness::Nothing];
        let partitions = (0..)
            .map(PartitionId)
            .zip(kept)
            .map(|(id, completeness)| SurvivingPartition { id, completeness })
            .collect();
        let name = |name| NodeName::new(name).unwrap();
        let others = vec![name("n1"), name("n2")];
        let remains = SurvivingData { cluster_id: "c".into(), node: name("n3"), others, users: 7, partitions };
        Plain { forced: Cell::new(false), remains: Ok(remains) }
    }

    /// Returns the output, the error if there was one, and whether the recovery was forced.
    fn run_with(yes: bool, typed: Option<&str>, recovery: &Plain) -> (String, Option<String>, bool) {
        let mut out = Vec::new();
        let mut input = typed.map(str::as_bytes);
        let outcome = run_dialog(&RecoverOptions { data_dir: "d".into(), yes }, recovery, input.as_mut(), &mut out);
        let failure = outcome.err().map(|error| error.to_string());
        (String::from_utf8(out).unwrap(), failure, recovery.forced.get())
    }

    #[test]
    fn possible_data_loss_is_listed_before_the_confirmation_prompt() {
        let (text, failure, forced) = run_with(false, Some("n3\n"), &plain());
        let prompt = text.find("Type the node's name").unwrap();
        for part in
            ["node n3 of cluster c", "n1, n2", "7 users in 2 of 3", "copied to this node: 1", "replica on this node: 2"]
        {
            assert!(text.find(part).is_some_and(|at| at < prompt), "{part} in {text}");
        }
        assert_eq!((failure, forced), (None, true));
        assert!(text.contains("Done."), "{text}");
        assert!(text.find("rollcall repair --lost").is_some_and(|at| at < prompt), "{text}");
        assert!(text.contains("Keep the data directories") && !text.contains("Remove the data"), "{text}");
    }

    #[test]
    fn a_wrong_confirmation_or_end_of_input_changes_nothing() {
        for typed in ["yes\n", "n1\n", "\n", ""] {
            let (_, failure, forced) = run_with(false, Some(typed), &plain());
            assert!(failure.is_some_and(|f| f.contains("nothing was changed")) && !forced, "{typed:?}");
        }
    }

    #[test]
    fn piped_input_requires_the_yes_flag_which_skips_the_prompt() {
        let (_, failure, forced) = run_with(false, None, &plain());
        assert!(failure.is_some_and(|f| f.contains("--yes")) && !forced);
        let (text, failure, forced) = run_with(true, None, &plain());
        assert!(failure.is_none() && forced && !text.contains("Type the node's name"), "{text}");
    }

    #[test]
    fn a_directory_that_cannot_be_read_is_left_alone() {
        let recovery = Plain { remains: Err("d is used by another process"), ..plain() };
        let (_, failure, forced) = run_with(true, None, &recovery);
        assert!(failure.is_some_and(|f| f.contains("another process")) && !forced);
    }

    #[test]
    fn a_long_partition_list_is_truncated_with_a_count() {
        let partitions: Vec<SurvivingPartition> =
            (0..25).map(PartitionId).map(|id| SurvivingPartition { id, completeness: Completeness::Nothing }).collect();
        assert!(list_partitions(&partitions.iter().collect::<Vec<_>>()).ends_with("18, 19 and 5 more"));
    }
}
