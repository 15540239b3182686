//! Nodes in three zones: the loss of any one of them stops no partition.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{self, test_cluster::TestCluster};
use rollcall_presence::ZoneName;
use std::collections::BTreeSet;

const ZONES: [&str; 3] = ["a", "b", "c"];

async fn start(several: &TestCluster, n: u64) {
    let mut options = several.options(n, if n == 1 { &[] } else { &[1, 2] });
    options.zone = Some(ZoneName::new(ZONES[n as usize % 3]).unwrap());
    several.try_start(n, options, b"key").await.unwrap();
}

async fn until_spread(several: &TestCluster) {
    several.settled(6, 3, 0).await;
    support::until("each partition has a vote in each zone", || {
        let placement = several.placement();
        placement.assignments().all(|(_, at)| {
            let zones: BTreeSet<_> = at.voters.iter().filter_map(|voter| placement.zones.get(voter)).collect();
            at.target.is_none() && zones.len() == 3
        })
    })
    .await;
    several.until_placement_voters(5).await;
}

#[tokio::test(start_paused = true)]
async fn writes_continue_for_all_users_while_each_of_three_zones_fails_in_turn() {
    let several = TestCluster::new(8);
    for n in 1..=6 {
        start(&several, n).await;
    }
    until_spread(&several).await;
    for lost in 0..3_u64 {
        let there = [lost + 1, lost + 4];
        for n in there {
            several.kill(n).await;
        }
        for user in 0..20 {
            several.write(lost * 20 + user).await;
        }
        for n in there {
            start(&several, n).await;
        }
        until_spread(&several).await;
    }
    assert_eq!(several.missing(60), [0_u64; 0]);
    several.stop_all().await;
}
