//! A stopping node sends its clients to other nodes in batches.

use crate::multi_node::stage::{DEADLINE, node_name};
use rollcall_api::service::{ConnectRequest, Connection, Delivery, GoodbyeReason, GroupScope, prelude::*};
use rollcall_config::Settings;
use rollcall_node::{
    base::limits::DRAIN_BATCH,
    process::serve::{self, RunningNode},
};
use rollcall_presence::{MemberState, UserId, Viewer};
use std::{
    future::poll_fn,
    path::Path,
    pin::pin,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};

const CONNECTIONS: usize = 2 * DRAIN_BATCH + 50;

async fn start(folder: &Path, index: usize, join: Option<&RunningNode>) -> RunningNode {
    let mut settings = Settings::default();
    settings.node.name = node_name(index).to_string();
    settings.node.data_dir = folder.join(node_name(index).as_str());
    (settings.http.listen, settings.peer.listen) = ("127.0.0.1:0".into(), "127.0.0.1:0".into());
    settings.cluster.partitions = 1;
    // With this delay and a probe, the drain that the stop begins leaves the connections alone.
    settings.http.shutdown_delay_ms = 600_000;
    if let Some(first) = join {
        let keys = folder.join(node_name(0).as_str());
        settings.cluster.join = vec![first.cluster().peer_addr().to_string()];
        (settings.cluster.key_file, settings.auth.key_file) =
            (Some(keys.join("cluster.key")), Some(keys.join("auth.key")));
    }
    let node = serve::start(settings).await.unwrap();
    node.node().admission.set_probed();
    node
}

async fn open_connections(node: &RunningNode) -> Vec<Box<dyn Connection>> {
    let service = node.service();
    let mut connections = Vec::new();
    while connections.len() < CONNECTIONS {
        let viewer = Viewer { user: UserId::new(&format!("user{}", connections.len())).unwrap(), service: false };
        match service
            .connect(ConnectRequest {
                token: None,
                viewer,
                session: None,
                group_scope: GroupScope::All,
                watch_contacts: false,
                setting: false,
            })
            .await
        {
            Ok((_, connection)) => connections.push(connection),
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await, // the partition has no home yet
        }
    }
    connections
}

/// Stops one node of a cluster of `nodes`. Returns how many connections each step of the stop has closed. With `hurries`, it is told to
/// hurry after the first step.
async fn closed_in_each_step(nodes: usize, reason: GoodbyeReason, hurries: bool) -> Vec<usize> {
    let folder = tempfile::tempdir().unwrap();
    let node = start(folder.path(), 0, None).await;
    let other = if nodes > 1 { Some(start(folder.path(), 1, Some(&node)).await) } else { None };
    let mut placement = node.cluster().placement();
    let all_up = placement.wait_for(|now| now.members.values().filter(|m| m.state == MemberState::Up).count() == nodes);
    drop(timeout(DEADLINE, all_up).await.unwrap().unwrap());
    let mut connections = timeout(DEADLINE, open_connections(&node)).await.unwrap();
    let (hurry, mut steps) = (Notify::new(), Vec::new());
    let mut stopping = pin!(node.stop_with(hurry.notified()));
    let observed = poll_fn(|cx| {
        let (stopped, open) = (stopping.as_mut().poll(cx), connections.len());
        connections.retain_mut(|connection| {
            let delivery = connection.poll_delivery(&mut Context::from_waker(Waker::noop()));
            !matches!(delivery, Poll::Ready(Delivery::Goodbye { reason: given, .. }) if given == reason)
        });
        if connections.len() < open {
            steps.push(open - connections.len());
            if hurries {
                hurry.notify_one();
            }
        }
        stopped
    });
    timeout(DEADLINE, observed).await.unwrap();
    if let Some(other) = other {
        timeout(DEADLINE, other.stop()).await.unwrap();
    }
    steps
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_node_closes_its_connections_in_the_batches_of_a_drain() {
    assert_eq!(closed_in_each_step(2, GoodbyeReason::Drain, false).await, [DRAIN_BATCH, DRAIN_BATCH, 50]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_must_hurry_closes_the_rest_at_once() {
    assert_eq!(closed_in_each_step(2, GoodbyeReason::Drain, true).await, [DRAIN_BATCH, CONNECTIONS - DRAIN_BATCH]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_node_of_a_cluster_closes_all_connections_at_once() {
    assert_eq!(closed_in_each_step(1, GoodbyeReason::Shutdown, false).await, [CONNECTIONS]);
}
