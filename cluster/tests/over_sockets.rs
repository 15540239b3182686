//! A cluster over real sockets: it forms, loses a node, restarts, and rejects a node with a wrong key.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    self,
    test_cluster::{TestCluster, node},
};
use rollcall_cluster::StartError;

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_form_a_cluster_and_a_lost_node_rejoins() {
    let several = TestCluster::over_sockets(8);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several.stop(2).await;
    several.all_led().await;
    for user in 20..40 {
        several.write(user).await;
    }
    support::until("it is declared dead", || several.placement().members[&node(2)].is_down()).await;
    several.start(2).await;
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(40), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_cluster_restarts_and_a_wrong_key_is_rejected() {
    let several = TestCluster::over_sockets(4);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for user in 0..10 {
        several.write(user).await;
    }
    several.stop_all().await;
    tokio::join!(several.start(3), several.start(2), several.start(1));
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(10), [0_u64; 0]);
    let mut options = several.options(4, &[1]);
    options.join_timeout_ms = 10_000;
    let Err(error) = several.try_start(4, options, b"another").await else { panic!("it was let in") };
    assert!(matches!(error, StartError::WrongKey { .. }), "{error}");
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_cluster_that_starts_again_at_new_addresses_forms_and_takes_writes() {
    let several = TestCluster::over_sockets(4);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for user in 0..10 {
        several.write(user).await;
    }
    several.stop_all().await;
    // One address is enough for a node to find all others.
    let start = async |n, join: &[u64]| several.try_start(n, several.moved(n, join), b"key").await.unwrap();
    tokio::join!(start(1, &[]), start(2, &[1]), start(3, &[1]));
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(10), [0_u64; 0]);
    several.write(11).await;
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_founder_at_a_new_address_comes_back_although_the_others_elect_a_leader_without_it() {
    let several = TestCluster::over_sockets(4);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    // The founder misses a change of the placement, so it cannot win the next election.
    several.stop(1).await;
    let (epoch, mut placement) = (several.placement().epoch, several.get(2).placement());
    let changed = placement.wait_for(|placement| placement.epoch > epoch);
    assert!(tokio::time::timeout(crate::support::DEADLINE, changed).await.unwrap().is_ok());
    several.stop_all().await;
    let start = async |n, join: &[u64]| several.try_start(n, several.moved(n, join), b"key").await.unwrap();
    start(1, &[]).await;
    tokio::join!(start(2, &[1, 3]), start(3, &[1, 2]));
    several.settled(3, 3, 0).await;
    several.write(1).await;
    several.stop_all().await;
}
