//! Accepts the connections that peers open: performs the handshake, and starts serving the lane.
//!
//! A caller without the cluster key, or that is not admitted, reaches nothing behind the handshake. Handshakes are limited in duration and
//! number. At the limit the oldest one ends, so that idle callers cannot lock the peers out.

use super::{
    connection::Connection,
    frame::{FrameKind, LaneMessage},
    handshake::{self, HandshakeError, HandshakeRejection, Hello, HelloReply, Lane, Welcome},
    interface::Peer,
    keys::{Prover, SessionBinding},
    limits::{
        BACKOFF_MIN_MS, CONNECTIONS_MAX, HANDSHAKE_MAX_MS, HANDSHAKES_MAX, JOIN_MAX_MS, PRESENCE_QUEUE_MAX_MESSAGES,
    },
    link_context::{Accepted, LinkContext},
    local_addresses::is_same_machine,
    outbox::LaneOutbox,
    server::LaneServer,
    snapshots,
};
use std::{collections::VecDeque, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

/// Accepts connections until this future is dropped.
pub(crate) async fn listen(context: Arc<LinkContext>, listener: TcpListener) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    // Dropping a sender ends its handshake.
    let mut handshakes = VecDeque::<oneshot::Sender<()>>::new();
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        let Ok((stream, from)) = listener.accept().await else {
            // Most likely the process has no free file descriptors. Trying again at once would only waste CPU time.
            sleep(Duration::from_millis(BACKOFF_MIN_MS)).await;
            continue;
        };
        handshakes.retain(|handshake| !handshake.is_closed());
        if handshakes.len() >= HANDSHAKES_MAX {
            handshakes.pop_front();
        }
        let (handshake, evicted) = oneshot::channel();
        handshakes.push_back(handshake);
        let shared = Arc::clone(&context);
        context.tasks.spawn(async move {
            shared.accept(stream, from, evicted).await;
            drop(permit);
        });
    }
}

/// Registers a lane for as long as it lives.
struct LaneRegistration<'a>(&'a LinkContext, u64);

impl Drop for LaneRegistration<'_> {
    fn drop(&mut self) {
        self.0.accepted.lock().retain(|accepted| accepted.serial != self.1);
    }
}

impl LinkContext {
    async fn accept(&self, stream: TcpStream, from: SocketAddr, evicted: oneshot::Receiver<()>) {
        let is_local = stream.local_addr().is_ok_and(|to| is_same_machine(from.ip(), to.ip()));
        let admitted = tokio::select! {
            admitted = timeout(Duration::from_millis(HANDSHAKE_MAX_MS), self.admit(stream, from)) => admitted,
            _ = evicted => return,
        };
        match admitted {
            Ok(Ok((connection, hello))) => self.serve(connection, hello.lane, &hello.from, is_local).await,
            Ok(Err(failure @ (HandshakeError::Tls(_) | HandshakeError::EarlierRelease)))
                if self.incoming_failures.is_new(&from.ip().to_string(), &failure) =>
            {
                tracing::warn!(address = %from, "{failure}");
            }
            // A rejection is logged already, and a health check or a port scan is not worth a warning.
            Ok(Err(_)) | Err(_) => {}
        }
    }

    async fn admit(&self, stream: TcpStream, from: SocketAddr) -> Result<(Connection, Hello), HandshakeError> {
        let (stream, session) = self.tls.accept(stream).await?;
        let mut connection = Connection::new(stream, PRESENCE_QUEUE_MAX_MESSAGES);
        let hello: Hello = handshake::receive(&mut connection).await?;
        let reply = self.reply_to(&hello, &session);
        handshake::send(&connection, FrameKind::Response, &reply);
        let Err(reason) = reply else {
            connection.set_authenticated(hello.lane.silence_max_ms());
            return Ok((connection, hello));
        };
        let (Peer { name, raft_id, .. }, failure) = (hello.from, HandshakeError::Rejected(reason.clone()));
        // If a transient rejection persists, the dialing node logs it.
        if !reason.is_transient() && self.incoming_failures.is_new(name.as_str(), &failure) {
            tracing::warn!(peer = %name, raft_id, address = %from, "rejected a peer connection; error sent to the peer: {reason}");
        }
        connection.close().await;
        Err(failure)
    }

    fn reply_to(&self, hello: &Hello, session: &SessionBinding) -> HelloReply {
        let keys = self.keys.all();
        let key = keys.iter().find(|key| hello.proofs.iter().any(|proof| key.verify(Prover::Dialer, session, proof)));
        let key = key.ok_or(HandshakeRejection::WrongKey)?;
        if hello.lane != Lane::Join {
            let cluster_id = self.cluster_id();
            if hello.to.as_ref() != Some(&self.me.name) {
                return Err(HandshakeRejection::WrongNode(self.me.name.clone()));
            }
            if cluster_id.is_empty() || cluster_id != hello.cluster_id {
                return Err(HandshakeRejection::WrongCluster { theirs: cluster_id });
            }
            if !self.handler.admits(&hello.from) {
                return Err(HandshakeRejection::NotAdmitted);
            }
        }
        Ok(Welcome { from: self.me.clone(), proof: key.proof(Prover::Acceptor, session) })
    }

    async fn serve(&self, mut connection: Connection, lane: Lane, peer: &Peer, is_local: bool) {
        if let Some(member) = self.member(&peer.name).filter(|_| lane != Lane::Snapshot) {
            member.contacted.notify_waiters();
        }
        let registration = (lane != Lane::Join).then(|| self.register_lane(peer, lane, connection.outbox()));
        match lane {
            Lane::Join => {
                let serving = self.serve_join(&mut connection, is_local);
                let _ = timeout(Duration::from_millis(JOIN_MAX_MS), serving).await; // the dialer retries
            }
            Lane::Snapshot => snapshots::receive(self, peer, &mut connection).await,
            Lane::Raft | Lane::Presence => {
                let Err(reason) = LaneServer::new(self, peer, lane).run(&mut connection).await;
                tracing::debug!(peer = %peer.name, ?lane, "incoming lane closed: {reason}");
            }
        }
        drop(registration);
        connection.close().await;
    }

    fn register_lane(&self, peer: &Peer, lane: Lane, outbox: &Arc<LaneOutbox>) -> LaneRegistration<'_> {
        let serial = self.next_serial();
        let mut accepted = self.accepted.lock();
        if lane != Lane::Snapshot {
            // A peer has one connection for each lane. An earlier one is dead, although that was not noticed yet.
            let before = accepted.iter().filter(|before| before.peer == peer.name && before.lane == lane);
            before.for_each(|before| before.outbox.abort_because("replaced by a newer lane"));
        }
        accepted.push(Accepted { serial, peer: peer.name.clone(), lane, outbox: Arc::clone(outbox) });
        LaneRegistration(self, serial)
    }

    async fn serve_join(&self, connection: &mut Connection, is_local: bool) {
        let Ok(LaneMessage { id, body, .. }) = connection.receive().await else { return };
        let mut handling = if is_local { self.handler.join(body) } else { self.handler.join_from_remote(body) };
        let response = tokio::select! {
            response = &mut handling => response,
            // This sends keep-alives. The request is completed even if the dialer has left.
            _ = connection.receive() => handling.await,
        };
        let _ = connection.outbox().push_local(LaneMessage::response(id, response), None); // the dialer retries
    }
}
