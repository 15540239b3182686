//! Tests that nobody on the path between two nodes can read or alter their traffic.

use super::{
    hostile::session,
    support::{NodeOptions, TestNode, two},
};
use crate::transport::{interface::JoinFailure, tls::Tls};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

const SECRET: &[u8] = b"an invisible user's text";

/// Sends one join request from `a` to `b` through a relay, which flips a bit in the dialer's byte number `altered`. Returns the result, and
/// the dialer's bytes.
async fn join_through_relay(a: &TestNode, b: &TestNode, altered: usize) -> (Result<Vec<u8>, JoinFailure>, Vec<u8>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut recorded = Vec::new();
    let relay = async {
        let (mut from_a, mut to_a) = listener.accept().await.unwrap().0.into_split();
        let (mut from_b, mut to_b) = TcpStream::connect(b.address).await.unwrap().into_split();
        let forward = async {
            let mut passed = 0;
            while from_a.read_buf(&mut recorded).await.is_ok_and(|count| count > 0) {
                if let Some(byte) = recorded.get_mut(altered).filter(|_| altered >= passed) {
                    *byte ^= 1;
                }
                let _ = to_b.write_all(&recorded[passed..]).await; // the other direction notices a close
                passed = recorded.len();
            }
        };
        tokio::select! {
            () = forward => {}
            _ = copy(&mut from_b, &mut to_a) => {}
        }
    };
    let (joined, ()) = tokio::join!(a.link.join(&address, SECRET.to_vec()), relay);
    (joined, recorded)
}

#[tokio::test(start_paused = true)]
async fn a_relay_that_copies_bytes_reads_nothing_and_cannot_replay_them() {
    let (a, b) = two().await;
    let (joined, recorded) = join_through_relay(&a, &b, usize::MAX).await;
    assert_eq!(joined.unwrap(), [b"join: ", SECRET].concat());
    assert!(!recorded.windows(SECRET.len()).any(|bytes| bytes == SECRET));
    let mut replay = TcpStream::connect(b.address).await.unwrap();
    replay.write_all(&recorded).await.unwrap();
    let _ = replay.read_to_end(&mut Vec::new()).await; // closed cleanly or not
    assert_eq!(*b.received.joins.lock(), [SECRET], "the request is handled once");
}

#[tokio::test(start_paused = true)]
async fn an_altered_byte_ends_the_connection_before_its_message_is_handled() {
    let (a, b) = two().await;
    let (_, recorded) = join_through_relay(&a, &b, usize::MAX).await;
    b.received.joins.lock().clear();
    // In the TLS handshake's random value, in the proof of the key, and in the request, which the 17 bytes of its record's end follow.
    for altered in [20, recorded.len() - 100, recorded.len() - 20] {
        let (joined, _) = join_through_relay(&a, &b, altered).await;
        assert!(matches!(joined, Err(JoinFailure::Unreachable { .. })), "byte {altered}: {joined:?}");
    }
    assert!(b.received.joins.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_relay_that_terminates_tls_is_rejected() {
    let [a, b] = ["a", "b"].map(|name| TestNode::start(name, NodeOptions::default()));
    let (a, b) = tokio::join!(a, b);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let relay = async {
        let (mut near, _) = Tls::new(None).unwrap().accept(listener.accept().await.unwrap().0).await.unwrap();
        let _ = copy_bidirectional(&mut near, &mut session(&b).await.0).await; // closed cleanly or not
    };
    let (joined, ()) = tokio::join!(a.link.join(&address, SECRET.to_vec()), relay);
    assert_eq!(joined, Err(JoinFailure::WrongKey { address }));
    assert!(b.received.joins.lock().is_empty());
}
