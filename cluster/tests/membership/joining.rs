//! Which nodes may join a cluster, and the errors that rejected nodes get.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::support::{
    self,
    test_cluster::{TestCluster, address, node},
};
use rollcall_cluster::{Options, StartError};
use rollcall_presence::MemberState;
use std::time::Duration;

async fn rejected(several: &TestCluster, n: u64, change: impl FnOnce(&mut Options), key: &[u8]) -> StartError {
    let mut options = several.options(n, &[1]);
    options.join_timeout_ms = 3_000;
    change(&mut options);
    match several.try_start(n, options, key).await {
        Ok(_) => panic!("it was let in"),
        Err(error) => error,
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_join_reports_the_reason_and_the_fix() {
    let several = TestCluster::new(4);
    several.start(1).await;
    several.settled(1, 1, 0).await;

    let error = rejected(&several, 2, |_| {}, b"another").await;
    assert!(matches!(&error, StartError::WrongKey { address: a } if *a == address(1)), "{error}");

    let error = rejected(&several, 2, |options| options.partitions = 5, b"key").await;
    assert!(matches!(error, StartError::Partitions { stored: 4, configured: 5 }), "{error}");

    let error = rejected(&several, 2, |options| options.join = vec![address(7), address(8)], b"key").await;
    let text = error.to_string();
    assert!(matches!(error, StartError::JoinTimedOut { .. }), "{text}");
    assert!(text.contains(&address(7)) && text.contains(&address(8)), "{text}");

    // After all these rejections, the same directory can still join.
    several.start(2).await;
    several.settled(2, 2, 0).await;
    several.stop(2).await;
    std::fs::remove_dir_all(several.dir.path().join("n2")).unwrap();
    let error = rejected(&several, 2, |_| {}, b"key").await;
    let text = error.to_string();
    assert!(matches!(error, StartError::NameInUse { .. }), "{text}");
    assert!(text.contains("`rollcall remove n2`"), "{text}");
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_node_is_not_bound_to_the_settings_that_were_rejected() {
    let several = TestCluster::new(4);
    several.start(1).await;
    several.settled(1, 1, 0).await;
    let error = rejected(&several, 2, |options| options.partitions = 8, b"key").await;
    assert!(matches!(error, StartError::Partitions { stored: 4, configured: 8 }), "{error}");
    several.start(2).await;
    let error = rejected(&several, 3, |options| options.node = node(4), b"another").await;
    assert!(matches!(error, StartError::WrongKey { .. }), "{error}");
    several.start(3).await;
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_never_learned_of_its_admission_joins_as_the_same_member() {
    let several = TestCluster::new(4);
    several.start(1).await;
    several.settled(1, 1, 0).await;
    rejected(&several, 2, |options| options.partitions = 8, b"key").await;
    // The directory as it is while a join waits for its response.
    let (directory, waiting) = (several.dir.path().join("n2"), several.dir.path().join("waiting"));
    assert!(std::process::Command::new("cp").arg("-a").arg(&directory).arg(&waiting).status().unwrap().success());
    several.start(2).await;
    let admitted = several.placement().members[&node(2)].raft_id;
    several.kill(2).await;
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::rename(&waiting, &directory).unwrap();
    several.start(2).await;
    let placement = several.placement();
    assert_eq!((placement.members.len(), placement.members[&node(2)].raft_id), (2, admitted));
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_join_is_rejected_if_either_node_advertises_a_local_only_address() {
    let several = TestCluster::new(4);
    // The node listens on every address, and has no advertised address.
    let everywhere = |options: &mut Options| options.peer_advertise = Some("0.0.0.0:7701".into());
    let mut founder = several.options(1, &[]);
    everywhere(&mut founder);
    several.try_start(1, founder, b"key").await.unwrap();
    let unadvertised = |error: StartError, name: u64| {
        let text = error.to_string();
        assert!(matches!(error, StartError::Unadvertised { .. }), "{text}");
        assert!(text.contains(&format!("set peer.advertise on n{name} ")), "{text}");
        assert_eq!(several.placement().members.len(), 1, "it changed nothing");
    };
    unadvertised(rejected(&several, 2, |_| {}, b"key").await, 1);

    several.stop(1).await;
    several.start(1).await;
    several.settled(1, 1, 0).await;
    unadvertised(rejected(&several, 2, everywhere, b"key").await, 2);
    several.start(2).await;
    several.settled(2, 2, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_joining_node_times_out_instead_of_founding_a_cluster() {
    let several = TestCluster::new(4);
    let error = rejected(&several, 2, |_| {}, b"key").await;
    assert!(matches!(error, StartError::JoinTimedOut { .. }), "{error}");
    // It can still join with the same directory, once there is a cluster.
    several.start(1).await;
    several.start(2).await;
    several.settled(2, 2, 0).await;
    several.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_the_same_join_list_form_exactly_one_cluster() {
    let several = TestCluster::over_sockets(4);
    let start = async |n| several.try_start(n, several.options(n, &[1, 2, 3]), b"key").await.unwrap();
    {
        let (first, second) = (start(1), start(2));
        tokio::pin!(first, second);
        let too_early = tokio::time::timeout(Duration::from_secs(2), async { tokio::join!(&mut first, &mut second) });
        assert!(too_early.await.is_err(), "the third one is silent");
        tokio::join!(first, second, start(3));
    }
    several.settled(3, 3, 0).await;
    let founded = several.get(2).identity().cluster_id.clone();

    several.stop(1).await;
    std::fs::remove_dir_all(several.dir.path().join("n1")).unwrap();
    // Its old name is still a member's, so the empty node needs a new one.
    let options = Options { node: node(4), ..several.options(1, &[1, 2, 3]) };
    several.try_start(1, options, b"key").await.unwrap();
    assert_eq!(several.get(1).identity().cluster_id, founded);
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_keeps_its_identity_and_is_a_new_generation() {
    let several = TestCluster::new(4);
    tokio::join!(several.start(1), several.start(2), several.start(3));
    several.settled(3, 3, 0).await;
    let before = several.placement().members[&node(2)].clone();
    several.stop(2).await;
    several.start(2).await;
    support::until("the new generation is known", || {
        let after = several.placement().members[&node(2)].clone();
        after.generation > before.generation && after.state == MemberState::Up && after.raft_id == before.raft_id
    })
    .await;
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn any_member_directs_a_joining_node_to_the_placement_leader() {
    let several = TestCluster::new(4);
    tokio::join!(several.start(1), several.start(2));
    several.settled(2, 2, 0).await;
    let mut options = several.options(3, &[2]);
    options.join = vec![address(9), address(2)];
    several.try_start(3, options, b"key").await.unwrap();
    several.settled(3, 3, 0).await;
    several.stop_all().await;
}
