//! Tests that bytes from strangers and broken peers do no harm.

use super::support::{DEADLINE, NodeOptions, TestNode, introduce, linked, name, two, until};
use crate::transport::{
    connection::Connection,
    frame::{FrameKind, LaneMessage},
    handshake::{self, HandshakeRejection, Hello, HelloReply, Lane, Welcome},
    interface::{JoinFailure, Peer, PeerAddress},
    keys::{ClusterKey, Prover, SessionBinding},
    limits::{HANDSHAKE_MAX_MS, HANDSHAKE_MESSAGE_MAX_BYTES, HANDSHAKES_MAX},
    tls::{Session, Tls},
};
use std::time::Duration;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::{Instant, timeout},
};

fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state as u8
    };
    (0..bytes).map(|_| next()).collect()
}

/// A TLS session with `node`, which anyone can have.
pub(super) async fn session(node: &TestNode) -> Session {
    let stream = TcpStream::connect(node.address).await.unwrap();
    Tls::new(None).unwrap().connect(stream, &node.address.to_string()).await.unwrap()
}

fn hello(to: &TestNode, lane: Lane, key: &[u8], session: &SessionBinding) -> Hello {
    let from = Peer { name: name("m"), raft_id: 1, generation: 1 };
    let proofs = vec![ClusterKey::new(key).proof(Prover::Dialer, session)];
    Hello { lane, cluster_id: "c1".into(), to: Some(to.name.clone()), from, proofs }
}

async fn greet(connection: &mut Connection, hello: &Hello) -> HelloReply {
    handshake::send(connection, FrameKind::Request, hello);
    handshake::receive(connection).await.unwrap()
}

/// Waits until the other side has closed, and returns what it has sent.
async fn rest_of(mut stream: impl AsyncRead + Unpin) -> Vec<u8> {
    let mut received = Vec::new();
    let _ = timeout(DEADLINE, stream.read_to_end(&mut received)).await.expect("it closes"); // cleanly or not
    received
}

#[tokio::test(start_paused = true)]
async fn garbage_on_the_peer_port_is_harmless() {
    let (a, b) = two().await;
    for seed in 0..50 {
        let mut stream = TcpStream::connect(a.address).await.unwrap();
        if seed % 2 == 0 {
            stream.write_all(&[22, 3, 1, 2, 0]).await.unwrap(); // the header of a TLS record
        }
        let _ = stream.write_all(&noise(seed, 3_000)).await; // the node may have closed already
        let _ = timeout(Duration::from_millis(20), rest_of(stream)).await;
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert_eq!(*b.received.events.lock(), ["+a"]);
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_stays_silent_is_disconnected_and_sent_nothing() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    let (plain, (encrypted, _)) = (TcpStream::connect(a.address).await.unwrap(), session(&a).await);
    assert_eq!(tokio::join!(rest_of(plain), rest_of(encrypted)), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_malformed_or_oversized_handshake_is_closed_without_waiting_for_more() {
    let (a, b) = two().await;
    let framed = |body: &[u8]| {
        let mut frame = bytes::BytesMut::new();
        LaneMessage::new(FrameKind::Request, 0, body.to_vec()).write(&mut frame);
        frame.to_vec()
    };
    let mut greetings: Vec<_> = (0..20).map(|seed| framed(&noise(seed, 40 * seed as usize))).collect();
    // Only the length of a frame that a member could send.
    greetings.push(framed(&[0; HANDSHAKE_MESSAGE_MAX_BYTES + 1])[..4].to_vec());
    // This claims a cluster id of 2^64 - 1 bytes.
    greetings.push(framed(&[&[0, 253][..], &[255; 8]].concat()));
    for greeting in greetings {
        let (started, (mut stream, _)) = (Instant::now(), session(&a).await);
        stream.write_all(&greeting).await.unwrap();
        assert_eq!(rest_of(stream).await, b"", "it learns nothing");
        assert!(started.elapsed() < Duration::from_millis(HANDSHAKE_MAX_MS), "closed only by the virtual deadline");
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
}

#[tokio::test(start_paused = true)]
async fn idle_callers_are_limited_in_number_and_do_not_lock_out_a_peer() {
    let [a, b] = ["a", "b"].map(|name| TestNode::start(name, NodeOptions::default()));
    let ((a, b), started) = (tokio::join!(a, b), Instant::now());
    let mut idle = Vec::new();
    for _ in 0..HANDSHAKES_MAX {
        idle.push(TcpStream::connect(a.address).await.unwrap());
    }
    assert_eq!(b.link.join(&a.address.to_string(), b"x".to_vec()).await.unwrap(), b"join: x");
    rest_of(&mut idle[0]).await;
    assert!(started.elapsed() < Duration::from_millis(HANDSHAKE_MAX_MS), "closed only by the virtual deadline");
    introduce(&[&a, &b]);
    linked(&a, &b).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_sends_a_malformed_message_loses_only_its_lane() {
    let (a, b) = two().await;
    for seed in 0..30 {
        let lane = [Lane::Raft, Lane::Presence, Lane::Snapshot][seed as usize % 3];
        let (stream, binding) = session(&a).await;
        let mut connection = Connection::new(stream, 10);
        assert_eq!(greet(&mut connection, &hello(&a, lane, b"the key", &binding)).await.unwrap().from.name, a.name);
        connection.set_authenticated(u64::MAX);
        let kind = if lane == Lane::Presence { FrameKind::Chunk } else { FrameKind::Request };
        connection.outbox().push_local(LaneMessage::new(kind, 1, noise(seed, 40 * seed as usize)), None).unwrap();
        assert!(timeout(DEADLINE, connection.receive()).await.expect("it closes").is_err());
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert_eq!(*a.received.events.lock(), ["+b"]);
    assert_eq!(*b.received.events.lock(), ["+a"]);
}

#[tokio::test(start_paused = true)]
async fn a_caller_with_a_wrong_key_learns_only_that() {
    let (a, _b) = two().await;
    for lane in [Lane::Raft, Lane::Presence, Lane::Snapshot, Lane::Join] {
        let (stream, binding) = session(&a).await;
        let mut connection = Connection::new(stream, 10);
        let hello = Hello { to: Some(name("another")), ..hello(&a, lane, b"a guess", &binding) };
        assert_eq!(greet(&mut connection, &hello).await, Err(HandshakeRejection::WrongKey));
        assert!(connection.receive().await.is_err(), "nothing follows");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replayed_handshake_is_rejected() {
    let (a, _b) = two().await;
    let (stream, binding) = session(&a).await;
    let recorded = hello(&a, Lane::Join, b"the key", &binding);
    assert!(greet(&mut Connection::new(stream, 10), &recorded).await.is_ok());
    let mut another = Connection::new(session(&a).await.0, 10);
    assert_eq!(greet(&mut another, &recorded).await, Err(HandshakeRejection::WrongKey));
}

#[tokio::test(start_paused = true)]
async fn a_listener_without_the_key_that_welcomes_any_dialer_is_not_trusted() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (welcomes, welcomed) = tokio::sync::watch::channel(0);
    let impostor = tokio::spawn(async move {
        loop {
            let (stream, _) = Tls::new(None).unwrap().accept(listener.accept().await.unwrap().0).await.unwrap();
            let mut connection = Connection::new(stream, 10);
            let hello: Hello = handshake::receive(&mut connection).await.unwrap();
            let from = Peer { name: name("i"), raft_id: 1, generation: 1 };
            // The dialer's own proof, sent back.
            let reply: HelloReply = Ok(Welcome { from, proof: hello.proofs[0] });
            handshake::send(&connection, FrameKind::Response, &reply);
            assert!(connection.receive().await.is_err(), "the dialer sends nothing more");
            welcomes.send_modify(|count| *count += 1);
        }
    });
    let a = TestNode::start("a", NodeOptions::default()).await;
    let joined = a.link.join(&address, b"hello".to_vec()).await;
    assert_eq!(joined, Err(JoinFailure::WrongKey { address: address.clone() }));
    a.link.set_members("c1", vec![a.at(), PeerAddress { name: name("i"), address }]);
    until("both lanes have tried twice", || *welcomed.borrow() >= 5).await;
    assert!(!a.link.reaches(&name("i"), 1));
    impostor.abort();
}
