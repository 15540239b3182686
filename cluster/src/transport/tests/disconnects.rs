//! Tests of links that are cut and come back.

use super::support::{
    DEADLINE, NodeOptions, ProxyMode, TestNode, introduce, linked, two, two_through_proxies, until, vote,
};
use crate::transport::{interface::LinkError, limits::CONCURRENT_REQUESTS_MAX};
use futures::future::join_all;
use rollcall_presence::PartitionId;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_cut_link_is_lost_on_both_sides_and_reconnects() {
    let (a, b, first, second) = two_through_proxies().await;
    first.set(ProxyMode::Closed);
    second.set(ProxyMode::Closed);
    until("both hear of it", || a.received.count("-b") == 1 && b.received.count("-a") == 1).await;
    until("nothing is reached", || !a.link.reaches(&b.name, 98) && !b.link.reaches(&a.name, 97)).await;
    assert_eq!(a.request(&b, b"x").await, Err(LinkError::Unreachable(b.name.clone())));
    assert!(!a.link.notify_presence(&b.name, b"lost".to_vec()));
    first.set(ProxyMode::Open);
    second.set(ProxyMode::Open);
    linked(&a, &b).await;
    assert!(a.link.notify_presence(&b.name, b"heard".to_vec()));
    until("what is told comes", || !b.received.told.lock().is_empty()).await;
    assert_eq!(*b.received.told.lock(), [b"heard"]);
}

#[tokio::test(start_paused = true)]
async fn a_link_cut_one_way_is_lost_on_both_sides_but_reverse_requests_still_work() {
    let (a, b, first, _second) = two_through_proxies().await;
    first.set(ProxyMode::Closed);
    until("both hear of it", || a.received.count("-b") == 1 && b.received.count("-a") == 1).await;
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert_eq!(a.control(&b, b"x").await, Err(LinkError::Unreachable(b.name.clone())));
    first.set(ProxyMode::Open);
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_silent_link_is_detected_and_its_requests_get_no_response() {
    let (a, b, first, second) = two_through_proxies().await;
    first.set(ProxyMode::Silent);
    second.set(ProxyMode::Silent);
    let asked = a.link.control(&b.name, b"x".to_vec(), DEADLINE).await;
    assert_eq!(asked, Err(LinkError::NoResponse(b.name.clone())), "it was on its way when the link was given up");
    until("both hear of it", || a.received.count("-b") == 1 && b.received.count("-a") == 1).await;
    first.set(ProxyMode::Open);
    second.set(ProxyMode::Open);
    linked(&a, &b).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn notifications_on_a_new_link_arrive_after_the_receivers_link_up_event() {
    let (a, b, first, second) = two_through_proxies().await;
    for node in [&a, &b] {
        assert!(node.received.greeting.set(std::sync::Arc::clone(&node.link)).is_ok());
    }
    let lost = || (a.received.count("-b"), b.received.count("-a"));
    let greeted = |node: &TestNode| node.received.events.lock().last().is_some_and(|event| event == "hi");
    for round in 1..=20 {
        let cut = [&first, &second];
        let cut = if round % 3 == 0 { &cut[..1] } else { &cut[..] };
        let before = lost();
        cut.iter().for_each(|proxy| proxy.set(ProxyMode::Closed));
        until("both hear of it", || lost().0 > before.0 && lost().1 > before.1).await;
        cut.iter().for_each(|proxy| proxy.set(ProxyMode::Open));
        until("both are greeted", || greeted(&a) && greeted(&b)).await;
    }
    for node in [&a, &b] {
        let events = node.received.events.lock().clone();
        let (mut links, mut greetings) = (0, 0);
        for event in &events {
            links += usize::from(event.starts_with('+'));
            greetings += usize::from(event == "hi");
            // The first link came before greetings were switched on.
            assert!(greetings < links, "a greeting comes before its link: {events:?}");
        }
        node.link.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_is_linked_again() {
    let (a, b) = two().await;
    let listen = Some(b.address);
    b.link.stop().await;
    let b = TestNode::start("b", NodeOptions { listen, generation: 1, ..NodeOptions::default() }).await;
    b.link.set_members("c1", vec![a.at(), b.at()]);
    linked(&a, &b).await;
    assert_eq!(*a.received.events.lock(), ["+b", "-b", "+b"]);
    assert_eq!(a.request(&b, b"x").await.unwrap(), b"a asked x");
}

#[tokio::test(start_paused = true)]
async fn links_that_are_dropped_end_like_those_of_a_dead_node() {
    let (a, b) = two().await;
    let (address, heard) = (b.address, std::sync::Arc::clone(&b.received));
    drop(b);
    until("the other hears of it", || a.received.count("-b") == 1).await;
    until("nothing is left of it", || std::sync::Arc::strong_count(&heard) == 1).await;
    until("its port is free", || std::net::TcpListener::bind(address).is_ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_full_presence_lane_is_dropped_and_reconnects_and_both_sides_are_notified() {
    let (a, b) = two().await;
    let heard = std::sync::Arc::clone(&b.received);
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let (held, holding) = std::sync::mpsc::channel();
    let deaf = std::thread::spawn(move || {
        let _deaf = heard.delivery_lock.lock();
        held.send(()).unwrap();
        let _ = stopped.recv();
    });
    holding.recv().unwrap();
    let message = vec![0; 64 * 1_024];
    let told = (0..4_096).take_while(|_| a.link.notify_presence(&b.name, message.clone())).count();
    assert!(told < 1_024, "its bound is 16 MiB, of which {told} messages were told");
    stop.send(()).unwrap();
    deaf.join().unwrap();
    // At least once: on a busy machine the link may be lost again before this check.
    let again = || a.received.count("-b") >= 1 && b.received.count("-a") >= 1;
    until("both hear of it", again).await;
    linked(&a, &b).await;
    assert!(a.link.notify_presence(&b.name, b"heard".to_vec()));
    until("what is told then comes", || b.received.told.lock().last().is_some_and(|told| told == b"heard")).await;
}

#[tokio::test(start_paused = true)]
async fn a_full_raft_lane_rejects_requests_and_stays_open() {
    let (a, b, first, _second) = two_through_proxies().await;
    first.set(ProxyMode::Silent);
    let large = vec![0; 3 * 1_024 * 1_024];
    let asked = (0..10).map(|_| a.link.control(&b.name, large.clone(), Duration::from_millis(300)));
    let responses = join_all(asked).await;
    let unreachable = responses.iter().filter(|response| matches!(response, Err(LinkError::Unreachable(_)))).count();
    let unanswered = responses.iter().filter(|response| matches!(response, Err(LinkError::NoResponse(_)))).count();
    assert_eq!((unreachable, unanswered), (5, 5), "five of 3 MiB fit");
    first.set(ProxyMode::Open);
    assert!(b.control(&a, b"x").await.is_ok());
    linked(&a, &b).await;
    until("what is asked then is answered", || a.link.reaches(&b.name, 98)).await;
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_the_concurrency_limit_are_rejected_as_not_executed() {
    let (a, b) = two().await;
    b.received.voting.forget_permits(usize::MAX);
    let more = 100;
    let asked = (0..CONCURRENT_REQUESTS_MAX + more).map(|_| a.link.request(&b.name, PartitionId(1), vote()));
    let (responses, ()) = tokio::join!(join_all(asked), async {
        // The first rejection comes while the others wait. After it they may complete.
        assert!(tokio::time::timeout(DEADLINE, a.control(&b, b"x")).await.is_ok());
        b.received.voting.add_permits(CONCURRENT_REQUESTS_MAX + more);
    });
    let rejected = responses.iter().filter(|response| matches!(response, Err(LinkError::Unreachable(_)))).count();
    assert_eq!(rejected, more);
    assert_eq!(responses.iter().filter(|response| response.is_ok()).count(), CONCURRENT_REQUESTS_MAX);
}

#[tokio::test(start_paused = true)]
async fn three_nodes_are_linked_with_each_other() {
    let [a, b, c] = ["a", "b", "c"].map(|name| TestNode::start(name, NodeOptions::default()));
    let (a, b, c) = tokio::join!(a, b, c);
    introduce(&[&a, &b, &c]);
    for (one, other) in [(&a, &b), (&b, &c), (&a, &c)] {
        linked(one, other).await;
    }
    assert_eq!(a.request(&c, b"x").await.unwrap(), b"a asked x");
}
