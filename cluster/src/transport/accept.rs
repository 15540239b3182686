//! Accepts the streams that peers open: performs the handshake, and starts serving requests.
//!
//! A reader never waits for a response: requests beyond the limit are rejected. Messages that need no response are delivered in the order
//! in which they were sent, before later requests. A node without the cluster key, or that is not admitted, reaches nothing behind the
//! handshake.

use super::{
    dial::{AbortOnDrop, DialFailure, next_handshake_message, nonce},
    frame::Messages,
    grpc::{Acceptor, ConnectionInfo, ConnectionOrigin},
    handshake::{Challenge, HandshakeMessage, HandshakeRejection, Hello, Lane, Prover},
    interface::Peer,
    limits::{HANDSHAKE_MAX_MS, JOIN_MAX_MS, PRESENCE_QUEUE_MAX_BYTES, PRESENCE_QUEUE_MAX_MESSAGES, PROTOCOL},
    link_context::{Accepted, LinkContext},
    outbox::{Incoming, LaneOutbox, OutboxStream},
    server::{LaneServer, response},
    snapshots,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

impl Acceptor for LinkContext {
    fn opened(self: Arc<Self>, incoming: Incoming, connection: ConnectionInfo) -> Result<OutboxStream, Status> {
        let permit = Arc::clone(&self.handshakes).try_acquire_owned();
        let permit = permit.map_err(|_| Status::resource_exhausted("too many concurrent handshakes"))?;
        let (outbox, stream) = LaneOutbox::new(PRESENCE_QUEUE_MAX_MESSAGES, PRESENCE_QUEUE_MAX_BYTES);
        let context = Arc::clone(&self);
        let accepted = self.tasks.spawn(async move { accept(context, (incoming, connection), outbox, permit).await });
        accepted.ok_or_else(|| Status::unavailable("this node is shutting down"))?;
        Ok(stream)
    }
}

async fn accept(
    context: Arc<LinkContext>,
    (mut incoming, connection): (Incoming, ConnectionInfo),
    outbox: Arc<LaneOutbox>,
    permit: OwnedSemaphorePermit,
) {
    let abort_guard = AbortOnDrop(Arc::clone(&outbox));
    let admitted = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), context.admit(&mut incoming, &outbox));
    let (lane, peer) = match admitted.await {
        Ok(Ok(admitted)) => admitted,
        Ok(Err(DialFailure::Rejected(reason))) => {
            outbox.push_handshake(HandshakeMessage::Rejected(reason).encoded());
            return finish(incoming, abort_guard).await;
        }
        Ok(Err(_)) | Err(_) => return,
    };
    drop(permit);
    match lane {
        Lane::Join => context.handle_join(&mut incoming, connection.origin, &outbox).await,
        Lane::Snapshot => {
            let _registration = context.register_stream(&peer, lane, &outbox);
            snapshots::receive(&context, &peer, &mut incoming, &outbox).await;
        }
        Lane::Raft | Lane::Presence => {
            let _registration = context.register_stream(&peer, lane, &outbox);
            let server = LaneServer::new(&context, &peer, lane);
            let reason = server.run(&mut incoming, &outbox, &connection.received_bytes).await;
            tracing::debug!(peer = %peer.name, ?lane, "incoming lane closed: {reason}");
        }
    }
    finish(incoming, abort_guard).await;
}

/// Flushes the queued messages. The other side closes the stream once it has read them.
async fn finish(mut incoming: Incoming, abort_guard: AbortOnDrop) {
    abort_guard.0.finish();
    let read = async { while let Ok(Some(_)) = incoming.message().await {} };
    let _ = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), read).await; // the other side may be gone, or too slow
}

/// Registers a stream for as long as it lives.
struct StreamRegistration<'a>(&'a LinkContext, u64);

impl Drop for StreamRegistration<'_> {
    fn drop(&mut self) {
        self.0.accepted.lock().retain(|accepted| accepted.serial != self.1);
    }
}

impl LinkContext {
    async fn admit(&self, incoming: &mut Incoming, outbox: &LaneOutbox) -> Result<(Lane, Peer), DialFailure> {
        let HandshakeMessage::Hello(hello) = next_handshake_message(incoming).await? else {
            return Err(DialFailure::ProtocolViolation);
        };
        if hello.protocol != PROTOCOL {
            return Err(DialFailure::Rejected(HandshakeRejection::Protocol { theirs: PROTOCOL }));
        }
        let nonce = nonce().ok_or(DialFailure::ProtocolViolation)?;
        let challenge = Challenge { cluster_id: self.cluster_id(), from: (&self.me).into(), nonce };
        outbox.push_handshake(HandshakeMessage::Challenge(challenge.clone()).encoded());
        let HandshakeMessage::Proof(proof) = next_handshake_message(incoming).await? else {
            return Err(DialFailure::ProtocolViolation);
        };
        let peer = Peer::from(hello.from.clone());
        let keys = self.keys.all();
        let key = keys.iter().find(|key| key.verify(Prover::Dialer, &hello, &challenge, &proof));
        let admitted = match key {
            Some(key) => self.rejection(&hello, &challenge, &peer).map_or(Ok(key), Err),
            None => Err(HandshakeRejection::WrongKey),
        };
        let key = admitted.map_err(|reason| {
            // If a transient rejection persists, the dialing node logs it.
            if !reason.is_transient() && self.is_new_rejection(&peer.name, &reason) {
                tracing::warn!(peer = %peer.name, raft_id = peer.raft_id, "rejected a peer connection; error sent to the peer: {reason}");
            }
            DialFailure::Rejected(reason)
        })?;
        self.clear_rejection(&peer.name);
        if let Some(member) = self.member(&peer.name).filter(|_| hello.lane != Lane::Snapshot) {
            member.contacted.notify_waiters();
        }
        outbox.push_handshake(HandshakeMessage::Welcome(key.proof(Prover::Acceptor, &hello, &challenge)).encoded());
        Ok((hello.lane, peer))
    }

    /// Why a node is rejected although it has the key.
    fn rejection(&self, hello: &Hello, challenge: &Challenge, peer: &Peer) -> Option<HandshakeRejection> {
        if hello.lane == Lane::Join {
            return None;
        }
        if hello.to.as_ref() != Some(&self.me.name) {
            return Some(HandshakeRejection::WrongNode(self.me.name.clone()));
        }
        if challenge.cluster_id.is_empty() || challenge.cluster_id != hello.cluster_id {
            return Some(HandshakeRejection::WrongCluster { theirs: challenge.cluster_id.clone() });
        }
        (!self.handler.admits(peer)).then_some(HandshakeRejection::NotAdmitted)
    }

    fn register_stream(&self, peer: &Peer, lane: Lane, outbox: &Arc<LaneOutbox>) -> StreamRegistration<'_> {
        let serial = self.next_serial();
        let mut accepted = self.accepted.lock();
        if lane != Lane::Snapshot {
            // A peer has one stream for each lane. An earlier one is dead, although that was not noticed yet.
            let before = accepted.iter().filter(|before| before.peer == peer.name && before.lane == lane);
            before.for_each(|before| before.outbox.abort_because("replaced by a newer lane"));
        }
        accepted.push(Accepted { serial, peer: peer.name.clone(), lane, outbox: Arc::clone(outbox) });
        StreamRegistration(self, serial)
    }

    async fn handle_join(&self, incoming: &mut Incoming, origin: ConnectionOrigin, outbox: &LaneOutbox) {
        let reply = async {
            let frame = incoming.message().await.ok().flatten()?;
            let message = Messages::of(frame).next()?.ok()?;
            let request = message.body.into();
            let reply = match origin {
                ConnectionOrigin::Local => self.handler.join(request),
                ConnectionOrigin::Remote => self.handler.join_from_remote(request),
            };
            Some(response(message.id, reply.await))
        };
        let reply = tokio::time::timeout(Duration::from_millis(JOIN_MAX_MS), reply).await;
        if let Some(response) = reply.ok().flatten() {
            let _ = outbox.push(response); // a node that disconnected retries
        }
    }
}
