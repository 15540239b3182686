//! Accepts the streams that peers open: does the handshake, and starts serving requests.
//!
//! A reader never waits for a response: requests beyond the limit are rejected. Messages that need no response are delivered in the order
//! in which they were sent, before later requests. A node without the cluster key, or that is not admitted, reaches nothing behind the
//! handshake.

use super::{
    answering::{Answering, answer},
    bounds::{HANDSHAKE_MAX_MS, JOIN_MAX_MS, PRESENCE_QUEUE_MAX_BYTES, PRESENCE_QUEUE_MAX_MESSAGES, PROTOCOL},
    dial::{CutOnDrop, DialFailure, next_greeting, nonce},
    frame::Messages,
    handshake::{Challenge, Greeting, HandshakeRefusal, Hello, Lane, Prover},
    interface::Peer,
    link_context::LinkContext,
    outbox::{Incoming, LaneOutbox, OutboxStream},
    snapshots,
    transport::{Acceptor, ConnectionOrigin},
};
use rollcall_presence::NodeName;
use std::{sync::Arc, time::Duration};
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

/// A stream from a peer that has proved itself.
pub(crate) struct Accepted {
    serial: u64,
    /// The peer that opened it.
    pub(crate) peer: NodeName,
    lane: Lane,
    /// The messages that wait to be sent.
    pub(crate) outbox: Arc<LaneOutbox>,
}

impl Acceptor for LinkContext {
    fn opened(self: Arc<Self>, incoming: Incoming, origin: ConnectionOrigin) -> Result<OutboxStream, Status> {
        let room = Arc::clone(&self.strangers).try_acquire_owned();
        let room = room.map_err(|_| Status::resource_exhausted("too many concurrent handshakes"))?;
        let (outbox, stream) = LaneOutbox::new(PRESENCE_QUEUE_MAX_MESSAGES, PRESENCE_QUEUE_MAX_BYTES);
        let context = Arc::clone(&self);
        let accepted = self.tasks.spawn(async move { accept(context, (incoming, origin), outbox, room).await });
        accepted.ok_or_else(|| Status::unavailable("this node is shutting down"))?;
        Ok(stream)
    }
}

async fn accept(
    context: Arc<LinkContext>,
    (mut incoming, origin): (Incoming, ConnectionOrigin),
    outbox: Arc<LaneOutbox>,
    room: OwnedSemaphorePermit,
) {
    let cut = CutOnDrop(Arc::clone(&outbox));
    let admitted = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), context.admit(&mut incoming, &outbox));
    let (lane, peer) = match admitted.await {
        Ok(Ok(admitted)) => admitted,
        Ok(Err(DialFailure::Refused(why))) => {
            outbox.greet(Greeting::Refused(why).encoded());
            return finish(incoming, cut).await;
        }
        Ok(Err(_)) | Err(_) => return,
    };
    drop(room);
    match lane {
        Lane::Join => context.answer_join(&mut incoming, origin, &outbox).await,
        Lane::Snapshot => {
            let _entered = context.enter(&peer, lane, &outbox);
            snapshots::receive(&context, &peer, &mut incoming, &outbox).await;
        }
        Lane::Raft | Lane::Presence => {
            let _entered = context.enter(&peer, lane, &outbox);
            let why = Answering::new(&context, &peer, lane).run(&mut incoming, &outbox).await;
            tracing::debug!(peer = %peer.name, ?lane, "incoming lane closed: {why}");
        }
    }
    finish(incoming, cut).await;
}

/// Sends what still waits. The other side ends the stream once it has read that.
async fn finish(mut incoming: Incoming, cut: CutOnDrop) {
    cut.0.finish();
    let read = async { while let Ok(Some(_)) = incoming.message().await {} };
    let _ = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), read).await; // the other side may be gone, or too slow
}

/// Registers a stream for as long as it lives.
struct Entered<'a>(&'a LinkContext, u64);

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.0.accepted.lock().retain(|accepted| accepted.serial != self.1);
    }
}

impl LinkContext {
    async fn admit(&self, incoming: &mut Incoming, outbox: &LaneOutbox) -> Result<(Lane, Peer), DialFailure> {
        let Greeting::Hello(hello) = next_greeting(incoming).await? else { return Err(DialFailure::Confused) };
        if hello.protocol != PROTOCOL {
            return Err(DialFailure::Refused(HandshakeRefusal::Protocol { theirs: PROTOCOL }));
        }
        let nonce = nonce().ok_or(DialFailure::Confused)?;
        let challenge = Challenge { cluster_id: self.cluster_id(), from: (&self.me).into(), nonce };
        outbox.greet(Greeting::Challenge(challenge.clone()).encoded());
        let Greeting::Proof(proof) = next_greeting(incoming).await? else { return Err(DialFailure::Confused) };
        let peer = Peer::from(hello.from.clone());
        let keys = self.keys.all();
        let key = keys.iter().find(|key| key.holds(Prover::Dialler, &hello, &challenge, &proof));
        let admitted = match key {
            Some(key) => self.refusal(&hello, &challenge, &peer).map_or(Ok(key), Err),
            None => Err(HandshakeRefusal::WrongKey),
        };
        let key = admitted.map_err(|why| {
            // If it lasts, the node that dials says so.
            if !why.is_for_a_moment() && self.newly_refused(&peer.name, &why) {
                tracing::warn!(peer = %peer.name, raft_id = peer.raft_id, "rejected a peer connection; error sent to the peer: {why}");
            }
            DialFailure::Refused(why)
        })?;
        self.taken(&peer.name);
        if let Some(member) = self.member(&peer.name).filter(|_| hello.lane != Lane::Snapshot) {
            member.heard.notify_waiters();
        }
        outbox.greet(Greeting::Welcome(key.proof(Prover::Acceptor, &hello, &challenge)).encoded());
        Ok((hello.lane, peer))
    }

    /// Why a node is rejected although it has the key.
    fn refusal(&self, hello: &Hello, challenge: &Challenge, peer: &Peer) -> Option<HandshakeRefusal> {
        if hello.lane == Lane::Join {
            return None;
        }
        if hello.to.as_ref() != Some(&self.me.name) {
            return Some(HandshakeRefusal::OtherName(self.me.name.clone()));
        }
        if challenge.cluster_id.is_empty() || challenge.cluster_id != hello.cluster_id {
            return Some(HandshakeRefusal::WrongCluster { theirs: challenge.cluster_id.clone() });
        }
        (!self.side.admits(peer)).then_some(HandshakeRefusal::NotAdmitted)
    }

    fn enter(&self, peer: &Peer, lane: Lane, outbox: &Arc<LaneOutbox>) -> Entered<'_> {
        let serial = self.next_serial();
        let mut accepted = self.accepted.lock();
        if lane != Lane::Snapshot {
            // A peer has one stream for each lane. An earlier one is dead, although that was not noticed yet.
            let before = accepted.iter().filter(|before| before.peer == peer.name && before.lane == lane);
            before.for_each(|before| before.outbox.cut());
        }
        accepted.push(Accepted { serial, peer: peer.name.clone(), lane, outbox: Arc::clone(outbox) });
        Entered(self, serial)
    }

    async fn answer_join(&self, incoming: &mut Incoming, origin: ConnectionOrigin, outbox: &LaneOutbox) {
        let answered = async {
            let frame = incoming.message().await.ok().flatten()?;
            let message = Messages::of(frame).next()?.ok()?;
            let question = message.body.into();
            let answered = match origin {
                ConnectionOrigin::Here => self.side.join(question),
                ConnectionOrigin::Elsewhere => self.side.join_from_elsewhere(question),
            };
            Some(answer(message.id, answered.await))
        };
        let answered = tokio::time::timeout(Duration::from_millis(JOIN_MAX_MS), answered).await;
        if let Some(answer) = answered.ok().flatten() {
            let _ = outbox.push(answer); // a node that disconnected retries
        }
    }
}
