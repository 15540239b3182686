//! Nodes start from earlier copies of their data directories, or lose them. The tests run in virtual time.

use crate::support::{
    self, put_status,
    test_cluster::{TestCluster, node},
    until, user,
};
use rollcall_cluster::{Cluster, Environment, NoObserver, NoPresence, Options, PartitionReport, StartError, readmit};
use rollcall_presence::PartitionId;
use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::time::sleep;

const PARTITION: PartitionId = PartitionId(0);
/// How many users write after the copies were taken.
const USERS: u64 = 10;

fn status(node: &Cluster) -> PartitionReport {
    node.partition(PARTITION).status().unwrap()
}

async fn three_nodes() -> TestCluster {
    let mut nodes = TestCluster::new(1);
    (nodes.snapshot_entries, nodes.retained_log_bytes) = (Some(50), Some(0));
    tokio::join!(nodes.start(1), nodes.start(2), nodes.start(3));
    nodes.settled(3, 3, 0).await;
    nodes.until_placement_voters(3).await;
    nodes
}

/// Copies the directory of the stopped node `n`.
fn copy_of(nodes: &TestCluster, n: u64) -> PathBuf {
    let copy = nodes.dir.path().join(format!("copy{n}"));
    support::copy(&nodes.options(n, &[]).data_dir, &copy);
    copy
}

fn revert(nodes: &TestCluster, n: u64, copy: PathBuf) {
    let data_dir = nodes.options(n, &[]).data_dir;
    std::fs::remove_dir_all(&data_dir).unwrap();
    std::fs::rename(copy, data_dir).unwrap();
}

/// Waits until every running node knows that the write of user `n` is committed.
async fn until_all_have_applied(nodes: &TestCluster, n: u64) {
    let has = |it: &Arc<Cluster>| it.partition(PARTITION).read(|it| it.record(&user(n)).unwrap()).unwrap().is_some();
    until("all nodes have applied the write", || nodes.running().iter().all(has)).await;
}

/// Starts node 1, and returns why it would exit.
async fn start_watched(nodes: &TestCluster) -> Arc<OnceLock<String>> {
    let exit_reason = Arc::new(OnceLock::new());
    let reason = Arc::clone(&exit_reason);
    let on_fatal = Arc::new(move |why: &str| drop(reason.set(why.to_owned())));
    let environment = Environment { on_fatal: Some(on_fatal), ..nodes.environment(1, b"key") };
    let options = Options { cluster_keys: vec![b"key".to_vec()], ..nodes.options(1, &[]) };
    let started = Cluster::start_with(options, Arc::new(NoObserver), Arc::new(NoPresence), environment);
    nodes.adopt(1, &started.await.unwrap());
    exit_reason
}

/// Reverts nodes 2 and 3 while node 1 is unreachable, and lets them commit `writes` other entries. With `readmits`, they are then
/// readmitted, so that nothing but their history shows what has happened.
async fn assert_node_1_keeps_its_data_after(writes: u64, readmits: bool) {
    let nodes = three_nodes().await;
    nodes.network.isolate(&node(2));
    nodes.network.isolate(&node(3));
    nodes.stop_all().await;
    nodes.network.heal_all();
    let copies = [2, 3].map(|n| (n, copy_of(&nodes, n)));
    let (exit_reason, ..) = tokio::join!(start_watched(&nodes), nodes.start(2), nodes.start(3));
    for n in 0..USERS {
        nodes.write(n).await;
    }
    let good = nodes.get(1);
    let has_all =
        || (0..USERS).all(|n| good.partition(PARTITION).read(|it| it.record(&user(n)).unwrap()).unwrap().is_some());
    until("node 1 has every write", has_all).await;

    nodes.network.isolate(&node(1));
    for (n, copy) in copies {
        nodes.kill(n).await;
        revert(&nodes, n, copy);
    }
    nodes.network.isolate(&node(1));
    tokio::join!(nodes.start(2), nodes.start(3));
    nodes.nodes.lock().unwrap().remove(&1);
    for n in 0..writes {
        nodes.propose(&user(USERS), put_status(n)).await;
    }
    if writes > 50 {
        let kept = status(&good).committed;
        until("only a snapshot can reach node 1", || nodes.running().iter().all(|it| status(it).purged > kept)).await;
    }
    if readmits {
        nodes.stop_all().await;
        (2..=3).for_each(|n| readmit::mark(&nodes.options(n, &[]).data_dir).unwrap());
        nodes.network.isolate(&node(1));
        tokio::join!(nodes.start(2), nodes.start(3));
        // They wait five minutes for node 1.
        sleep(Duration::from_secs(300)).await;
        nodes.write(USERS + 1).await;
    }

    nodes.network.heal_all();
    until("node 1 exits or gives up its data", || exit_reason.get().is_some() || !has_all()).await;
    assert!(has_all());
    assert!(exit_reason.get().unwrap().contains("has diverged"), "{exit_reason:?}");
    until("the others warn", || nodes.running().iter().all(|it| it.peer_findings().diverged == [node(1)])).await;
    assert!(has_all());
    good.stop().await;
    nodes.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_shorter_history_does_not_truncate_committed_entries() {
    assert_node_1_keeps_its_data_after(1, false).await;
}

#[tokio::test(start_paused = true)]
async fn a_longer_history_does_not_overwrite_committed_entries() {
    assert_node_1_keeps_its_data_after(2 * USERS, false).await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_another_history_does_not_replace_committed_entries() {
    assert_node_1_keeps_its_data_after(300, false).await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_another_history_is_rejected_although_its_sender_is_not_known_as_an_old_copy() {
    assert_node_1_keeps_its_data_after(300, true).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_remembers_across_its_restart_how_far_a_peer_had_synced() {
    let nodes = three_nodes().await;
    nodes.kill(3).await;
    let copy = copy_of(&nodes, 3);
    nodes.start(3).await;
    nodes.kill(2).await;
    nodes.write(0).await;
    nodes.stop_all().await;
    revert(&nodes, 3, copy);

    let (_, started) = tokio::join!(nodes.start(1), async {
        sleep(Duration::from_secs(1)).await;
        nodes.try_start(3, nodes.options(3, &[1]), b"key").await
    });
    let error = started.err();
    assert!(matches!(&error, Some(StartError::OldCopy { witness, .. }) if *witness == Some(node(1))), "{error:?}");
    nodes.start(2).await;
    until("the write has survived", || nodes.missing(1).is_empty()).await;
    nodes.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn storing_the_positions_of_peers_does_not_keep_idle_nodes_writing() {
    let nodes = three_nodes().await;
    nodes.write(0).await;
    sleep(Duration::from_secs(10)).await;
    let batches = || nodes.running().iter().map(|it| it.batches_written()).collect::<Vec<_>>();
    let before = batches();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(batches(), before);
    nodes.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_founder_that_lost_its_directory_is_suspended_until_its_former_peers_have_stopped_calling() {
    let nodes = three_nodes().await;
    nodes.kill(1).await;
    std::fs::remove_dir_all(nodes.options(1, &[]).data_dir).unwrap();
    let founder = nodes.start(1).await;
    founder.wait_for_former_peers().await;
    assert!(founder.is_suspended(), "it would admit clients now");
    sleep(Duration::from_secs(120)).await;
    assert!(founder.is_suspended());
    for n in [2, 3] {
        let member = nodes.get(n);
        let foreign: Vec<_> = member.peer_findings().foreign.into_iter().map(|it| (it.name, it.is_caller)).collect();
        assert_eq!((foreign, member.is_suspended()), (vec![(node(1), false)], false));
        nodes.kill(n).await;
    }
    sleep(Duration::from_secs(30)).await;
    assert!(founder.is_suspended(), "the callers may only be restarting");
    nodes.stop(1).await;
    let founder = nodes.start(1).await;
    assert!(founder.is_suspended(), "a restart does not end it");
    sleep(Duration::from_secs(65)).await;
    assert_eq!((founder.is_suspended(), founder.peer_findings().foreign), (false, vec![]));
    nodes.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_from_before_the_first_join_exits_although_its_cluster_was_restored() {
    let nodes = TestCluster::new(1);
    nodes.start(1).await.complete_restore().await.unwrap();
    nodes.stop(1).await;
    let copy = copy_of(&nodes, 1);
    tokio::join!(nodes.start(1), nodes.start(2), nodes.start(3));
    nodes.settled(3, 3, 0).await;
    nodes.until_placement_voters(3).await;
    nodes.kill(1).await;
    revert(&nodes, 1, copy);
    let exit_reason = start_watched(&nodes).await;
    until("the copy exits", || exit_reason.get().is_some_and(|reason| reason.contains("has diverged"))).await;
    until("the cluster warns", || [2, 3].iter().any(|n| nodes.get(*n).peer_findings().diverged == [node(1)])).await;
    nodes.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn readmitted_nodes_do_not_wait_for_a_member_with_another_history() {
    let nodes = three_nodes().await;
    (2..=3).for_each(|n| nodes.network.isolate(&node(n)));
    nodes.stop_all().await;
    nodes.network.heal_all();
    let copies = [2, 3].map(|n| (n, copy_of(&nodes, n)));
    tokio::join!(nodes.start(1), nodes.start(2), nodes.start(3));
    for n in 0..USERS {
        nodes.write(n).await;
    }
    until_all_have_applied(&nodes, USERS - 1).await;
    nodes.stop_all().await;
    copies.into_iter().for_each(|(n, copy)| revert(&nodes, n, copy));
    // The two start by themselves, before they are readmitted.
    tokio::join!(nodes.start(2), nodes.start(3));
    nodes.write(USERS).await;
    until_all_have_applied(&nodes, USERS).await;
    nodes.stop_all().await;

    (1..=3).for_each(|n| readmit::mark(&nodes.options(n, &[]).data_dir).unwrap());
    let (exit_reason, ..) = tokio::join!(start_watched(&nodes), nodes.start(2), nodes.start(3));
    until("node 1 exits", || exit_reason.get().is_some_and(|reason| reason.contains("has diverged"))).await;
    nodes.write(USERS + 1).await;
    nodes.stop_all().await;
}
