//! Tests of nodes that are rejected, and of the reasons that they get.

use super::support::{NodeOptions, TestNode, introduce, linked, name, until};
use crate::transport::interface::{JoinFailure, LinkError, PeerAddress};
use std::sync::atomic::Ordering;

/// Waits until `node` has been rejected several times, and checks that there is no link.
async fn stays_rejected(node: &TestNode, other: &TestNode) {
    for _ in 0..5 {
        let asked = node.control(other, b"hello").await;
        assert_eq!(asked, Err(LinkError::Unreachable(other.name.clone())));
        // No event says that a link did not come, so this checks over several attempts.
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    assert!(node.received.events.lock().is_empty() && other.received.events.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_different_key_gets_no_link_and_its_join_reports_why() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    let b = TestNode::start("b", NodeOptions { key: Some(b"another key"), ..NodeOptions::default() }).await;
    introduce(&[&a, &b]);
    stays_rejected(&a, &b).await;
    stays_rejected(&b, &a).await;
    let address = a.address.to_string();
    let joined = b.link.join(&address, b"hello".to_vec()).await;
    assert_eq!(joined, Err(JoinFailure::WrongKey { address }));
}

/// Ends the links between two nodes, and waits until new handshakes have linked them.
async fn relink(one: &TestNode, other: &TestNode) {
    one.link.set_members("c1", vec![one.at()]);
    other.link.set_members("c1", vec![other.at()]);
    until("the links end", || !one.link.reaches(&other.name, u64::from(other.name.as_str().as_bytes()[0]))).await;
    introduce(&[one, other]);
    linked(one, other).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_key_is_adopted_while_the_old_one_is_still_accepted() {
    let (old, new) = (b"the key".to_vec(), b"the next key".to_vec());
    let (a, b) = super::support::two().await;
    b.link.replace_keys(&[new.clone(), old.clone()]);
    relink(&a, &b).await;
    for (from, to) in [(&a, &b), (&b, &a)] {
        assert_eq!(from.link.join(&to.address.to_string(), b"me".to_vec()).await.unwrap(), b"join: me");
    }
    a.link.replace_keys(&[new.clone(), old]);
    relink(&a, &b).await;
    b.link.replace_keys(std::slice::from_ref(&new));
    relink(&a, &b).await;
    a.link.replace_keys(&[new]);
    relink(&a, &b).await;
    let late = TestNode::start("c", NodeOptions::default()).await;
    let address = a.address.to_string();
    assert_eq!(late.link.join(&address, b"me".to_vec()).await, Err(JoinFailure::WrongKey { address }));
}

#[tokio::test(start_paused = true)]
async fn a_node_of_another_cluster_gets_no_link() {
    let (a, b) =
        (TestNode::start("a", NodeOptions::default()).await, TestNode::start("b", NodeOptions::default()).await);
    a.link.set_members("c1", vec![a.at(), b.at()]);
    b.link.set_members("c2", vec![a.at(), b.at()]);
    stays_rejected(&a, &b).await;
    b.link.set_members("c1", vec![a.at(), b.at()]);
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_not_admitted_is_linked_as_soon_as_it_is() {
    let (a, b) =
        (TestNode::start("a", NodeOptions::default()).await, TestNode::start("b", NodeOptions::default()).await);
    a.received.admits.store(false, Ordering::SeqCst);
    introduce(&[&a, &b]);
    until("a reaches b, which admits it", || a.link.reaches(&b.name, u64::from(b'b'))).await;
    assert_eq!(b.control(&a, b"hello").await, Err(LinkError::Unreachable(a.name.clone())));
    assert!(a.received.events.lock().is_empty() && b.received.events.lock().is_empty(), "one lane alone is no link");
    a.received.admits.store(true, Ordering::SeqCst);
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_with_an_unexpected_name_at_the_dialed_address_is_rejected() {
    let (a, b) =
        (TestNode::start("a", NodeOptions::default()).await, TestNode::start("b", NodeOptions::default()).await);
    let meant = PeerAddress { name: name("c"), address: b.address.to_string() };
    b.link.set_members("c1", vec![a.at(), b.at()]);
    a.link.set_members("c1", vec![a.at(), meant]);
    until("b reaches a", || b.link.reaches(&a.name, u64::from(b'a'))).await;
    let asked = a.link.control(&name("c"), vec![1], std::time::Duration::from_secs(5)).await;
    assert_eq!(asked, Err(LinkError::Unreachable(name("c"))));
}

#[tokio::test(start_paused = true)]
async fn members_that_are_no_longer_known_lose_their_links() {
    let (a, b) = super::support::two().await;
    a.link.set_members("c1", vec![a.at()]);
    until("both hear of it", || a.received.count("-b") == 1 && b.received.count("-a") == 1).await;
    assert_eq!(a.control(&b, b"hello").await, Err(LinkError::Unreachable(b.name.clone())));
    introduce(&[&a, &b]);
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_works_before_a_cluster_exists_and_reports_an_unreachable_address() {
    let (a, b) =
        (TestNode::start("a", NodeOptions::default()).await, TestNode::start("b", NodeOptions::default()).await);
    let address = a.address.to_string();
    assert_eq!(b.link.join(&address, b"me".to_vec()).await.unwrap(), b"join: me");
    let nonsense = b.link.join(&address, b"nonsense".to_vec()).await;
    assert!(matches!(nonsense, Err(JoinFailure::Unreachable { .. })), "{nonsense:?}");
    a.link.stop().await;
    let gone = b.link.join(&address, b"me".to_vec()).await;
    assert!(
        matches!(&gone, Err(JoinFailure::Unreachable { address: at, reason }) if *at == address && reason.contains("refused")),
        "{gone:?}"
    );
    let none = b.link.join("no address", b"me".to_vec()).await;
    assert!(matches!(none, Err(JoinFailure::Unreachable { .. })), "{none:?}");
}
