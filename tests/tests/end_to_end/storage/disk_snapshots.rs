//! The procedures of `docs/operations/disk-snapshots.md`, after nodes were restored from copies of their data directories.

use rollcall_tests::{
    FORMING_MAX, FailedStart, Piped, ProcessCluster, StatusAnswer, eventually, eventually_within, poll,
};
use serde_json::{Value, json};
use std::{ops::Range, path::PathBuf, process::Command};

const RUNBOOK: &str = "docs/operations/disk-snapshots.md";
/// Enough users for every partition.
const USERS: Range<usize> = 0..48;

fn copy_directory(cluster: &ProcessCluster, at: usize) -> PathBuf {
    let copy = cluster.node(at).directory.join("snapshot");
    assert!(Command::new("cp").arg("-a").arg(&cluster.node(at).data).arg(&copy).status().expect("cp runs").success());
    copy
}

/// Copies the data directory of a running node at one instant.
fn snapshot(cluster: &ProcessCluster, at: usize) -> PathBuf {
    let node = cluster.node(at);
    node.pause();
    let is_stopped = |task: std::fs::DirEntry| {
        std::fs::read_to_string(task.path().join("stat")).is_ok_and(|stat| stat.contains(") T "))
    };
    let tasks = || std::fs::read_dir(format!("/proc/{}/task", node.process())).into_iter().flatten().flatten();
    poll(|| tasks().all(is_stopped).then_some(())).expect("every thread stops");
    let copy = copy_directory(cluster, at);
    node.wake();
    copy
}

fn revert(cluster: &mut ProcessCluster, at: usize, copy: &std::path::Path) {
    cluster.wipe(at);
    cluster.node(at).copy_data_from(copy);
}

/// Lets every user block `blocked`.
async fn block_all(cluster: &ProcessCluster, via: usize, blocked: &str) {
    for user in USERS {
        let path = format!("/v1/users/u{user}/blocks/{blocked}");
        eventually("the block is acknowledged", async || {
            (cluster.service(via).put_bare(&path).await.status == 204).then_some(())
        })
        .await;
    }
}

/// How many users block `blocked`.
async fn count_blocks(cluster: &ProcessCluster, via: usize, blocked: &str) -> usize {
    let mut count = 0;
    for user in USERS {
        let reply = eventually_within(FORMING_MAX, "the blocks are read", async || {
            Some(cluster.service(via).get(&format!("/v1/users/u{user}/blocks")).await).filter(|it| it.status == 200)
        });
        count += usize::from(reply.await.body.contains(blocked));
    }
    count
}

/// n1 need not be in the quorum of a write.
async fn until_n1_has_everything(cluster: &ProcessCluster) {
    let has_applied = |it: &Value| it["committed"].is_u64() && it["applied"]["n1"] == it["committed"];
    cluster.until_status(0, "n1 has every write", |status| status.partitions().iter().all(has_applied)).await;
}

/// Runs `rollcall` with `args`. Returns its exit code and output.
fn run(cluster: &ProcessCluster, args: &[&str]) -> (Option<i32>, String) {
    let mut command = Piped::start(&cluster.keys, args, &[]);
    (command.finish().code(), command.output.to_string())
}

fn run_online(cluster: &ProcessCluster, via: usize, args: &[&str]) -> (Option<i32>, String) {
    let (url, key) = (format!("http://{}", cluster.node(via).address), cluster.keys.join("auth.key"));
    run(cluster, &[args, &["--url", &url, "--auth-key", &key.display().to_string()]].concat())
}

fn run_offline(cluster: &ProcessCluster, at: usize, args: &[&str]) -> (Option<i32>, String) {
    run(cluster, &[args, &["--data-dir", &cluster.node(at).data.display().to_string()]].concat())
}

#[track_caller]
fn succeeds((code, output): (Option<i32>, String)) {
    assert_eq!(code, Some(0), "{output}");
}

#[track_caller]
fn assert_exits(started: Result<(), FailedStart>, reason: &str) {
    let FailedStart { status, printed } = started.expect_err("the node must not serve");
    assert!(status.code() == Some(1) && printed.contains(reason) && printed.contains(RUNBOOK), "{status}:\n{printed}");
}

/// Removes a node that has exited, and lets it join again with an empty directory.
async fn replace(cluster: &mut ProcessCluster, via: usize, at: usize) {
    succeeds(run_online(cluster, via, &["remove", cluster.name(at)]));
    cluster.wipe(at);
    let join = cluster.peer(via).to_owned();
    cluster.relaunch(at, |launch| launch.set("cluster.join", join));
    cluster.restart(at);
    cluster.await_formed(FORMING_MAX).await;
}

async fn assert_no_warning(cluster: &ProcessCluster, via: usize) {
    let has_none =
        |status: &StatusAnswer| ["diverged", "old_copy"].iter().all(|code| status.warnings(code).next().is_none());
    cluster.until_status(via, "no node warns of an old copy", has_none).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_restored_node_is_fenced_at_every_start_and_then_replaced() {
    let mut cluster = ProcessCluster::of(3).await;
    let copy = snapshot(&cluster, 2);
    block_all(&cluster, 0, "early").await;
    cluster.terminate(1);
    block_all(&cluster, 0, "late").await;
    revert(&mut cluster, 2, &copy);

    // Only n1 has the late blocks. n2 remembers across its stop that it has seen n3 further on.
    cluster.node(0).pause();
    cluster.awake(1);
    assert_exits(cluster.try_restart(2), "n2 has seen the node further on");
    cluster.kill9(1);
    assert_exits(cluster.try_restart(2), "is an old copy");
    cluster.node(0).wake();
    cluster.restart(1);
    // Without the marker, starts advance its generation and its batches.
    for _ in 0..3 {
        std::fs::remove_file(cluster.node(2).data.join("old-copy")).expect("the marker");
        assert_exits(cluster.try_restart(2), "is an old copy");
    }

    replace(&mut cluster, 0, 2).await;
    assert_eq!(count_blocks(&cluster, 2, "late").await, USERS.len());
    assert_no_warning(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn most_nodes_are_readmitted_and_follow_the_one_that_has_everything() {
    let mut cluster = ProcessCluster::of(3).await;
    let copies = [1, 2].map(|at| snapshot(&cluster, at));
    block_all(&cluster, 0, "late").await;
    until_n1_has_everything(&cluster).await;
    (1..3).for_each(|at| revert(&mut cluster, at, &copies[at - 1]));
    (1..3).for_each(|at| assert_exits(cluster.try_restart(at), "is an old copy"));

    // The old copies would form a quorum without n1, if they did not wait for it.
    cluster.kill9(0);
    for at in 1..3 {
        succeeds(run_offline(&cluster, at, &["readmit"]));
        cluster.awake(at);
    }
    for at in 1..3 {
        let has_given_up = || cluster.node(at).output().err().contains("have no leader yet").then_some(());
        eventually_within(FORMING_MAX, "they start without a leader", async || has_given_up()).await;
    }
    cluster.awake(0);
    cluster.get_ready();
    cluster.await_formed(FORMING_MAX).await;
    assert_eq!(count_blocks(&cluster, 1, "late").await, USERS.len());
    assert_no_warning(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_of_all_nodes_return_with_the_newest_of_them() {
    let mut cluster = ProcessCluster::of(3).await;
    let oldest = snapshot(&cluster, 2);
    cluster.restart(2);
    block_all(&cluster, 0, "early").await;
    let middle = snapshot(&cluster, 1);
    block_all(&cluster, 0, "kept").await;
    until_n1_has_everything(&cluster).await;
    let copies = [snapshot(&cluster, 0), middle, oldest];
    block_all(&cluster, 0, "lost").await;
    let alice = cluster.person(0, "alice");
    alice.open("web", "active").await;
    let seen = alice.set_status(json!({"status": "dnd"})).await["presence"]["version"].as_u64();

    (0..3).for_each(|at| cluster.kill9(at));
    for (at, copy) in copies.iter().enumerate() {
        revert(&mut cluster, at, copy);
        succeeds(run_offline(&cluster, at, &["readmit"]));
    }
    cluster.restart_all();
    cluster.await_formed(FORMING_MAX).await;
    assert_eq!(count_blocks(&cluster, 2, "kept").await, USERS.len());
    assert_eq!(count_blocks(&cluster, 2, "lost").await, 0);
    assert_no_warning(&cluster, 0).await;
    let is_complete = || (0..3).all(|at| !cluster.node(at).data.join("readmitted").exists());
    eventually("the readmission ends", async || is_complete().then_some(())).await;
    alice.open("web", "active").await;
    assert!(alice.sees("me").await["version"].as_u64() > seen, "open apps follow");

    // The exemption does not last.
    revert(&mut cluster, 2, &copies[2]);
    assert_exits(cluster.try_restart(2), "is an old copy");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_what_two_old_copies_have_lost_keeps_it_and_exits() {
    let mut cluster = ProcessCluster::of(3).await;
    // Both at one instant, so that neither has seen the other further on.
    (1..3).for_each(|at| cluster.kill9(at));
    let copies = [1, 2].map(|at| copy_directory(&cluster, at));
    (1..3).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    block_all(&cluster, 0, "late").await;
    until_n1_has_everything(&cluster).await;
    cluster.node(0).pause();
    (1..3).for_each(|at| revert(&mut cluster, at, &copies[at - 1]));
    (1..3).for_each(|at| cluster.awake(at));
    (1..3).for_each(|at| cluster.server(at).get_ready().expect("no reachable member knows better"));
    block_all(&cluster, 1, "fork").await;

    cluster.node(0).wake();
    let output = cluster.node(0).output().clone();
    assert!(output.ended() && output.err().contains("has diverged") && output.err().contains(RUNBOOK), "{output}");
    assert_exits(cluster.try_restart(0), "has diverged");
    assert_eq!(run_offline(&cluster, 0, &["readmit"]).0, Some(1));
    // The warning outlasts the nodes that were told.
    (1..3).for_each(|at| assert!(cluster.terminate(at).success()));
    (1..3).for_each(|at| cluster.awake(at));
    cluster.get_ready();
    let names_n1 = |status: &StatusAnswer| status.warnings("diverged").any(|it| it["nodes"] == json!(["n1"]));
    cluster.until_status(1, "the cluster warns", names_n1).await;
    assert_eq!(count_blocks(&cluster, 1, "fork").await, USERS.len());

    succeeds(run_online(&cluster, 1, &["remove", "n1"]));
    assert_no_warning(&cluster, 1).await;

    // What the cluster has lost is still in the directory of n1.
    (1..3).for_each(|at| cluster.kill9(at));
    succeeds(run_offline(&cluster, 0, &["recover", "--yes"]));
    cluster.restart(0);
    assert_eq!(count_blocks(&cluster, 0, "late").await, USERS.len());
}
