//! Reverts a node's data directory to an earlier moment, as the restore of a disk snapshot does, and checks that the node is fenced.

use super::{
    host::{equipment::signal, system::run},
    last_output::{RUNBOOK, is_fenced, last_lines},
    members::ClusterMembers,
};
use rollcall_tests::{DEADLINE, FailedStart, history::PAUSE, looked_for};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{task::block_in_place, time::sleep};

/// How long the load continues once the node is ahead of its snapshot, so that its peers learn of that.
const AGING: Duration = Duration::from_secs(3);
/// How often the node is started from the old copy. Each start changes the directory, and none may get it admitted.
const STARTS: usize = 4;
/// The file that a fenced node creates in its data directory.
const MARKER: &str = "old-copy";

/// Where the snapshot of a node is kept. It is removed with the node's other files.
fn snapshot_path(members: &ClusterMembers, at: usize) -> PathBuf {
    members.cluster.node(at).directory.join("snapshot")
}

/// Copies the data directory of a running node at one instant, and waits until that copy is old.
pub(super) async fn take_snapshot(members: &ClusterMembers, at: usize) -> Result<(), String> {
    let (node, name) = (members.cluster.node(at), members.cluster.name(at));
    node.mark_disturbed();
    signal("STOP", node.process())?;
    let pause = members.recorder.fault_begins(PAUSE, &[name]);
    let copied = match looked_for(DEADLINE, async || is_stopped(node.process()).then_some(())).await {
        Some(()) => copy(&node.data, &snapshot_path(members, at)),
        None => Err(format!("{name} did not stop")),
    };
    members.recorder.fault_ends(pause);
    signal("CONT", node.process())?;
    copied?;

    let mut first = None;
    let is_ahead = looked_for(DEADLINE, async || {
        let applied = applied_entries(members, at).await?;
        (applied > *first.get_or_insert(applied)).then_some(())
    });
    is_ahead.await.ok_or_else(|| format!("{name} applied no entry after its snapshot"))?;
    sleep(AGING).await;
    Ok(())
}

/// Whether no thread of the process runs. A thread finishes its write before it stops. Without `/proc`, this is always true.
fn is_stopped(process: u32) -> bool {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let mut states = threads.filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok());
    states.all(|status| status.contains("State:\tT"))
}

/// The sum of the log indexes that a node has applied, according to itself.
async fn applied_entries(members: &ClusterMembers, at: usize) -> Option<u64> {
    let (status, name) = (members.cluster.status(at).await?, members.cluster.name(at));
    status.partitions().iter().filter_map(|row| row["applied"][name].as_u64()).reduce(|sum, index| sum + index)
}

/// Copies a directory with its permissions. The target may be on another file system.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    block_in_place(|| run("cp", &["-a", &from.to_string_lossy(), &to.to_string_lossy()])).map(drop)
}

/// Replaces the data directory of a killed node with its snapshot.
pub(super) fn restore_snapshot(members: &ClusterMembers, at: usize) -> Result<(), String> {
    let (data, snapshot) = (&members.cluster.node(at).data, snapshot_path(members, at));
    fs::remove_dir_all(data).map_err(|e| e.to_string())?;
    copy(&snapshot, data)?;
    fs::remove_dir_all(snapshot).map_err(|e| e.to_string())
}

/// Starts the node from its old copy several times, and records a finding unless it is fenced each time. Leaves it stopped.
pub(super) fn check_fenced(members: &mut ClusterMembers, at: usize) {
    let name = members.name(at);
    for number in 1..=STARTS {
        let started = block_in_place(|| members.cluster.try_restart(at));
        members.cluster.kill9(at);
        let has_marker = members.cluster.node(at).data.join(MARKER).exists();
        if let Err(wrong) = check_start(started, has_marker) {
            return members.find(format!("at start {number} from an old copy of its data directory, {name} {wrong}"));
        }
    }
    eprintln!("  {name} was fenced at each of {STARTS} starts");
}

/// What is wrong with the outcome of one start from an old copy.
fn check_start(started: Result<(), FailedStart>, has_marker: bool) -> Result<(), String> {
    let Err(FailedStart { status, printed }) = started else { return Err("became ready".into()) };
    let wrong = if status.code() != Some(1) {
        format!("did not exit with 1 ({status})")
    } else if !is_fenced(&printed) {
        format!("exited without an error about an old copy that names {RUNBOOK}")
    } else if !has_marker {
        format!("exited without creating the file {MARKER}")
    } else {
        return Ok(());
    };
    Err(format!("{wrong}:\n{}", last_lines(&printed)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{os::unix::process::ExitStatusExt, process::ExitStatus};

    #[test]
    fn a_start_passes_only_with_exit_code_1_the_runbook_and_the_marker() {
        let exited = |code: i32, printed: &str| {
            Err(FailedStart { status: ExitStatus::from_raw(code << 8), printed: printed.into() })
        };
        let fenced = format!("error: this is an old copy; see {RUNBOOK}");
        assert_eq!(check_start(exited(1, &fenced), true), Ok(()));
        for (started, has_marker, expected) in [
            (Ok(()), true, "became ready"),
            (exited(2, &fenced), true, "did not exit with 1"),
            (exited(1, "error: the disk is full"), true, "without an error"),
            (exited(1, &fenced), false, "without creating"),
        ] {
            let wrong = check_start(started, has_marker).expect_err(expected);
            assert!(wrong.contains(expected), "{wrong}");
        }
    }
}
