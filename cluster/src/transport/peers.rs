//! The links of a node: starts listening, then serves peers and sends them requests.

use super::{
    accept,
    dial::{self, maintain_lane},
    frame::{FrameKind, LaneMessage},
    handshake::{HandshakeError, HandshakeRejection, Lane},
    interface::{
        GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, Peer, PeerAddress, PeerHandler,
        PeerLink,
    },
    keys::ClusterKeys,
    limits::{BULK_BYTES, GOODBYE_MAX_MS, JOIN_MAX_MS, RAFT_RESPONSE_MAX_MS},
    link_context::{DialedMember, KnownPeers, LinkContext},
    options::{PeersError, PeersOptions, TlsPem},
    outbox::{Priority, PushError},
    snapshots,
    tls::Tls,
    wire::{RaftLaneRequest, SnapshotDescriptor, decode_response},
};
use crate::{
    base::tasks::{OnFatal, spawn_critical},
    protocol::messages::{RaftRequest, RaftResponse},
};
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
    task::{JoinHandle, JoinSet},
    time::{Instant, timeout, timeout_at},
};

/// The links of a node that listens but does not serve yet. Connections wait.
pub struct Peers {
    listener: TcpListener,
    address: SocketAddr,
    tls: Tls,
    options: PeersOptions,
}

impl Peers {
    /// Starts listening with these `options`.
    ///
    /// # Errors
    /// [`PeersError`].
    pub async fn bind(options: PeersOptions) -> Result<Self, PeersError> {
        let tls = Tls::new(options.tls.as_ref())?;
        let listen = |source| PeersError::Listen { address: options.listen, source };
        let listener = TcpListener::bind(options.listen).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        Ok(Self { listener, address, tls, options })
    }

    /// The address on which this node listens for peers.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Starts serving peers. This node is `me`, and `handler` handles their requests. `on_fatal` is called if the listener panics.
    /// Must be called on a tokio runtime.
    #[must_use]
    pub fn serve(self, me: Peer, handler: Arc<dyn PeerHandler>, on_fatal: &OnFatal) -> Arc<dyn PeerLink> {
        let keys = ClusterKeys::new(&self.options.keys);
        let context = LinkContext::new(me, self.address, keys, self.tls, self.options.dial, handler);
        let listening =
            spawn_critical("the peer server", on_fatal, accept::listen(Arc::clone(&context), self.listener));
        Arc::new(ServedLinks { context, listening: Mutex::new(Some(listening)) })
    }
}

/// The links of a node that serves its peers.
struct ServedLinks {
    context: Arc<LinkContext>,
    /// The task that accepts connections.
    listening: Mutex<Option<JoinHandle<()>>>,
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
    ) -> Result<Vec<u8>, LinkError> {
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
        let result = timeout(deadline, pending).await;
        result.unwrap_or_else(|_| Err(LinkError::NoResponse(peer.clone())))
    }

    async fn request_join(&self, address: &str, request: Vec<u8>) -> Result<Vec<u8>, JoinFailure> {
        let failed = |reason: String| JoinFailure::Unreachable { address: address.to_owned(), reason };
        let mut connection = dial::open_join(&self.context, address).await.map_err(|failure| match failure {
            HandshakeError::Rejected(HandshakeRejection::WrongKey) => JoinFailure::WrongKey { address: address.into() },
            HandshakeError::EarlierRelease => JoinFailure::EarlierRelease { address: address.into() },
            failure => failed(failure.to_string()),
        })?;
        let queued = connection.outbox().push_local(LaneMessage::new(FrameKind::Request, 0, request), None);
        queued.map_err(|_| failed("the request is too long".into()))?;
        match timeout(Duration::from_millis(JOIN_MAX_MS), connection.receive()).await {
            Ok(Ok(LaneMessage { kind: FrameKind::Response, body, .. })) => Ok(body),
            _ => Err(failed("no response".into())),
        }
    }

    /// Starts dialing the member `at`.
    fn start(&self, at: PeerAddress) -> Arc<DialedMember> {
        let member = DialedMember::new(at);
        for lane in [Lane::Raft, Lane::Presence] {
            let task = self.context.tasks.spawn(maintain_lane(Arc::clone(&self.context), Arc::clone(&member), lane));
            member.tasks.lock().extend(task);
        }
        member
    }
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
        match lane.outbox.push(LaneMessage::new(FrameKind::Notification, 0, message), Priority::Normal) {
            Ok(_) => true,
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
            dialed.entry(at.name.clone()).or_insert_with(|| self.start(at));
        }
        drop(known);
        self.context.retain_pairs(|name| names.contains(name));
        let accepted = self.context.accepted.lock();
        accepted.iter().filter(|lane| !same || !names.contains(&lane.peer)).for_each(|lane| lane.outbox.abort());
    }

    fn earlier_releases(&self) -> Vec<NodeName> {
        let known = self.context.known.read();
        let earlier = known.members.values().filter(|member| member.is_earlier_release.load(Ordering::Relaxed));
        earlier.map(|member| member.at.name.clone()).collect()
    }

    fn replace_keys(&self, keys: &[Vec<u8>]) {
        self.context.keys.replace(keys);
    }

    fn replace_certificates(&self, pem: &TlsPem) -> Result<(), PeersError> {
        self.context.tls.replace(pem)
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.context.stopping.store(true, Ordering::Relaxed);
            let listening = self.listening.lock().take();
            if let Some(listening) = listening {
                listening.abort();
                let _ = listening.await; // the port is free once this returns
            }
            let Some(mut lanes) = self.context.tasks.take() else { return };
            self.context.finish_lanes();
            let deadline = Instant::now() + Duration::from_millis(GOODBYE_MAX_MS);
            while let Ok(Some(_)) = timeout_at(deadline, lanes.join_next()).await {}
            lanes.shutdown().await;
            self.context.known.write().members.clear();
        })
    }
}

impl Drop for ServedLinks {
    fn drop(&mut self) {
        self.context.stopping.store(true, Ordering::Relaxed);
        drop::<Option<JoinSet<()>>>(self.context.tasks.take()); // this aborts the running tasks
        if let Some(listening) = self.listening.lock().take() {
            listening.abort();
        }
    }
}
