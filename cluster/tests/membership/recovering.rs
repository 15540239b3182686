//! A cluster that has lost its quorum permanently continues with the data of one node.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    self,
    test_cluster::{TestCluster, node},
};
use rollcall_cluster::{
    StartError,
    recover::{self, Completeness},
};
use rollcall_presence::{PartitionId, UserId, partition_of};

#[tokio::test(flavor = "multi_thread")]
async fn the_only_survivor_of_three_nodes_is_recovered_into_a_cluster_that_others_join() {
    let several = TestCluster::new(4);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    let all_have_all = || {
        let applied =
            |n: u64, id| several.get(n).partition(PartitionId(id)).status().map(|partition| partition.applied);
        (0..several.partitions).all(|id| applied(1, id) == applied(3, id) && applied(2, id) == applied(3, id))
    };
    support::until("all have all", all_have_all).await;
    let before = several.get(3).identity().cluster_id.clone();
    let shown = versions(&several, 3);
    several.stop_all().await;
    let dir = several.dir.path().join("n3");

    let remains = recover::inspect(&dir).await.unwrap();
    assert_eq!((&remains.node, &remains.others[..]), (&node(3), &[node(1), node(2)][..]));
    assert_eq!(remains.cluster_id, before);
    assert_eq!(remains.users, 20);
    assert!(
        remains.partitions.iter().all(|partition| matches!(partition.completeness, Completeness::UpTo(_))),
        "{remains:?}"
    );

    // A node does not start after an interrupted recovery.
    std::fs::write(dir.join("unrecovered"), []).unwrap();
    let rejected = several.try_start(3, several.options(3, &[1, 2]), b"key").await.err().expect("refused");
    assert!(rejected.to_string().contains("run `rollcall recover` on it again"), "{rejected}");

    recover::force(&dir).await.unwrap();
    let back = several.try_start(3, several.options(3, &[1, 2]), b"key").await.unwrap();
    assert_ne!(back.identity().cluster_id, before);
    several.settled(1, 1, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.write(21).await;

    // The other nodes join with empty directories.
    for n in [1, 2] {
        std::fs::remove_dir_all(several.dir.path().join(format!("n{n}"))).unwrap();
        several.try_start(n, several.options(n, &[3]), b"key").await.unwrap();
    }
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    // The lost nodes may have published newer versions, and clients keep the highest version that they were shown.
    let lifted = versions(&several, 3);
    assert!(lifted.iter().zip(&shown).all(|(now, then)| *now > then + PUBLISHED_SINCE), "{shown:?} {lifted:?}");
    let all_hold_the_same = || {
        let held = versions(&several, 3);
        versions(&several, 1) == held && versions(&several, 2) == held
    };
    support::until("all hold the same", all_hold_the_same).await;
    several.stop_all().await;
}

/// More versions than a replica can be behind.
const PUBLISHED_SINCE: u64 = 1_000_000;

/// The versions of the first 20 users and the revisions of all partitions, as node `n` has them. A user it does not
/// know yet has version 0.
fn versions(several: &TestCluster, n: u64) -> Vec<u64> {
    let node = several.get(n);
    let of_user = |user: u64| {
        let name = UserId::new(&format!("user{user}")).unwrap();
        let id = partition_of(&name, several.partitions);
        node.partition(id).read(|view| view.record(&name).unwrap().map_or(0, |record| record.shown.version)).unwrap()
    };
    let of_partition = |id| node.partition(PartitionId(id)).read(|view| view.ledger().revision).unwrap();
    (0..20).map(of_user).chain((0..several.partitions).map(of_partition)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn inspecting_an_empty_directory_fails_and_creates_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let error = recover::inspect(dir.path()).await.unwrap_err();
    assert!(matches!(error, StartError::Corrupt { .. }), "{error}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}
