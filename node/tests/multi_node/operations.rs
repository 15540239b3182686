//! What operators and clients of a node see when it is cut off or drained, or when they request the state of the cluster.

use super::{
    client::{Client, Services},
    stage::{DEADLINE, PARTITIONS, Stage, node_name},
};
use rollcall_api::{
    service::{GoodbyeReason, ServiceError, prelude::*},
    wire::NodeState,
};
use rollcall_node::admin::{report::Report, stats_history::HistoryRequest};
use rollcall_presence::{ListKind, MemberPhase, MemberState, partition_of};
use std::sync::atomic::Ordering;

#[tokio::test(start_paused = true)]
async fn a_cut_off_node_reports_stale_then_isolated_and_accepts_clients_again_once_it_is_back() {
    let stage = Stage::new().await;
    let (alice, bob) = (Stage::user_at(0, 0), Stage::user_at(2, 0));
    stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let online = Client::connect(&stage, 1, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    friend.watch(&[&alice]).await;
    for other in 0..2 {
        stage.net.cut(&node_name(2), &node_name(other));
        stage.net.cut(&node_name(other), &node_name(2));
    }
    stage.nodes[2].links.confirmed.send_replace(false);
    friend.until("stale", |c| c.sees(&alice, "stale", true)).await;
    assert!(friend.sees(&alice, "status", "online"), "silence is no offline: {:?}", friend.held);
    friend.until("isolated", |c| c.goodbye == Some(GoodbyeReason::Isolated)).await;
    assert_eq!(friend.offlines(), 0);
    let rejected = Client::try_connect(&stage, 2, &bob, None).await.map(|_| ());
    assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    assert!(stage.nodes[2].service.ready().await.is_err());
    stage.net.heal_all();
    stage.nodes[2].links.confirmed.send_replace(true);
    let back = async {
        while Client::try_connect(&stage, 2, &bob, None).await.is_err() {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, back).await.unwrap();
    assert!(stage.nodes[2].service.ready().await.is_ok());
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_marks_already_confirmed_presences_stale_if_its_node_is_cut_off_meanwhile() {
    let stage = Stage::new().await;
    let [alice, bob, carol] = [0, 2, 1].map(|home| Stage::user_at(home, 0));
    stage.list(0, &alice, ListKind::Contacts, &[&bob], &[]).await;
    let online = Client::connect(&stage, 1, &alice).await;
    let mut friend = Client::connect(&stage, 2, &bob).await;
    let waited_for = partition_of(&carol, PARTITIONS);
    stage.no_home(waited_for);
    let node = &stage.nodes[2];
    let cut_off = async {
        let reported =
            || node.assembled.node.registry.subjects().get(&alice).and_then(|subject| subject.subscribed_stamp());
        stage.until("the first home has responded", || reported().is_some()).await;
        node.links.confirmed.send_replace(false);
        stage.make_home(waited_for, 2);
    };
    let both = [&alice, &carol];
    tokio::join!(friend.watch(&both), cut_off);
    assert!(friend.sees(&alice, "stale", true), "{:?}", friend.held);
    node.links.confirmed.send_replace(true);
    friend.until("confirmed again", |c| c.sees(&alice, "stale", false)).await;
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn clients_of_a_drained_node_go_elsewhere_without_an_event() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut online = Client::connect(&stage, 2, &alice).await;
    stage.member(2, |member| member.state = MemberState::Draining);
    for partition in [2, 5] {
        stage.make_home(rollcall_presence::PartitionId(partition), 0);
    }
    online.until("drain", |c| c.goodbye == Some(GoodbyeReason::Drain)).await;
    let rejected = Client::try_connect(&stage, 2, &alice, None).await.map(|_| ());
    assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    let again = online.resume(&stage, 1, &alice).await;
    assert!(again.welcome.resumed);
    assert_eq!(stage.reasons(2, &alice).await.len(), 1, "it still responds, and nothing happened to alice");
    drop((online, again));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_drain_that_is_canceled_midway_leaves_the_clients_connected() {
    let stage = Stage::new().await;
    let (alice, node) = (Stage::user_at(0, 0), &stage.nodes[2]);
    let mut online = Client::connect(&stage, 2, &alice).await;
    let admits = || node.assembled.node.admission.admit_connection().is_ok();
    // The node keeps its partitions, so the drain waits before it moves clients.
    stage.member(2, |member| member.state = MemberState::Draining);
    stage.until("the node rejects connections", || !admits()).await;
    stage.member(2, |member| member.state = MemberState::Up);
    stage.until("the node accepts connections again", admits).await;
    assert_eq!(node.service.ready().await, Ok(()));
    let bob = Stage::user_at(1, 0);
    stage.list(0, &bob, ListKind::Contacts, &[&alice], &[]).await;
    online.watch(&[&bob]).await;
    let friend = Client::connect(&stage, 2, &bob).await;
    online.until("bob or a goodbye", |c| c.goodbye.is_some() || c.sees(&bob, "status", "online")).await;
    assert_eq!(online.goodbye, None);
    drop((online, friend));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_takes_no_connections() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut online = Client::connect(&stage, 2, &alice).await;
    stage.placement.send_modify(|placement| {
        let mut changed = rollcall_presence::Placement::clone(placement);
        changed.epoch += 1;
        changed.members.remove(&node_name(2));
        *placement = std::sync::Arc::new(changed);
    });
    for partition in [2, 5] {
        stage.make_home(rollcall_presence::PartitionId(partition), 0);
    }
    online.until("drain", |c| c.goodbye == Some(GoodbyeReason::Drain)).await;
    let rejected = Client::try_connect(&stage, 2, &alice, None).await.map(|_| ());
    assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn every_node_shows_the_whole_cluster_and_null_for_unconfirmed_values() {
    let stage = Stage::new().await;
    let user = Stage::user_at(0, 0);
    let online = Client::connect(&stage, 1, &user).await;
    for node in &stage.nodes {
        let status = node.service.cluster_status().await;
        assert!(status.healthy, "{status:?}");
        assert_eq!((status.nodes_up, status.nodes_total, status.ring.replication), (Some(3), 3, 3));
        assert_eq!(status.nodes.iter().map(|n| n.partitions_led.unwrap()).collect::<Vec<_>>(), [2, 2, 2]);
        assert_eq!(status.nodes[1].connections, Some(1));
        assert_eq!(status.partitions[1].leader, Some(node_name(1)));
        assert_eq!(status.partitions.iter().map(|p| p.online.unwrap()).sum::<u64>(), 1);
        let located = node.service.locate(&user).await;
        assert_eq!(located.leader, Some(node_name(0)));
    }
    for other in 0..2 {
        stage.net.cut(&node_name(2), &node_name(other));
        stage.net.cut(&node_name(other), &node_name(2));
    }
    stage.nodes[2].links.confirmed.send_replace(false);
    for group in &stage.nodes[2].groups {
        group.confirms.store(false, Ordering::Relaxed);
    }
    for home in 0..3 {
        assert_eq!(stage.nodes[2].service.locate(&Stage::user_at(home, 0)).await.leader, None);
    }
    let alone = stage.nodes[2].service.cluster_status().await;
    assert!(!alone.healthy && alone.nodes_up.is_none(), "{alone:?}");
    assert_eq!(alone.nodes[0].state, NodeState::Unknown);
    assert!(alone.nodes[0].sessions.is_none() && alone.partitions.iter().all(|p| p.leader.is_none()));
    stage.member(2, |member| member.state = MemberState::Down(MemberPhase::Staying));
    let rest = stage.nodes[0].service.cluster_status().await;
    assert_eq!((rest.nodes_up, rest.nodes[2].state), (Some(2), NodeState::Unreachable));
    assert!(!rest.healthy, "the partitions that only the lost node could confirm have no leader");
    drop(online);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn details_and_history_cover_the_other_nodes() {
    let stage = Stage::new().await;
    let node = &stage.nodes[0];
    assert_eq!(node.service.cluster_status().await.nodes[1].replica_lag_ms, Some(0));
    assert_eq!(node.service.cluster_stats().await.nodes.len(), 3);
    assert!(node.links.sent.lock().unwrap().iter().any(|(_, sent)| sent.request::<HistoryRequest>().is_some()));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn the_status_takes_one_request_for_each_other_node() {
    let stage = Stage::new().await;
    let node = &stage.nodes[0];
    node.links.sent.lock().unwrap().clear();
    assert!(node.service.cluster_status().await.nodes.iter().all(|node| node.gateways.is_some()));
    let sent = std::mem::take(&mut *node.links.sent.lock().unwrap());
    let reports = sent.iter().filter(|(_, sent)| sent.request::<Report>().is_some());
    let mut asked = Vec::from_iter(reports.map(|(to, _)| to.clone()));
    asked.sort();
    assert_eq!(asked, [node_name(1), node_name(2)]);
    stage.end().await;
}
