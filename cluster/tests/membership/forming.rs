//! Nodes form a cluster, and the partitions spread over them.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{self, test_cluster::TestCluster};
use rollcall_presence::PartitionId;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn a_second_node_votes_and_a_third_gives_every_group_three_voters_and_even_leadership() {
    let several = TestCluster::new(8);
    several.start(1).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several.settled(1, 1, 0).await;
    several.start(2).await;
    several.settled(2, 2, 0).await;
    support::until("8 leaders over two nodes", || several.led().into_values().eq([4; 2])).await;
    several.start(3).await;
    several.settled(3, 3, 0).await;
    // Leaders move once the new node's clock is known.
    support::until("8 leaders over three nodes", || several.led().values().all(|count| (2..=3).contains(count))).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn three_nodes_that_start_at_once_form_one_cluster() {
    let several = TestCluster::new(8);
    let begun = Instant::now();
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    println!("formed in {:?}", begun.elapsed());
    let ids: Vec<String> = several.running().iter().map(|cluster| cluster.identity().cluster_id.clone()).collect();
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    for id in (0..8).map(PartitionId) {
        for cluster in several.running() {
            assert!(cluster.partition(id).is_hosted(), "{id} on {:?}", cluster.identity().node);
        }
    }
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fourth_node_takes_its_share_while_others_write_and_nothing_is_lost() {
    let several = std::sync::Arc::new(TestCluster::new(8));
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    let writer = tokio::spawn({
        let several = std::sync::Arc::clone(&several);
        async move {
            for user in 0..100 {
                several.write(user).await;
            }
        }
    });
    several.start(4).await;
    several.settled(4, 3, 0).await;
    writer.await.unwrap();
    // Between two moves, the cluster can look settled for a moment.
    let held = || several.running().iter().map(|cluster| cluster.hosted_partitions().len()).collect::<Vec<_>>();
    support::until("24 replicas evenly over four nodes", || held() == [6; 4]).await;
    support::until("8 leaders evenly over four nodes", || several.led().into_values().eq([2; 4])).await;
    several.settled(4, 3, 0).await;
    assert_eq!(several.missing(100), [0_u64; 0]);
    several.stop_all().await;
}
