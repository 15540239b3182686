//! Tests of links with little bandwidth, and of requests that are canceled before they leave.

use super::support::{DEADLINE, NodeOptions, TestNode, heartbeat, introduce, linked, two};
use crate::raft::{
    messages::RaftRequest,
    types::{CommittedLeader, LogId, RaftEntry},
};
use futures::FutureExt;
use openraft::entry::RaftEntry as _;
use rollcall_presence::{NodeName, PartitionId};
use rollcall_testkit::proxy::{Links, Shape};
use std::sync::Arc;

#[tokio::test]
async fn a_lane_stays_up_while_one_append_takes_longer_than_the_keep_alive_timeout() {
    let links = Links::default();
    let proxies = links.clone();
    let dial = Arc::new(move |_: &NodeName, address: &str| proxies.dial("a", "b", address));
    let a = TestNode::start("a", NodeOptions { dial: Some(dial), ..NodeOptions::default() }).await;
    let b = TestNode::start("b", NodeOptions::default()).await;
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    links.shape("a", "b", Shape { bytes_per_s: Some(80_000), ..Shape::default() });
    let RaftRequest::Append(mut append) = heartbeat() else { unreachable!() };
    // 240 kB, which take three seconds.
    append.entries = (0..40_000).map(|n| RaftEntry::new_blank(LogId::new(CommittedLeader { term: 1 }, n))).collect();
    let response = a.link.request(&b.name, PartitionId(1), RaftRequest::Append(append));
    tokio::time::timeout(DEADLINE, response).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_canceled_request_leaves_the_queue() {
    let (a, b) = two().await;
    // Twice what the queue holds. Nothing is sent meanwhile, because this task does not yield.
    for _ in 0..32 {
        let response = a.link.request_presence(&b.name, vec![0; 1_024 * 1_024], DEADLINE).now_or_never();
        assert_eq!(response, None, "the queue is full");
    }
    assert!(a.request(&b, b"x").await.is_ok());
}
