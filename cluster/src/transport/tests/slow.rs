//! Tests of links with little bandwidth, and of requests that are canceled before they leave.

use super::support::{
    DEADLINE, NodeOptions, ProxyMode, TestNode, heartbeat, introduce, linked, two, two_through_proxies, until,
};
use crate::{
    protocol::{
        messages::RaftRequest,
        types::{CommittedLeader, LogId, RaftEntry},
    },
    transport::limits::SILENCE_MAX_MS,
};
use futures::FutureExt;
use openraft::entry::RaftEntry as _;
use rollcall_presence::{NodeName, PartitionId};
use rollcall_testkit::proxy::{Cut, Links, Shape};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
async fn a_canceled_request_leaves_the_queue() {
    let (a, b) = two().await;
    // Twice what the queue holds. Nothing is sent meanwhile, because this task does not yield.
    for _ in 0..32 {
        let response = a.link.request_presence(&b.name, vec![0; 1_024 * 1_024], DEADLINE).now_or_never();
        assert_eq!(response, None, "the queue is full");
    }
    assert!(a.request(&b, b"x").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_presence_lane_outlasts_a_slow_response_but_not_the_silence_of_its_connection() {
    let links = Links::default();
    let (proxies, dialed) = (links.clone(), AtomicUsize::new(0));
    // Each connection gets a proxy of its own.
    let dial = Arc::new(move |_: &NodeName, address: &str| {
        proxies.dial(&dialed.fetch_add(1, Relaxed).to_string(), "b", address)
    });
    let a = TestNode::start("a", NodeOptions { dial: Some(dial), ..NodeOptions::default() }).await;
    let b = TestNode::start("b", NodeOptions::default()).await;
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    let echo = || a.link.request_presence(&b.name, vec![0; 80_000], DEADLINE);
    echo().await.unwrap();
    let presence = (0..100).map(|n: u32| n.to_string()).max_by_key(|proxy| links.bytes(proxy, "b")).unwrap();
    links.shape(&presence, "b", Shape { bytes_per_s: Some(40_000), ..Shape::default() });
    echo().await.unwrap();
    assert_eq!(a.received.count("-b"), 0, "two seconds of one message are not silence");

    links.cut(&presence, "b", Cut::Silent);
    assert!(a.request(&b, b"x").await.is_err());
    assert!(a.received.count("-b") > 0, "the request timed out before the lane did");
    until("the other side notices", || b.received.count("-a") > 0).await;
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_presence_connection_that_fails_during_a_large_response_is_noticed_like_any_other() {
    let (a, b, first, _second) = two_through_proxies().await;
    first.set(ProxyMode::StallsAfter(100_000));
    // The clock is virtual.
    let response = a.link.request_presence(&b.name, b"much".to_vec(), Duration::from_millis(SILENCE_MAX_MS + 500));
    assert!(response.await.is_err());
    assert_eq!(a.received.count("-b"), 1, "the request timed out before the lane did");
    assert!(a.link.reaches(&b.name, u64::from(b'b')), "the Raft lane is not affected");
}
