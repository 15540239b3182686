//! The lanes that this node dials. It connects, performs the handshake and reads the responses, and starts again when the lane ends.
//!
//! The other end of an open lane is authenticated.

use super::{
    connection::{Connection, LaneEnd},
    frame::{FrameKind, LaneMessage},
    handshake::{self, HandshakeError, HandshakeRejection, Hello, HelloReply, Lane},
    interface::{Peer, PeerAddress},
    keys::Prover,
    limits::{
        BACKOFF_MAX_MS, BACKOFF_MIN_MS, CONNECT_MAX_MS, HANDSHAKE_MAX_MS, ONE_WAY_MS, PRESENCE_QUEUE_MAX_MESSAGES,
        RAFT_QUEUE_MAX_MESSAGES, UNREACHABLE_LOG_AFTER_MS,
    },
    link_context::{DialedMember, LaneSlot, LinkContext, LiveLane},
    local_addresses::address_hint,
    outbox::LaneOutbox,
    pairing::OutgoingLane,
    requests::PendingRequests,
};
use rollcall_presence::NodeName;
use std::{
    convert::Infallible,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout, timeout_at},
};

/// Opens a lane to a member, and returns it with the node instance at its other end.
pub(crate) async fn open(
    context: &LinkContext,
    lane: Lane,
    member: &PeerAddress,
) -> Result<(Connection, Peer), HandshakeError> {
    open_at(context, lane, &context.dial_address(member), &member.address, Some(&member.name)).await
}

/// Opens the join lane to whichever node is at `address`.
pub(crate) async fn open_join(context: &LinkContext, address: &str) -> Result<Connection, HandshakeError> {
    open_at(context, Lane::Join, address, address, None).await.map(|(connection, _)| connection)
}

async fn open_at(
    context: &LinkContext,
    lane: Lane,
    dial_address: &str,
    address: &str,
    to: Option<&NodeName>,
) -> Result<(Connection, Peer), HandshakeError> {
    let deadline = Instant::now() + Duration::from_millis(HANDSHAKE_MAX_MS);
    let stream = timeout(Duration::from_millis(CONNECT_MAX_MS), TcpStream::connect(dial_address)).await;
    let stream = stream.map_err(|_| HandshakeError::Unreachable("connecting timed out".into()))??;
    let opened = timeout_at(deadline, authenticate(context, lane, stream, address, to)).await;
    opened.map_err(|_| HandshakeError::Unreachable("the handshake timed out".into()))?
}

async fn authenticate(
    context: &LinkContext,
    lane: Lane,
    stream: TcpStream,
    address: &str,
    to: Option<&NodeName>,
) -> Result<(Connection, Peer), HandshakeError> {
    let (stream, session) = context.tls.connect(stream, address).await?;
    let queue_max_messages = if lane == Lane::Presence { PRESENCE_QUEUE_MAX_MESSAGES } else { RAFT_QUEUE_MAX_MESSAGES };
    let mut connection = Connection::new(stream, queue_max_messages);
    let keys = context.keys.all();
    let proofs = keys.iter().map(|key| key.proof(Prover::Dialer, &session)).collect();
    let hello = Hello { lane, cluster_id: context.cluster_id(), to: to.cloned(), from: context.me.clone(), proofs };
    handshake::send(&connection, FrameKind::Request, &hello);
    let welcome = handshake::receive::<HelloReply>(&mut connection).await?.map_err(HandshakeError::Rejected)?;
    if !keys.iter().any(|key| key.verify(Prover::Acceptor, &session, &welcome.proof)) {
        return Err(HandshakeError::Rejected(HandshakeRejection::WrongKey));
    }
    connection.set_authenticated(lane.silence_max_ms());
    Ok((connection, welcome.from))
}

/// An open lane. Dropping it ends the lane, in this order: callers no longer find it, and then the layer above learns of the loss.
struct OpenLane {
    dialed: DialedLane,
    _paired: Option<OutgoingLane>,
}

struct DialedLane {
    member: Arc<DialedMember>,
    lane: Lane,
    live: Arc<LiveLane>,
}

impl DialedLane {
    fn slot(&self) -> &LaneSlot {
        if self.lane == Lane::Presence { &self.member.presence } else { &self.member.raft }
    }
}

impl Drop for DialedLane {
    fn drop(&mut self) {
        self.slot().clear(&self.live);
    }
}

impl OpenLane {
    fn new(context: &LinkContext, member: &Arc<DialedMember>, lane: Lane, peer: Peer, outbox: Arc<LaneOutbox>) -> Self {
        let requests = PendingRequests::new(Arc::clone(&outbox));
        let live = Arc::new(LiveLane { peer, outbox, requests });
        let dialed = DialedLane { member: Arc::clone(member), lane, live };
        let fill = || {
            let _ = dialed.live.outbox.push_local(LaneMessage::empty(FrameKind::Ready), None); // the queue is empty
            dialed.slot().fill(&dialed.live);
        };
        let paired = if lane == Lane::Presence {
            let pair = context.pair(&dialed.live.peer.name);
            Some(pair.outgoing(context.next_serial(), &dialed.live.peer, fill))
        } else {
            fill();
            None
        };
        Self { dialed, _paired: paired }
    }

    /// Sends requests and reads their responses until the lane ends.
    async fn run(&self, connection: &mut Connection) -> Result<Infallible, LaneEnd> {
        while self.dialed.live.requests.complete(connection.receive().await?) {}
        Err(LaneEnd::Aborted("unexpected message kind"))
    }
}

/// Logs that `member` has no link to this node, although this node reaches it. Without one, this node cannot serve.
async fn warn_if_one_way(context: &LinkContext, member: &DialedMember, lane: Lane) -> Infallible {
    let name = &member.at.name;
    let reaches_back = || context.accepted.lock().iter().any(|accepted| accepted.peer == *name);
    let mut was_one_way = false;
    loop {
        sleep(Duration::from_millis(ONE_WAY_MS)).await;
        let is_one_way = lane == Lane::Raft && member.raft.lane().is_some() && !reaches_back();
        if is_one_way && !was_one_way {
            tracing::warn!(peer = %name, "a peer has no connection back to this node; check that it can reach the address in this node's \
             peer.advertise");
        }
        was_one_way = is_one_way;
    }
}

/// Keeps one lane to `member` open for as long as the member is known.
pub(crate) async fn maintain_lane(context: Arc<LinkContext>, member: Arc<DialedMember>, lane: Lane) {
    let mut wait_ms = BACKOFF_MIN_MS;
    let mut unreachable_since = UnreachableSince::default();
    while !context.stopping.load(Ordering::Relaxed) {
        let opened = open(&context, lane, &member.at).await;
        member.is_earlier_release.store(matches!(opened, Err(HandshakeError::EarlierRelease)), Ordering::Relaxed);
        match opened {
            Ok((mut connection, peer)) => {
                tracing::info!(peer = %peer.name, generation = peer.generation, ?lane, "connected to a peer");
                let open_lane = OpenLane::new(&context, &member, lane, peer, Arc::clone(connection.outbox()));
                let Err(reason) = tokio::select! {
                    biased;
                    ended = open_lane.run(&mut connection) => ended,
                    never = warn_if_one_way(&context, &member, lane) => Ok(never),
                };
                tracing::info!(peer = %member.at.name, ?lane, "disconnected from a peer: {reason}");
                (wait_ms, unreachable_since) = (BACKOFF_MIN_MS, UnreachableSince::default());
            }
            // Both lanes fail for the same reasons.
            Err(failure) if lane == Lane::Raft => log_failure(&context, &member.at, &failure, &mut unreachable_since),
            Err(_) => {}
        }
        // There is always a short wait, even if the member keeps dialing this node. The rest of the wait ends early when it does.
        let planned = jittered(wait_ms);
        let least = planned.min(Duration::from_millis(BACKOFF_MIN_MS));
        sleep(least).await;
        let _ = timeout(planned - least, member.contacted.notified()).await; // or the whole wait passes
        wait_ms = (wait_ms * 2).min(BACKOFF_MAX_MS);
    }
}

/// Warns at once of a failure that needs an operator, and of any other once it has lasted.
fn log_failure(context: &LinkContext, member: &PeerAddress, failure: &HandshakeError, since: &mut UnreachableSince) {
    let (PeerAddress { name, address }, advice) = (member, address_hint(context.address, &member.address));
    let may_pass = match failure {
        HandshakeError::Unreachable(_) => true,
        HandshakeError::Rejected(rejection) => rejection.is_transient(),
        HandshakeError::Tls(_) | HandshakeError::EarlierRelease | HandshakeError::NotAPeer(_) => false,
    };
    if may_pass && since.should_log() {
        tracing::warn!(peer = %name, %address, "a peer is unreachable: {failure}{advice}");
    } else if !may_pass && context.outgoing_failures.is_new(name.as_str(), failure) {
        tracing::warn!(peer = %name, %address, "cannot connect to a peer: {failure}{advice}");
    } else {
        tracing::debug!(peer = %name, "cannot connect to a peer: {failure}");
    }
}

/// Since when a peer cannot be reached.
#[derive(Default)]
struct UnreachableSince {
    since: Option<Instant>,
    logged: bool,
}

impl UnreachableSince {
    /// Whether the peer has been unreachable for long enough to log it. That is true only once.
    fn should_log(&mut self) -> bool {
        let since = *self.since.get_or_insert_with(Instant::now);
        let should_log = !self.logged && since.elapsed() >= Duration::from_millis(UNREACHABLE_LOG_AFTER_MS);
        self.logged |= should_log;
        should_log
    }
}

/// A random wait between half of `wait_ms` and all of it, so that nodes do not dial each other in lockstep.
fn jittered(wait_ms: u64) -> Duration {
    Duration::from_millis(rand::random_range(wait_ms / 2..=wait_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_keeps_a_delay_between_half_and_all_of_its_length() {
        for _ in 0..1_000 {
            let wait = jittered(1_000).as_millis();
            assert!((500..=1_000).contains(&wait), "{wait}");
        }
    }
}
