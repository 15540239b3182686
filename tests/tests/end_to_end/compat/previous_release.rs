//! Upgrades of a loaded cluster from the binary of the previous release. `tests/compat/README.md` says how to run these tests.

use super::{
    await_protocol,
    loaded_cluster::{Binary, LoadedCluster, PEERS, is_ready},
};
use rollcall_cluster::UPGRADE_ADVICE;
use rollcall_tests::{ProcessCluster, Shape, eventually, looked_for};
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];
const PREVIOUS_PROTOCOL: u16 = 10;
/// How long a test watches a node that must keep waiting: several election timeouts.
const WAITING: Duration = Duration::from_secs(4);
/// What the placement leader logs before it appends the rise.
const RAISING: &str = "raising the cluster to protocol version";

fn has_printed(cluster: &ProcessCluster, at: usize, text: &str) -> bool {
    cluster.node(at).output().to_string().contains(text)
}

/// Checks that a node on this build keeps running, is not ready and rejects clients.
async fn assert_waiting(cluster: &ProcessCluster, at: usize) {
    let service = cluster.service(at);
    let read = async || service.try_send("GET", "/v1/users/player0/presence", &[], None).await.ok();
    eventually("the node listens", read).await;
    let serves = looked_for(WAITING, async || {
        let status = read().await.expect("the node keeps running").status;
        (status != 503 || is_ready(cluster, at).await).then_some(status)
    });
    assert_eq!(serves.await, None);
}

/// Restarts one node on this build while the others run the previous release.
async fn upgrade_only(loaded: &mut LoadedCluster, at: usize) {
    assert!(loaded.cluster.terminate(at).success());
    loaded.start_node(at, Binary::Current);
    let says_what_to_do = async || has_printed(&loaded.cluster, at, UPGRADE_ADVICE).then_some(());
    eventually("the node says what to do", says_what_to_do).await;
    assert_waiting(&loaded.cluster, at).await;
    loaded.assert_serving().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn a_cluster_is_upgraded_with_all_nodes_stopped() {
    let mut loaded = LoadedCluster::start().await;
    loaded.upgrade(&ALL).await;
    loaded.check().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn a_rolling_attempt_waits_at_its_first_node_and_can_be_undone() {
    let mut loaded = LoadedCluster::start().await;
    upgrade_only(&mut loaded, 0).await;
    assert!(loaded.cluster.terminate(0).success());
    loaded.start_node(0, Binary::Previous);
    await_protocol(&loaded.cluster, PREVIOUS_PROTOCOL).await;

    upgrade_only(&mut loaded, 2).await;
    loaded.upgrade(&ALL).await;
    loaded.check().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn a_rolling_attempt_that_goes_on_regardless_loses_nothing() {
    let mut loaded = LoadedCluster::start().await;
    upgrade_only(&mut loaded, 0).await;
    // With the second node, the quorum passes to this build. The third is left alone, with its clients.
    for at in 1..3 {
        assert!(loaded.cluster.terminate(at).success());
        loaded.start_node(at, Binary::Current);
        loaded.cluster.server(at).get_ready().expect("a quorum serves");
        loaded.assert_serving().await;
    }
    loaded.check().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn a_cluster_that_has_lost_a_member_is_upgraded() {
    let mut loaded = LoadedCluster::start().await;
    loaded.cluster.wipe(0);
    loaded.upgrade(&[1, 2]).await;
    loaded.cluster.join_another();
    let removal = loaded.cluster.remove(1, 0).await;
    assert!((200..300).contains(&removal.status), "{}", removal.body);
    loaded.check().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn a_node_that_ran_this_build_alone_returns_to_the_previous_release() {
    let mut loaded = LoadedCluster::start().await;
    // Without a handover, one of the nodes still takes itself for the placement leader.
    ALL.into_iter().for_each(|at| loaded.cluster.kill9(at));
    for at in ALL {
        loaded.start_node(at, Binary::Current);
        assert_waiting(&loaded.cluster, at).await;
        loaded.cluster.kill9(at);
    }
    ALL.into_iter().for_each(|at| loaded.start_node(at, Binary::Previous));
    loaded.cluster.get_ready();
    await_protocol(&loaded.cluster, PREVIOUS_PROTOCOL).await;
    loaded.assert_serving().await;

    loaded.upgrade(&ALL).await;
    loaded.check().await;
}

/// Stops all nodes when the rise is in the placement leader's log, and in no other. Returns that node, which the previous release rejects.
async fn interrupt_the_rise(loaded: &mut LoadedCluster) -> usize {
    loaded.stop_all();
    // The delay leaves time to stop the followers before the entry reaches them. It needs longer timeouts.
    let slow = Shape { delay: Duration::from_millis(300), ..Shape::default() };
    for at in ALL {
        loaded.links.shape(PEERS, loaded.cluster.name(at), slow);
        loaded.cluster.relaunch(at, |launch| launch.set("cluster.heartbeat_ms", 800).set("cluster.election_ms", 2_400));
        loaded.start_node(at, Binary::Current);
    }
    let raising = async || ALL.into_iter().find(|at| has_printed(&loaded.cluster, *at, RAISING));
    let leader = eventually("the leader proposes the rise", raising).await;
    ALL.into_iter().filter(|at| *at != leader).for_each(|at| loaded.cluster.kill9(at));
    assert_waiting(&loaded.cluster, leader).await;
    assert!(loaded.cluster.terminate(leader).success());
    loaded.links.heal();
    for at in ALL {
        loaded.cluster.relaunch(at, |launch| launch.unset("cluster.heartbeat_ms").unset("cluster.election_ms"));
    }

    loaded.start_node(leader, Binary::Previous);
    let printed = loaded.cluster.server(leader).get_ready().expect_err("it would apply the rise unchecked").printed;
    assert!(printed.contains("written by a newer version"), "{printed}");
    leader
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn an_uncommitted_rise_is_finished_at_the_next_start() {
    let mut loaded = LoadedCluster::start().await;
    interrupt_the_rise(&mut loaded).await;
    loaded.upgrade(&ALL).await;
    loaded.check().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0.6.0 in PREVIOUS_PROGRAM"]
async fn the_nodes_that_an_uncommitted_rise_did_not_reach_return_to_the_previous_release() {
    let mut loaded = LoadedCluster::start().await;
    let leader = interrupt_the_rise(&mut loaded).await;
    let followers = Vec::from_iter(ALL.into_iter().filter(|at| *at != leader));
    followers.iter().for_each(|at| loaded.start_node(*at, Binary::Previous));
    loaded.cluster.get_ready();
    loaded.assert_serving().await;
    loaded
        .cluster
        .until_status(followers[0], "the rise is not in effect", |it| it.0["protocol"] == PREVIOUS_PROTOCOL)
        .await;

    loaded.upgrade(&ALL).await;
    loaded.check().await;
}
