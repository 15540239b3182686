//! Tests that bytes from strangers and broken peers do no harm.

use super::support::{DEADLINE, NodeOptions, TestNode, linked, name, two, until};
use crate::transport::{
    KeepAlive,
    dial::{DialFailure, handshake, next_handshake_message},
    grpc::{self, Acceptor, ConnectionInfo, LaneService, Transport, connections},
    handshake::{Challenge, ClusterKey, HandshakeMessage, HandshakeRejection, Hello, Lane},
    interface::{JoinFailure, NoPresence, Peer, PeerAddress, PeerHandler, PresenceLane},
    keys::ClusterKeys,
    limits::{FRAME_MAX_BYTES, HANDSHAKE_MAX_MS, HANDSHAKES_MAX, PROTOCOL},
    link_context::LinkContext,
    outbox::{Incoming, LaneOutbox, OutboxStream},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::transport::Channel;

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

fn transport() -> Transport {
    Transport { keep_alive: KeepAlive::default(), tls: None }
}

async fn channel(to: &TestNode) -> Channel {
    let address = to.address.to_string();
    transport().endpoint(&address, &address).unwrap().connect().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn garbage_on_the_peer_port_is_harmless() {
    let (a, b) = two().await;
    for seed in 0..50 {
        let mut stream = TcpStream::connect(a.address).await.unwrap();
        if seed % 2 == 0 {
            stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        }
        let _ = stream.write_all(&noise(seed, 3_000)).await; // the node may have hung up already
        let mut response = Vec::new();
        let _ = tokio::time::timeout(Duration::from_millis(20), stream.read_to_end(&mut response)).await;
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert_eq!(*b.received.events.lock(), ["+a"]);
}

#[tokio::test]
async fn a_connection_without_a_complete_http2_preface_is_closed() {
    let (a, b) = two().await;
    for beginning in [&b""[..], b"PRI * HTTP/2.0"] {
        let mut stream = TcpStream::connect(a.address).await.unwrap();
        stream.write_all(beginning).await.unwrap();
        let mut response = Vec::new();
        let hung_up = tokio::time::timeout(DEADLINE, stream.read_to_end(&mut response)).await;
        let _ = hung_up.expect("in time"); // cleanly or not
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
}

#[tokio::test(start_paused = true)]
async fn a_connection_with_a_malformed_or_oversized_handshake_is_closed() {
    let (a, b) = two().await;
    let mut greetings: Vec<_> = (0..50).map(|seed| noise(seed, 40 * seed as usize)).collect();
    greetings.push(vec![0; FRAME_MAX_BYTES + 1]);
    // This claims a cluster id of 2^64 - 1 bytes.
    greetings.push([&[0, 1, 0, 253][..], &[255; 8]].concat());
    for greeting in greetings {
        let (outbox, body) = LaneOutbox::new(10, 1_000);
        outbox.push_handshake(greeting);
        let opened = grpc::open(channel(&a).await, body).await;
        let Ok(mut incoming) = opened else { continue };
        let ended = tokio::time::timeout(DEADLINE, incoming.message()).await.expect("it is hung up on");
        assert!(!matches!(ended, Ok(Some(_))), "it learns nothing");
    }
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
}

#[tokio::test(start_paused = true)]
async fn silent_handshakes_are_limited_in_number_and_time_out() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    let mut held = Vec::new();
    let mut rejected = 0;
    while held.len() + rejected < 2 * HANDSHAKES_MAX {
        let channel = channel(&a).await;
        for _ in 0..8 {
            let (outbox, body) = LaneOutbox::new(10, 1_000);
            match grpc::open(channel.clone(), body).await {
                Ok(incoming) => held.push((outbox, incoming)),
                Err(status) => {
                    assert_eq!(status.code(), tonic::Code::ResourceExhausted);
                    rejected += 1;
                }
            }
        }
    }
    assert_eq!(held.len(), HANDSHAKES_MAX);
    let max_wait = DEADLINE + Duration::from_millis(2 * HANDSHAKE_MAX_MS);
    for (_, incoming) in &mut held {
        let ended = tokio::time::timeout(max_wait, incoming.message()).await.expect("it is hung up on");
        assert!(!matches!(ended, Ok(Some(_))));
    }
    let b = TestNode::start("b", NodeOptions::default()).await;
    super::support::introduce(&[&a, &b]);
    linked(&a, &b).await;
}

struct NullHandler(Arc<dyn PresenceLane>);

impl PeerHandler for NullHandler {
    fn admits(&self, _: &Peer) -> bool {
        false
    }

    fn raft<'a>(
        &'a self,
        _: &'a Peer,
        _: rollcall_presence::PartitionId,
        _: crate::protocol::messages::RaftRequest,
    ) -> futures::future::BoxFuture<'a, Option<crate::protocol::messages::RaftResponse>> {
        Box::pin(std::future::ready(None))
    }

    fn snapshot<'a>(
        &'a self,
        _: &'a Peer,
        _: rollcall_presence::PartitionId,
        _: crate::transport::interface::LeaderVote,
        _: crate::transport::interface::GroupSnapshot,
    ) -> futures::future::BoxFuture<'a, Option<crate::transport::interface::GroupSnapshotResponse>> {
        Box::pin(std::future::ready(None))
    }

    fn control<'a>(&'a self, _: &'a Peer, _: Vec<u8>) -> futures::future::BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    fn join(&self, _: Vec<u8>) -> futures::future::BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    fn presence(&self) -> &Arc<dyn PresenceLane> {
        &self.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_sends_a_malformed_message_loses_only_its_lane() {
    let (a, b) = two().await;
    let me = Peer { name: name("m"), raft_id: 1, generation: 1 };
    let key = ClusterKey::new(b"the key");
    let context = LinkContext::new(
        me,
        "127.0.0.1:1".parse().unwrap(),
        ClusterKeys::new(&[b"the key".to_vec()]),
        transport(),
        None,
        Arc::new(NullHandler(Arc::new(NoPresence))),
    );
    context.known.write().cluster_id = "c1".into();
    for seed in 0..60 {
        let lane = [Lane::Raft, Lane::Presence, Lane::Snapshot][seed as usize % 3];
        let (outbox, body) = LaneOutbox::new(10, 1_000);
        let greeted = handshake(&context, channel(&a).await, lane, Some(&a.name), (&outbox, body), &key).await;
        let (mut incoming, peer) = greeted.unwrap();
        assert_eq!(peer.name, a.name);
        outbox.push_handshake(noise(seed, 18 + 40 * seed as usize));
        let ended = async { while let Ok(Some(_)) = incoming.message().await {} };
        // The lane ends once both sides have ended it.
        outbox.finish();
        tokio::time::timeout(DEADLINE, ended).await.expect("it is hung up on");
    }
    until("nothing is left of it", || a.received.events.lock().len() == 1).await;
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert_eq!(*b.received.events.lock(), ["+a"]);
}

#[tokio::test(start_paused = true)]
async fn a_dialer_without_the_key_is_rejected_and_receives_no_proof() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    let me = Peer { name: name("m"), raft_id: 1, generation: 1 };
    for lane in [Lane::Raft, Lane::Presence, Lane::Snapshot, Lane::Join] {
        let (outbox, body) = LaneOutbox::new(10, 1_000);
        let (cluster_id, to) = ("c1".to_owned(), Some(a.name.clone()));
        let hello = Hello { protocol: PROTOCOL, lane, cluster_id, to, from: (&me).into(), nonce: [1; 32] };
        outbox.push_handshake(HandshakeMessage::Hello(hello).encoded());
        outbox.push_handshake(HandshakeMessage::Proof([7; 32]).encoded());
        let mut incoming = grpc::open(channel(&a).await, body).await.unwrap();
        assert!(matches!(next_handshake_message(&mut incoming).await, Ok(HandshakeMessage::Challenge(_))));
        assert_eq!(
            next_handshake_message(&mut incoming).await,
            Err(DialFailure::Rejected(HandshakeRejection::WrongKey))
        );
    }
}

/// Welcomes every node, without having the key.
struct Impostor;

impl Acceptor for Impostor {
    fn opened(self: Arc<Self>, mut incoming: Incoming, _: ConnectionInfo) -> Result<OutboxStream, tonic::Status> {
        let (outbox, body) = LaneOutbox::new(10, 1_000);
        tokio::spawn(async move {
            let Ok(HandshakeMessage::Hello(hello)) = next_handshake_message(&mut incoming).await else { return };
            let name = hello.to.unwrap_or_else(|| name("i"));
            let from = (&Peer { name, raft_id: 1, generation: 1 }).into();
            let challenge = Challenge { cluster_id: hello.cluster_id, from, nonce: [2; 32] };
            outbox.push_handshake(HandshakeMessage::Challenge(challenge).encoded());
            let Ok(HandshakeMessage::Proof(proof)) = next_handshake_message(&mut incoming).await else { return };
            outbox.push_handshake(HandshakeMessage::Welcome(proof).encoded()); // the dialer's own proof, sent back
            while let Ok(Some(_)) = incoming.message().await {}
        });
        Ok(body)
    }
}

#[tokio::test(start_paused = true)]
async fn a_listener_without_the_key_that_accepts_any_dialer_is_not_trusted() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = transport().server();
    let serving = server.serve_with_incoming(LaneService(Arc::new(Impostor)), connections(listener, None));
    let serving = tokio::spawn(async move { serving.await.unwrap() });
    let a = TestNode::start("a", NodeOptions::default()).await;
    let joined = a.link.join(&address, b"hello".to_vec()).await;
    assert_eq!(joined, Err(JoinFailure::WrongKey { address: address.clone() }));
    a.link.set_members("c1", vec![a.at(), PeerAddress { name: name("i"), address }]);
    for _ in 0..20 {
        assert!(!a.link.reaches(&name("i"), 1));
        // No event says that a link did not come.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    serving.abort();
}
