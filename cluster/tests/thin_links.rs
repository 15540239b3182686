//! A replica catches up over real sockets with little bandwidth, and is sent its backlog only once.

use crate::support::{
    put_status,
    test_cluster::{TestCluster, node},
    until, user,
};
use rollcall_cluster::{Cluster, Options, PartitionReport};
use rollcall_presence::{Intent, ListChanges, ListKind, PartitionId, UserId};
use rollcall_testkit::proxy::{Links, Shape};
use std::sync::Arc;

const P: PartitionId = PartitionId(0);
const USERS: u64 = 100;
const CONTACTS: u64 = 50;
const ID_BYTES: u64 = 128;
/// The ids alone, so less than both the log entries and the snapshot.
const BACKLOG_BYTES: u64 = USERS * CONTACTS * ID_BYTES;
/// The backlog takes four seconds, and a full append longer than the keep-alive timeout.
const BYTES_PER_S: u64 = 160_000;

fn status(node: &Cluster) -> PartitionReport {
    node.partition(P).status().unwrap()
}

/// Adds contacts whose ids share no long prefix.
fn add_contacts() -> Intent {
    let add = (0..CONTACTS).map(|n| UserId::new(&format!("{n:x<0$}", ID_BYTES as usize)).unwrap()).collect();
    Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove: Vec::new() })
}

/// Starts a node with a long election timeout: a busy machine must not cause a new leader, which would restart a snapshot.
async fn start(nodes: &TestCluster, n: u64) -> Arc<Cluster> {
    let join: &[u64] = if n == 1 { &[] } else { &[1, 2] };
    let options = Options { heartbeat_ms: 500, election_ms: 1_500, ..nodes.options(n, join) };
    nodes.try_start(n, options, b"key").await.unwrap()
}

async fn catch_up(by_snapshot: bool) {
    let (mut nodes, links) = (TestCluster::over_sockets(1), Links::default());
    nodes.proxies = Some(links.clone());
    if by_snapshot {
        (nodes.snapshot_entries, nodes.retained_log_bytes) = (Some(50), Some(0));
    }
    tokio::join!(start(&nodes, 1), start(&nodes, 2), start(&nodes, 3));
    nodes.settled(3, 3, 0).await;
    let away = if nodes.home(P).unwrap().0 == node(3) { 2 } else { 3 };
    nodes.stop(away).await;
    nodes.propose(&user(0), put_status(0)).await;
    let committed = || nodes.running().iter().filter_map(|node| status(node).committed).max();
    let left_at = committed();
    for n in 0..USERS {
        nodes.propose(&user(n), add_contacts()).await;
    }
    if by_snapshot {
        until("purged", || nodes.running().iter().all(|node| status(node).purged > left_at)).await;
    }
    let (to, senders) = (node(away), [node(1), node(5 - away)]);
    for from in &senders {
        links.shape(from.as_str(), to.as_str(), Shape { bytes_per_s: Some(BYTES_PER_S), ..Shape::default() });
    }
    let sent = || senders.iter().map(|from| links.bytes(from.as_str(), to.as_str())).sum::<u64>();
    let (before, end) = (sent(), committed());
    let follower = start(&nodes, away).await;
    let is_within_limit = || sent() - before <= BACKLOG_BYTES * 3 / 2;
    until("caught up", || status(&follower).applied >= end || !is_within_limit()).await;
    assert!(is_within_limit(), "{} bytes were sent for a backlog of {BACKLOG_BYTES}", sent() - before);
    assert_eq!(follower.replication_stats().received.bytes > BACKLOG_BYTES / 4, by_snapshot);
    eprintln!("{} bytes were sent for a backlog of {BACKLOG_BYTES}", sent() - before);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catching_up_from_the_log_sends_little_more_than_the_backlog() {
    catch_up(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catching_up_from_a_snapshot_sends_little_more_than_the_backlog() {
    catch_up(true).await;
}
