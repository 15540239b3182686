//! The links of a node: starts listening, then serves peers and sends them requests.

use super::{
    dial::{self, DialFailure, maintain_lane},
    frame::{FrameKind, LaneMessage, Messages},
    grpc::{LaneService, Transport, connections},
    handshake::{HandshakeRejection, Lane},
    interface::{
        GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, Peer, PeerAddress, PeerHandler,
        PeerLink,
    },
    keys::ClusterKeys,
    limits::{
        BULK_BYTES, GOODBYE_MAX_MS, HANDSHAKE_MAX_MS, JOIN_MAX_MS, OTHER_QUEUE_MAX_MESSAGES, RAFT_QUEUE_MAX_BYTES,
        RAFT_RESPONSE_MAX_MS,
    },
    link_context::{DialedMember, KnownPeers, LinkContext},
    options::{PeersError, PeersOptions, TlsPem},
    outbox::{Priority, PushError},
    requests::PendingRequests,
    snapshots,
    tls::Tls,
    wire::{RaftLaneRequest, SnapshotDescriptor, decode_response},
};
use crate::{
    base::tasks::{OnFatal, spawn_critical},
    protocol::messages::{RaftRequest, RaftResponse},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId};
use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    net::TcpListener,
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::{Instant, timeout_at},
};

/// The links of a node that listens but does not serve yet. Connections wait.
pub struct Peers {
    listener: TcpListener,
    address: SocketAddr,
    transport: Transport,
    options: PeersOptions,
}

impl Peers {
    /// Starts listening with these `options`.
    ///
    /// # Errors
    /// [`PeersError`].
    pub async fn bind(options: PeersOptions) -> Result<Self, PeersError> {
        let transport = transport(&options)?;
        let listen = |source| PeersError::Listen { address: options.listen, source };
        let listener = TcpListener::bind(options.listen).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        Ok(Self { listener, address, transport, options })
    }

    /// Creates links that accept no connections, for join requests.
    pub(crate) fn outgoing(
        options: PeersOptions,
        me: Peer,
        handler: Arc<dyn PeerHandler>,
    ) -> Result<impl PeerLink, PeersError> {
        let (keys, transport) = (ClusterKeys::new(&options.keys), transport(&options)?);
        let context = LinkContext::new(me, options.listen, keys, transport, options.dial, handler);
        Ok(ServedLinks { context, serving: Mutex::new(None) })
    }

    /// The address on which this node listens for peers.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Starts serving peers. This node is `me`, and `handler` handles their requests. `on_fatal` is called if the server ends before the
    /// links are stopped. Must be called on a tokio runtime.
    #[must_use]
    pub fn serve(self, me: Peer, handler: Arc<dyn PeerHandler>, on_fatal: &OnFatal) -> Arc<dyn PeerLink> {
        let keys = ClusterKeys::new(&self.options.keys);
        let context = LinkContext::new(me, self.address, keys, self.transport, self.options.dial, handler);
        let (lanes, listener) = (LaneService(Arc::clone(&context)), self.listener);
        let (server, tls) = (context.transport.server(), context.transport.tls.clone());
        // Without this signal connections would outlive the links, and peers would keep calling a node that is gone.
        let (closing, closed) = oneshot::channel::<()>();
        let (own_context, fatal) = (Arc::clone(&context), Arc::clone(on_fatal));
        let task = spawn_critical("the peer server", on_fatal, async move {
            let closed = async { drop(closed.await) };
            let ended = server.serve_with_incoming_shutdown(lanes, connections(listener, tls), closed).await;
            if !own_context.stopping.load(Ordering::Relaxed) {
                let reason =
                    ended.err().map_or_else(|| "it exited without an error".to_owned(), |error| error_chain(&error));
                fatal(&format!("the peer server stopped: {reason}"));
            }
        });
        Arc::new(ServedLinks { context, serving: Mutex::new(Some(Serving { closing, task })) })
    }
}

fn transport(options: &PeersOptions) -> Result<Transport, PeersError> {
    let tls = options.tls.as_ref().map(Tls::new).transpose()?.map(Arc::new);
    Ok(Transport { keep_alive: options.keep_alive, tls })
}

/// The links of a node that serves its peers.
struct ServedLinks {
    context: Arc<LinkContext>,
    serving: Mutex<Option<Serving>>,
}

/// The task that accepts connections.
struct Serving {
    closing: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl ServedLinks {
    fn member(&self, peer: &NodeName) -> Result<Arc<DialedMember>, LinkError> {
        self.context.member(peer).ok_or_else(|| LinkError::Unreachable(peer.clone()))
    }

    async fn request_on(
        &self,
        lane: Lane,
        peer: &NodeName,
        request: Vec<u8>,
        within: Duration,
        priority: Priority,
    ) -> Result<Bytes, LinkError> {
        let member = self.member(peer)?;
        let slot = if lane == Lane::Presence { &member.presence } else { &member.raft };
        let live = slot.lane().ok_or_else(|| LinkError::Unreachable(peer.clone()))?;
        live.requests.request(peer, request, within, priority).await
    }

    async fn request_with_timeout(
        &self,
        lane: Lane,
        peer: &NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, LinkError> {
        let pending = self.request_on(lane, peer, request, deadline, Priority::Normal);
        let result = tokio::time::timeout(deadline, pending).await;
        result.unwrap_or_else(|_| Err(LinkError::NoResponse(peer.clone()))).map(Into::into)
    }

    async fn request_join(&self, address: &str, request: Vec<u8>) -> Result<Vec<u8>, JoinFailure> {
        let failed = |reason: String| JoinFailure::Unreachable { address: address.to_owned(), reason };
        let queue_limits = (OTHER_QUEUE_MAX_MESSAGES, RAFT_QUEUE_MAX_BYTES);
        let opened = async {
            let unreachable = |error: tonic::transport::Error| DialFailure::Unreachable(error_chain(&error));
            let endpoint = self.context.transport.endpoint(address, address).map_err(unreachable)?;
            let channel = endpoint.connect().await.map_err(unreachable)?;
            dial::open(&self.context, channel, Lane::Join, None, queue_limits).await.map_err(|failure| match failure {
                rejected @ DialFailure::Rejected(_) => rejected,
                other => DialFailure::NotAPeer(other.to_string()),
            })
        };
        let opened = tokio::time::timeout(Duration::from_millis(HANDSHAKE_MAX_MS), opened).await;
        let timed_out = |_| Err(DialFailure::NotAPeer("the handshake timed out".into()));
        let (abort_guard, mut incoming, peer) = match opened.unwrap_or_else(timed_out) {
            Ok(opened) => opened,
            Err(DialFailure::Rejected(HandshakeRejection::WrongKey)) => {
                return Err(JoinFailure::WrongKey { address: address.to_owned() });
            }
            Err(failure) => return Err(failed(failure.to_string())),
        };
        let requests = PendingRequests::new(Arc::clone(&abort_guard.0));
        let within = Duration::from_millis(JOIN_MAX_MS);
        let read = async {
            while let Ok(Some(frame)) = incoming.message().await {
                if Messages::of(frame).flatten().any(|message| requests.complete(message)) {
                    return std::future::pending().await; // `requests.request` returns the response
                }
            }
        };
        let response = requests.request(&peer.name, request, within, Priority::Normal);
        let result = tokio::select! {
            result = tokio::time::timeout(within, response) => result.ok(),
            () = read => None,
        };
        match result {
            Some(Ok(response)) => Ok(response.into()),
            _ => Err(failed("no response".into())),
        }
    }

    /// Starts dialing the member `at`.
    fn start(&self, at: PeerAddress) -> Option<Arc<DialedMember>> {
        if let Err(error) = self.context.transport.endpoint(&self.context.dial_address(&at), &at.address) {
            tracing::error!(peer = %at.name, address = %at.address, "invalid peer address: {error}");
            return None;
        }
        let member = DialedMember::new(at);
        for lane in [Lane::Raft, Lane::Presence] {
            let task = self.context.tasks.spawn(maintain_lane(Arc::clone(&self.context), Arc::clone(&member), lane));
            member.tasks.lock().extend(task);
        }
        Some(member)
    }
}

/// The message of an error and of all its causes.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    text
}

impl PeerLink for ServedLinks {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        let lane = self.context.member(peer).and_then(|member| member.raft.lane());
        lane.is_some_and(|lane| lane.peer.raft_id == raft_id)
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        Box::pin(async move {
            let encoded_request = RaftLaneRequest::Group(partition, request).encoded();
            let priority = if encoded_request.len() > BULK_BYTES { Priority::Bulk } else { Priority::Normal };
            // The group has its own time limits for its requests.
            let within = Duration::from_millis(RAFT_RESPONSE_MAX_MS);
            let response = self.request_on(Lane::Raft, peer, encoded_request, within, priority).await?;
            decode_response(&response).map_err(|_| LinkError::NoResponse(peer.clone()))
        })
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        Box::pin(async move {
            let member = self.member(peer)?;
            let header = SnapshotDescriptor { partition, vote, meta: snapshot.meta };
            snapshots::send(&self.context, &member, header, snapshot.snapshot).await
        })
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        let request = RaftLaneRequest::Control(request).encoded();
        Box::pin(self.request_with_timeout(Lane::Raft, peer, request, deadline))
    }

    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        Box::pin(self.request_join(address, request))
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(self.request_with_timeout(Lane::Presence, peer, request, deadline))
    }

    fn notify_presence(&self, peer: &NodeName, message: Vec<u8>) -> bool {
        let Some(lane) = self.context.member(peer).and_then(|member| member.presence.lane()) else { return false };
        match lane.outbox.push(LaneMessage::new(FrameKind::Notification, 0, message)) {
            Ok(()) => true,
            Err(reason) => {
                tracing::warn!(peer = %lane.peer.name, "closing the presence lane to a peer because a message could not be queued: {reason:?}");
                lane.outbox.abort_because(match reason {
                    PushError::Full => "the send queue is full",
                    PushError::TooLong => "a message exceeds the maximum size",
                    PushError::Closed => "closed locally",
                });
                false
            }
        }
    }

    fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        let mut known = self.context.known.write();
        let KnownPeers { cluster_id: before, members: dialed } = &mut *known;
        let same = before == cluster_id;
        *before = cluster_id.to_owned();
        dialed.retain(|_, member| {
            let stays = same && members.contains(&member.at);
            if !stays {
                member.abort();
            }
            stays
        });
        let names: BTreeSet<NodeName> = members.iter().map(|at| at.name.clone()).collect();
        for at in members.into_iter().filter(|at| at.name != self.context.me.name) {
            if !dialed.contains_key(&at.name) {
                dialed.extend(self.start(at.clone()).map(|member| (at.name, member)));
            }
        }
        drop(known);
        self.context.retain_pairs(|name| names.contains(name));
        let accepted = self.context.accepted.lock();
        accepted.iter().filter(|lane| !same || !names.contains(&lane.peer)).for_each(|lane| lane.outbox.abort());
    }

    fn replace_keys(&self, keys: &[Vec<u8>]) {
        self.context.keys.replace(keys);
    }

    fn replace_certificates(&self, pem: &TlsPem) -> Result<(), PeersError> {
        self.context.transport.tls.as_ref().map_or(Ok(()), |tls| tls.replace(pem))
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.context.stopping.store(true, Ordering::Relaxed);
            let serving = self.serving.lock().take();
            let Some(mut lanes) = self.context.tasks.take() else { return };
            self.context.send_goodbye();
            let deadline = Instant::now() + Duration::from_millis(GOODBYE_MAX_MS);
            while let Ok(Some(_)) = timeout_at(deadline, lanes.join_next()).await {}
            lanes.shutdown().await;
            self.context.known.write().members.clear();
            if let Some(Serving { closing, mut task }) = serving {
                drop(closing);
                if timeout_at(deadline, &mut task).await.is_err() {
                    task.abort();
                    let _ = task.await; // the port is free once this returns
                }
            }
        })
    }
}

impl Drop for ServedLinks {
    fn drop(&mut self) {
        self.context.stopping.store(true, Ordering::Relaxed);
        drop::<Option<JoinSet<()>>>(self.context.tasks.take()); // this aborts the running tasks
        if let Some(serving) = self.serving.lock().take() {
            serving.task.abort();
        }
    }
}
