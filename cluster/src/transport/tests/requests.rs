//! Tests of requests, responses and messages between nodes that reach each other.

use super::support::{heartbeat, name, two, until, vote};
use crate::{protocol::messages::RaftResponse, transport::interface::LinkError};
use futures::future::join_all;
use rollcall_presence::PartitionId;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn requests_get_responses_in_both_directions_on_every_lane() {
    let (a, b) = two().await;
    for (from, to) in [(&a, &b), (&b, &a)] {
        assert_eq!(from.control(to, b"hello").await.unwrap(), b"control: hello");
        assert_eq!(from.request(to, b"hello").await.unwrap(), format!("{} asked hello", from.name).into_bytes());
        let told = from.link.request(&to.name, PartitionId(3), heartbeat()).await.unwrap();
        assert!(matches!(told, RaftResponse::Append(told) if told.is_success()));
        let joined = from.link.join(&to.address.to_string(), b"hello".to_vec()).await;
        assert_eq!(joined.unwrap(), b"join: hello");
    }
    assert!(a.link.reaches(&b.name, u64::from(b'b')));
    assert!(!a.link.reaches(&b.name, 7));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_request_gets_no_response_and_an_unknown_node_is_unreachable() {
    let (a, b) = two().await;
    assert_eq!(a.request(&b, b"nonsense").await, Err(LinkError::NoResponse(b.name.clone())));
    assert_eq!(a.request(&b, b"too much").await, Err(LinkError::NoResponse(b.name.clone())));
    assert!(a.request(&b, b"x").await.is_ok(), "the lane stands");
    let none = a.link.request(&b.name, PartitionId(99), heartbeat()).await;
    assert_eq!(none.unwrap_err(), LinkError::NoResponse(b.name.clone()));
    let nobody = name("nobody");
    let asked = a.link.request(&nobody, PartitionId(1), heartbeat()).await;
    assert_eq!(asked.unwrap_err(), LinkError::Unreachable(nobody.clone()));
    assert!(!a.link.notify_presence(&nobody, vec![1]));
}

#[tokio::test(start_paused = true)]
async fn a_request_without_a_response_times_out_and_blocks_no_other() {
    let (a, b) = two().await;
    let deadline = Duration::from_millis(200);
    let never = || a.link.request_presence(&b.name, b"never".to_vec(), deadline);
    let (never, others) = tokio::join!(never(), join_all((0..100).map(|_| a.request(&b, b"x"))));
    assert_eq!(never, Err(LinkError::NoResponse(b.name.clone())));
    assert!(others.into_iter().all(|response| response.unwrap() == b"a asked x"));
}

#[tokio::test(start_paused = true)]
async fn a_slow_raft_group_blocks_no_other() {
    let (a, b) = two().await;
    let slots = b.received.voting.forget_permits(usize::MAX);
    assert!(slots > 0);
    let slow = a.link.request(&b.name, PartitionId(1), vote());
    tokio::pin!(slow);
    assert!(futures::poll!(&mut slow).is_pending());
    for _ in 0..10 {
        assert!(a.link.request(&b.name, PartitionId(2), heartbeat()).await.is_ok());
    }
    assert!(futures::poll!(&mut slow).is_pending());
    b.received.voting.add_permits(1);
    assert!(matches!(slow.await, Ok(RaftResponse::Vote(told)) if told.vote_granted));
}

#[tokio::test(start_paused = true)]
async fn thousands_of_notifications_arrive_in_order_and_before_a_later_request() {
    let (a, b) = two().await;
    for number in 0..20_000_u32 {
        assert!(a.link.notify_presence(&b.name, number.to_le_bytes().to_vec()));
    }
    assert_eq!(a.request(&b, b"how many").await.unwrap(), b"20000");
    let told: Vec<_> = (0..20_000_u32).map(|number| number.to_le_bytes().to_vec()).collect();
    assert!(*b.received.told.lock() == told);
    assert_eq!(*b.received.events.lock(), ["+a"]);
}

#[tokio::test(start_paused = true)]
async fn a_large_message_arrives_intact() {
    let (a, b) = two().await;
    let large = vec![7; crate::transport::limits::MESSAGE_MAX_BYTES - 100];
    assert!(a.link.notify_presence(&b.name, large.clone()));
    until("it came", || !b.received.told.lock().is_empty()).await;
    assert!(b.received.told.lock()[0] == large);
    let answered = a.link.control(&b.name, large.clone(), Duration::from_secs(20)).await.unwrap();
    assert_eq!(answered.len(), large.len() + 9);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_closes_its_lanes_and_frees_its_port() {
    let (a, b) = two().await;
    b.link.stop().await;
    until("the other hears of it", || a.received.count("-b") == 1).await;
    let gone = || !a.link.reaches(&b.name, u64::from(b'b'));
    until("both lanes end", gone).await;
    assert_eq!(a.control(&b, b"hello").await, Err(LinkError::Unreachable(b.name.clone())));
    tokio::net::TcpListener::bind(b.address).await.unwrap();
    assert_eq!(b.control(&a, b"hello").await, Err(LinkError::Unreachable(a.name.clone())));
}
