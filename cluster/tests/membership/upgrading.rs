//! Old data rises to the oldest supported protocol version with a quorum, and later upgrades go node by node.
//!
//! This build plays the other releases too, by claiming their protocol versions.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    DEADLINE, copy,
    test_cluster::{TestCluster, node},
    until,
};
use rollcall_cluster::{Options, StartError, recover, repair::RepairStage};
use rollcall_presence::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, PartitionId};
use std::{
    ops::RangeInclusive,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};
use tokio::time::{sleep, timeout};

const OLD_VERSION: u16 = OLDEST_PEER_PROTOCOL - 1;
const NEXT_VERSION: u16 = PROTOCOL_VERSION + 1;
const OLD: RangeInclusive<u16> = OLD_VERSION..=OLD_VERSION;
const THIS: RangeInclusive<u16> = OLDEST_PEER_PROTOCOL..=PROTOCOL_VERSION;
const NEXT: RangeInclusive<u16> = PROTOCOL_VERSION..=NEXT_VERSION;
const PLACEMENT: PartitionId = PartitionId(u16::MAX);
const USERS: u64 = 8;
/// Long enough for many elections, and for every lease to expire.
const LONG: Duration = Duration::from_secs(15);

/// Starts node `n` as a release that does not finalize an upgrade by itself.
async fn try_start(cluster: &TestCluster, n: u64, release: RangeInclusive<u16>) -> Result<(), StartError> {
    let options = Options { auto_finalize: false, ..cluster.options_of_release(n, release) };
    cluster.try_start(n, options, b"key").await.map(drop)
}

async fn start(cluster: &TestCluster, nodes: &[u64], release: RangeInclusive<u16>) {
    for n in nodes {
        try_start(cluster, *n, release.clone()).await.unwrap();
    }
}

/// Three running nodes of `release`, with some users.
async fn cluster_of(release: RangeInclusive<u16>) -> TestCluster {
    let cluster = TestCluster::new(2);
    start(&cluster, &[1, 2, 3], release).await;
    cluster.settled(3, 3, 0).await;
    cluster.until_placement_voters(3).await;
    for user in 0..USERS {
        cluster.write(user).await;
    }
    // All replicas learn what is committed.
    sleep(Duration::from_secs(1)).await;
    cluster
}

async fn stopped_old_cluster() -> TestCluster {
    let cluster = cluster_of(OLD).await;
    cluster.stop_all().await;
    cluster
}

fn version_at(cluster: &TestCluster, n: u64) -> u16 {
    cluster.get(n).placement().borrow().protocol_version
}

async fn until_version(cluster: &TestCluster, nodes: &[u64], version: u16) {
    until("the protocol version rises", || nodes.iter().all(|n| version_at(cluster, *n) == version)).await;
}

async fn assert_serves(cluster: &TestCluster) {
    cluster.write(USERS).await;
    cluster.all_led().await;
    assert_eq!(cluster.missing(USERS + 1), [0_u64; 0]);
}

async fn is_rejected_as_newer(cluster: &TestCluster, n: u64, release: RangeInclusive<u16>) -> bool {
    match try_start(cluster, n, release).await {
        Ok(()) => false,
        Err(StartError::Newer { .. }) => true,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_quorum_raises_old_data_without_the_last_member_which_follows_later() {
    let cluster = stopped_old_cluster().await;
    start(&cluster, &[1, 2], THIS).await;
    until_version(&cluster, &[1, 2], OLDEST_PEER_PROTOCOL).await;
    assert_serves(&cluster).await;
    start(&cluster, &[3, 4], THIS).await;
    cluster.settled(4, 3, 0).await;
    assert_serves(&cluster).await;
    cluster.stop_all().await;
    for n in 1..=4 {
        assert!(is_rejected_as_newer(&cluster, n, OLD).await, "n{n}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_run_alone_can_go_back() {
    let cluster = stopped_old_cluster().await;
    for n in 1..=3 {
        start(&cluster, &[n], THIS).await;
        sleep(LONG).await;
        assert!(*cluster.get(n).awaits_upgrade().borrow());
        cluster.stop(n).await;
    }
    start(&cluster, &[1, 2, 3], OLD).await;
    assert_serves(&cluster).await;
    assert_eq!(cluster.placement().protocol_version, OLD_VERSION);
    cluster.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn partitions_with_a_quorum_have_no_home_before_the_rise() {
    let cluster = stopped_old_cluster().await;
    cluster.network.drop_raft_requests(|_, _, group| group == PLACEMENT);
    start(&cluster, &[1, 2, 3], THIS).await;
    sleep(LONG).await;
    for id in (0..cluster.partitions).map(PartitionId) {
        assert!(cluster.get(1).partition(id).status().unwrap().leader.is_some(), "Raft has elected one");
        assert_eq!(cluster.home(id), None);
    }
    cluster.stop_all().await;
    cluster.network.drop_raft_requests(|_, _, _| false);
    start(&cluster, &[1, 2, 3], OLD).await;
    assert_serves(&cluster).await;
    cluster.stop_all().await;
}

/// Cuts the placement group after each number of requests in turn, until the rise gets through.
#[tokio::test(start_paused = true)]
async fn the_old_release_never_finds_an_uncommitted_rise_in_its_log() {
    let original = stopped_old_cluster().await;
    let (mut was_only_appended, mut has_gone_back) = (false, false);
    for passed in 0.. {
        let (cluster, requests) = (TestCluster::new(original.partitions), AtomicU32::new(0));
        copy(original.dir.path(), cluster.dir.path());
        cluster.network.drop_raft_requests(move |_, to, group| {
            group == PLACEMENT && *to != node(3) && requests.fetch_add(1, Ordering::Relaxed) >= passed
        });
        start(&cluster, &[1, 2], THIS).await;
        sleep(Duration::from_secs(5)).await;
        let has_risen = cluster.placement().protocol_version > OLD_VERSION;
        cluster.stop_all().await;
        if has_risen {
            break;
        }
        cluster.network.drop_raft_requests(|_, _, _| false);
        let rejected = [is_rejected_as_newer(&cluster, 1, OLD).await, is_rejected_as_newer(&cluster, 2, OLD).await];
        was_only_appended |= rejected.contains(&true);
        has_gone_back |= passed > 0 && !rejected.contains(&true);
        start(&cluster, &[3], OLD).await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(cluster.placement().protocol_version, OLD_VERSION, "after {passed} requests");
        cluster.stop_all().await;
    }
    assert!(was_only_appended && has_gone_back);
}

#[tokio::test(start_paused = true)]
async fn entries_of_a_partition_that_arrive_before_the_rise_end_the_way_back() {
    let cluster = stopped_old_cluster().await;
    start(&cluster, &[1, 2], THIS).await;
    assert_serves(&cluster).await;
    cluster.network.drop_raft_requests(|from, to, group| group == PLACEMENT && [from, to].contains(&&node(3)));
    start(&cluster, &[3], THIS).await;
    let users = |id| cluster.get(3).partition(PartitionId(id)).status().unwrap().users;
    until("n3 has the new user", || (0..cluster.partitions).map(users).sum::<u64>() > USERS).await;
    assert_eq!(version_at(&cluster, 3), OLD_VERSION);
    cluster.stop_all().await;
    assert!(is_rejected_as_newer(&cluster, 3, OLD).await);
}

#[tokio::test(start_paused = true)]
async fn old_data_without_a_quorum_is_repaired() {
    let cluster = stopped_old_cluster().await;
    start(&cluster, &[3], THIS).await;
    let repaired = async {
        let is_done = async || cluster.get(3).repair(&[node(1), node(2)], false).await.map(|plan| plan.stage);
        while is_done().await != Ok(RepairStage::Done) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(DEADLINE, repaired).await.unwrap();
    assert_eq!(version_at(&cluster, 3), OLDEST_PEER_PROTOCOL);
    assert_serves(&cluster).await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_data_is_recovered_and_rises_at_the_next_start() {
    let cluster = stopped_old_cluster().await;
    recover::force(&cluster.dir.path().join("n3")).await.unwrap();
    start(&cluster, &[3], THIS).await;
    assert_serves(&cluster).await;
    assert_eq!(version_at(&cluster, 3), OLDEST_PEER_PROTOCOL);
    cluster.stop_all().await;
    recover::force(&cluster.dir.path().join("n3")).await.unwrap();
    assert!(is_rejected_as_newer(&cluster, 3, OLD).await);
}

/// Restarts node `n` with `options`, and waits until the cluster has admitted it again.
async fn restart(cluster: &TestCluster, n: u64, options: Options) {
    cluster.stop(n).await;
    let generation = cluster.try_start(n, options, b"key").await.unwrap().identity().generation;
    let is_admitted = |at| cluster.get(at).placement().borrow().members[&node(n)].generation == generation;
    until("it is admitted", || (1..=3).all(is_admitted)).await;
    assert_serves(cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_held_upgrade_to_the_next_release_is_rolled_back_or_finalized() {
    let cluster = cluster_of(THIS).await;
    let held = |n| Options { auto_finalize: false, ..cluster.options_of_release(n, NEXT) };
    for n in 1..=3 {
        restart(&cluster, n, held(n)).await;
    }
    assert_eq!(cluster.placement().protocol_version, PROTOCOL_VERSION);

    restart(&cluster, 3, cluster.options_of_release(3, THIS)).await;
    let error = cluster.get(1).finalize().await.unwrap_err().to_string();
    assert!(error.contains("n3 runs an older release"), "{error}");

    restart(&cluster, 3, held(3)).await;
    assert_eq!(cluster.get(1).finalize().await, Ok(NEXT_VERSION));
    until_version(&cluster, &[1, 2, 3], NEXT_VERSION).await;
    restart(&cluster, 2, held(2)).await;
    cluster.stop(3).await;
    assert!(is_rejected_as_newer(&cluster, 3, THIS).await);
    assert!(matches!(try_start(&cluster, 4, THIS).await, Err(StartError::Incompatible { .. })));
    cluster.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn the_last_node_that_starts_the_next_release_finalizes_the_upgrade() {
    let cluster = cluster_of(THIS).await;
    for (n, release) in [(1, NEXT), (1, THIS), (1, NEXT), (2, NEXT), (3, NEXT)] {
        assert_eq!(cluster.placement().protocol_version, PROTOCOL_VERSION);
        restart(&cluster, n, cluster.options_of_release(n, release)).await;
    }
    until_version(&cluster, &[1, 2, 3], NEXT_VERSION).await;
    cluster.stop_all().await;
    for n in 1..=3 {
        assert!(is_rejected_as_newer(&cluster, n, THIS).await, "n{n}");
    }
}
