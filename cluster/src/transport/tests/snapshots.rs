//! Tests of snapshots between nodes: they arrive whole, or end with an error.

use super::support::{Chunks, ProxyMode, TestNode, two, two_through_proxies, until};
use crate::{
    protocol::types::{SnapshotMeta, Vote},
    transport::{
        interface::{GroupSnapshot, GroupSnapshotResponse, LinkError},
        limits::SNAPSHOT_WINDOW,
    },
};
use futures::future::BoxFuture;
use rollcall_presence::PartitionId;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

const CHUNK_BYTES: usize = 128 * 1_024;

fn sent<'a>(
    from: &'a TestNode,
    to: &'a TestNode,
    chunks: Chunks,
) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
    let snapshot = GroupSnapshot { meta: SnapshotMeta::default(), snapshot: Box::new(chunks) };
    from.link.send_snapshot(&to.name, PartitionId(1), Vote::new_committed(3, 97), snapshot)
}

fn chunks(left: u8, broken: bool) -> (Chunks, Arc<AtomicUsize>) {
    let pulled = Arc::new(AtomicUsize::new(0));
    (Chunks { left, bytes: CHUNK_BYTES, broken, pulled: Arc::clone(&pulled) }, pulled)
}

fn taken(node: &TestNode) -> Vec<Result<Vec<u8>, String>> {
    node.received.snapshots.lock().clone()
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_several_mebibytes_arrives_intact_and_gets_a_response() {
    let (a, b) = two().await;
    let response = sent(&a, &b, chunks(60, false).0).await.unwrap();
    assert_eq!(response.vote, Vote::new_committed(3, 97));
    let whole: Vec<u8> = (1..=60).rev().flat_map(|n| vec![n; CHUNK_BYTES]).collect();
    assert!(taken(&b) == [Ok(whole)]);
}

#[tokio::test(start_paused = true)]
async fn an_empty_snapshot_is_transferred() {
    let (a, b) = two().await;
    sent(&a, &b, chunks(0, false).0).await.unwrap();
    assert_eq!(taken(&b), [Ok(Vec::new())]);
}

#[tokio::test(start_paused = true)]
async fn the_sender_is_no_more_than_a_window_ahead() {
    let (a, b) = two().await;
    b.received.taking.forget_permits(usize::MAX);
    let (chunks, pulled) = chunks(60, false);
    let mut sending = sent(&a, &b, chunks);
    for taken in 0..5 {
        let filled = until("the window is filled", || pulled.load(Ordering::SeqCst) > taken);
        tokio::select! {
            _ = &mut sending => panic!("it is not over"),
            () = filled => {}
        }
        // Other messages pass meanwhile, but no more chunks are taken from the source.
        for _ in 0..20 {
            tokio::select! {
                _ = &mut sending => panic!("it is not over"),
                response = a.control(&b, b"x") => assert!(response.is_ok()),
            }
        }
        // The window starts below one chunk, and at most doubles with each acknowledgment.
        assert!(pulled.load(Ordering::SeqCst) <= taken + SNAPSHOT_WINDOW.min(1 << taken));
        b.received.taking.add_permits(1);
    }
    b.received.taking.add_permits(100);
    sending.await.unwrap();
    assert_eq!(taken(&b)[0].as_ref().unwrap().len(), 60 * CHUNK_BYTES);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_whose_source_breaks_is_an_error_on_both_sides() {
    let (a, b) = two().await;
    assert_eq!(sent(&a, &b, chunks(10, true).0).await, Err(LinkError::NoResponse(b.name.clone())));
    until("the receiver ends too", || !taken(&b).is_empty()).await;
    assert!(taken(&b)[0].is_err());
    sent(&a, &b, chunks(3, false).0).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_abandoned_by_its_sender_is_an_error_at_the_receiver() {
    let (a, b) = two().await;
    b.received.taking.forget_permits(usize::MAX);
    b.received.taking.add_permits(1);
    let (chunks, pulled) = chunks(60, false);
    let mut sending = sent(&a, &b, chunks);
    tokio::select! {
        _ = &mut sending => panic!("it is not over"),
        () = until("it is on its way", || pulled.load(Ordering::SeqCst) > 1) => {}
    }
    drop(sending);
    b.received.taking.add_permits(100);
    until("the receiver ends", || !taken(&b).is_empty()).await;
    assert!(taken(&b)[0].is_err());
}

#[tokio::test(start_paused = true)]
async fn half_a_snapshot_is_an_error_on_both_sides_when_the_link_is_cut() {
    let (a, b, first, _second) = two_through_proxies().await;
    b.received.taking.forget_permits(usize::MAX);
    b.received.taking.add_permits(3);
    let (chunks, pulled) = chunks(60, false);
    let sending = sent(&a, &b, chunks);
    let (sent_so, ()) = tokio::join!(sending, async {
        until("it is under way", || pulled.load(Ordering::SeqCst) > 3).await;
        first.set(ProxyMode::Closed);
    });
    assert_eq!(sent_so, Err(LinkError::NoResponse(b.name.clone())));
    b.received.taking.add_permits(100);
    until("the receiver ends", || !taken(&b).is_empty()).await;
    assert!(taken(&b)[0].is_err());
}

#[tokio::test(start_paused = true)]
async fn no_snapshot_is_sent_to_an_unlinked_node() {
    let (a, b) = two().await;
    b.link.stop().await;
    until("the link is gone", || !a.link.reaches(&b.name, u64::from(b'b'))).await;
    let (chunks, pulled) = chunks(3, false);
    assert_eq!(sent(&a, &b, chunks).await, Err(LinkError::Unreachable(b.name.clone())));
    assert_eq!(pulled.load(Ordering::SeqCst), 0);
}
