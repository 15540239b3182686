//! Nodes fail, are cut off and come back, while the others continue.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    self,
    test_cluster::{TestCluster, node},
};
use rollcall_presence::PartitionId;
use std::time::Duration;
use tokio::time::Instant;

async fn three(partitions: u16) -> TestCluster {
    let several = TestCluster::new(partitions);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    several
}

#[tokio::test(start_paused = true)]
async fn a_killed_node_is_declared_dead_fails_over_and_regains_its_share_after_a_restart() {
    let several = three(8).await;
    for user in 0..20 {
        several.write(user).await;
    }
    let leader = several.get(1).placement_leader().unwrap();
    let victim = (1..=3).find(|n| node(*n) == leader).unwrap();
    several.kill(victim).await;
    let begun = Instant::now();
    several.all_led().await;
    println!("all led again after {:?}", begun.elapsed());
    for user in 20..40 {
        several.write(user).await;
    }
    let down = || several.placement().members[&leader].is_down();
    support::until("it is declared dead", down).await;
    println!("declared dead after {:?}", begun.elapsed());
    several.start(victim).await;
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(40), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_cluster_restarts_without_data_loss() {
    let several = three(8).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several.stop_all().await;
    // Starts one after the other, because no node needs the others to start.
    for n in [3, 1, 2] {
        several.start(n).await;
    }
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn an_isolated_node_reports_its_isolation_and_recovers_when_the_network_heals() {
    let several = three(4).await;
    let quorum_contact = several.get(3).quorum_contact();
    support::until("it is confirmed", || quorum_contact.borrow().confirmed).await;
    several.network.isolate(&node(3));
    support::until("it is not confirmed any more", || !quorum_contact.borrow().confirmed).await;
    let others = [several.get(1), several.get(2)];
    support::until("the others hold it for dead", || {
        others.iter().all(|other| other.placement().borrow().members[&node(3)].is_down())
    })
    .await;
    assert!(others.iter().any(|other| other.quorum_contact().borrow().confirmed));
    several.network.heal_all();
    support::until("it is confirmed again", || quorum_contact.borrow().confirmed).await;
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_placement_leader_that_reaches_only_one_peer_is_replaced_by_the_majority() {
    let several = TestCluster::new(4);
    tokio::join!(several.start(1), several.start(2), several.start(3), several.start(4), several.start(5));
    several.settled(5, 3, 0).await;
    several.until_placement_voters(5).await;
    let leader = several.get(1).placement_leader().unwrap();
    let [friend, far, farther, dead] = (1..=5).filter(|n| node(*n) != leader).collect::<Vec<_>>()[..] else {
        panic!("four others")
    };
    let contacts = [friend, far, farther].map(|n| several.get(n).quorum_contact());
    support::until("all are in touch", || {
        contacts.iter().all(|quorum_contact| quorum_contact.borrow().reaches_majority)
    })
    .await;
    several.kill(dead).await;
    for other in [far, farther] {
        several.network.cut(&leader, &node(other));
        several.network.cut(&node(other), &leader);
    }
    // `friend`, which both sides reach, must not wait for a leader that has lost its quorum.
    support::until("another one leads", || {
        assert!(
            contacts.iter().all(|quorum_contact| quorum_contact.borrow().reaches_majority),
            "nobody here is cut off"
        );
        let led = |n| several.get(n).placement_leader().is_some_and(|now| now != leader);
        [friend, far, farther].into_iter().all(led)
            && contacts.iter().all(|quorum_contact| quorum_contact.borrow().confirmed)
    })
    .await;
    several.network.heal_all();
    several.start(dead).await;
    several.settled(5, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_home_serves_no_lease_reads_after_a_clock_jump_until_a_quorum_confirms_it() {
    let several = three(1).await;
    let (home, _) = several.home(PartitionId(0)).unwrap();
    let home = several.running().into_iter().find(|cluster| cluster.identity().node == home).unwrap();
    let confirms = || tokio::time::timeout(Duration::from_secs(1), home.partition(PartitionId(0)).confirm());
    confirms().await.unwrap().unwrap();
    several.network.isolate(&home.identity().node);
    // This looks as if the machine had been suspended: by the monotonic clock, the lease is still valid.
    (1..=3).for_each(|n| several.set_clock(n, Duration::from_secs(60)));
    assert!(!matches!(confirms().await, Ok(Ok(_))), "nobody could confirm it");
    several.network.heal_all();
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn one_broken_link_gets_no_node_declared_dead() {
    let several = three(4).await;
    let leader = several.get(1).placement_leader().unwrap();
    let others: Vec<_> = (1..=3).map(node).filter(|name| *name != leader).collect();
    several.network.cut(&others[0], &others[1]);
    several.network.cut(&others[1], &others[0]);
    // Longer than a lease, after which a silent node would be declared dead.
    let until = Instant::now() + std::time::Duration::from_secs(7);
    while Instant::now() < until {
        assert!(several.placement().members.values().all(|member| !member.is_down()));
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    several.network.heal_all();
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_loses_nothing_and_moves_no_replica() {
    let several = three(8).await;
    for user in 0..20 {
        several.write(user).await;
    }
    for n in 1..=3 {
        assert!(several.get(n).leave(support::DEADLINE).await, "n{n} could not leave");
        assert_eq!(several.led()[&node(n)], 0);
        several.stop(n).await;
        several.start(n).await;
        several.settled(3, 3, 0).await;
        several.write(100 + n).await;
    }
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_gone_for_too_long_is_replaced_by_a_fourth() {
    let mut several = TestCluster::new(4);
    several.replace_after_ms = 1_000;
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    for user in 0..20 {
        several.write(user).await;
    }
    several.start(4).await;
    several.settled(4, 3, 0).await;
    several.kill(2).await;
    support::until("nothing waits for it any more", || {
        several.placement().assignments().all(|(_, at)| !at.is_hosted_by(&node(2)))
    })
    .await;
    several.settled(3, 3, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.start(2).await;
    several.settled(4, 3, 0).await;
    assert_eq!(several.missing(20), [0_u64; 0]);
    several.stop_all().await;
}
