//! One node's end of all its links. Raft and control messages are independent of each other: each may be lost or overtaken.

use super::{
    endpoint::Endpoint,
    lane::Lanes,
    medium::{Direction, Medium},
};
use futures::future::BoxFuture;
use rollcall_cluster::{
    AppendResponse, ChunkSource, GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, PeerAddress,
    PeerLink, RaftRequest, RaftResponse,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{io, ops::Range, sync::Arc, time::Duration};
use tokio::time::{sleep, sleep_until, timeout};

/// How long to wait for a response if the caller does not say.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// When the sender of a simulated Raft request learns that it is lost. A real link loses one only by closing, which the sender notices.
const LOSS_NOTICED_AFTER: Duration = Duration::from_millis(600);
/// The percentage of simulated snapshots whose sender gives up before it has a response.
const SNAPSHOTS_BROKEN_PERCENT: u64 = 30;
/// When it gives up, µs. This may be while rows are sent, or while the receiver installs them.
const BREAK_US: Range<u64> = 0..30_000;

/// The links of one node.
pub struct Link {
    pub(super) medium: Arc<Medium>,
    pub(super) lanes: Arc<Lanes>,
    pub(super) endpoint: Arc<Endpoint>,
}

/// Handles a request in a task of its own, so that it is completed even if the sender gives up.
async fn detached<T: Send + 'static>(handling: impl Future<Output = Option<T>> + Send + 'static) -> Option<T> {
    tokio::spawn(handling).await.ok().flatten()
}

/// The chunks of a snapshot, which use the bandwidth of a simulated link.
struct TransmittedChunks {
    chunks: Box<dyn ChunkSource>,
    medium: Arc<Medium>,
    direction: Direction,
}

impl ChunkSource for TransmittedChunks {
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            // The smallest chunks, as a real sender uses on a thin link.
            self.chunks.limit_chunks(1);
            let chunk = self.chunks.next().await?;
            let (from, to) = &self.direction;
            sleep_until(self.medium.enqueue(from, to, chunk.as_ref().map_or(0, Vec::len))).await;
            Ok(chunk)
        })
    }
}

impl Link {
    /// Runs `handling` as a Raft request to `to`. This is for the unit tests of the crate `cluster`: they are compiled against their own
    /// copy of its types, and cannot use [`PeerLink`] from here.
    ///
    /// # Errors
    /// The request or its response is lost.
    pub async fn exchange<T: Send + 'static>(
        &self,
        to: &NodeName,
        handling: impl Future<Output = Option<T>> + Send + 'static,
    ) -> Result<T, LinkError> {
        self.raft_round_trip(&self.other_end(to)?, 0, handling).await
    }

    /// Whether there is a link to the node with this name and Raft id.
    #[must_use]
    pub fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        // Simulated links time out if either direction is cut, as real ones do.
        let has_timed_out = self.medium.rng.is_some() && self.medium.is_cut_between(self.endpoint.name(), peer);
        !has_timed_out && self.other_end(peer).is_ok_and(|other| other.peer.raft_id == raft_id)
    }

    /// Detaches this node, unless a later incarnation has replaced it.
    pub fn detach(&self) {
        if self.medium.is_attached(&self.endpoint) {
            self.medium.state.lock().endpoints.remove(self.endpoint.name());
            self.lanes.update_at_once();
        }
    }

    fn other_end(&self, to: &NodeName) -> Result<Arc<Endpoint>, LinkError> {
        let (medium, here) = (&self.medium, &self.endpoint);
        let other = medium.state.lock().endpoints.get(to).cloned();
        let is_known_cut = medium.rng.is_none() && medium.is_cut(here.name(), to);
        other
            .filter(|other| !is_known_cut && medium.is_attached(here) && here.is_peer_of(other))
            .ok_or_else(|| LinkError::Unreachable(to.clone()))
    }

    /// Sends a request with a payload of `bytes` to `other`, polls `handling` there, and sends the response back. `None` if either is lost.
    async fn deliver<T>(&self, other: &Arc<Endpoint>, bytes: usize, handling: impl Future<Output = T>) -> Option<T> {
        let (medium, here) = (&self.medium, &self.endpoint);
        if !medium.transmit(here.name(), other.name(), bytes).await || !medium.is_attached(other) {
            return None;
        }
        let response = handling.await;
        let is_back = medium.transmit(other.name(), here.name(), 0).await;
        (is_back && medium.is_attached(other) && medium.is_attached(here)).then_some(response)
    }

    /// Delivers a small request, and waits for its response until `deadline`.
    async fn round_trip<T>(
        &self,
        other: &Arc<Endpoint>,
        deadline: Duration,
        handling: impl Future<Output = Option<T>>,
    ) -> Result<T, LinkError> {
        let responding = async {
            match self.deliver(other, 0, handling).await {
                Some(response) => response,
                None => self.medium.lost().await,
            }
        };
        timeout(deadline, responding).await.ok().flatten().ok_or_else(|| LinkError::NoResponse(other.name().clone()))
    }

    async fn raft_round_trip<T: Send + 'static>(
        &self,
        other: &Arc<Endpoint>,
        bytes: usize,
        handling: impl Future<Output = Option<T>> + Send + 'static,
    ) -> Result<T, LinkError> {
        let delay = self.medium.state.lock().raft_delay;
        let delayed = async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            handling.await
        };
        *self.medium.state.lock().entry_bytes.entry(other.name().clone()).or_default() += bytes;
        let delivered = timeout(RESPONSE_TIMEOUT, self.deliver(other, bytes, detached(delayed))).await.ok().flatten();
        if delivered.is_none() && self.medium.rng.is_some() {
            sleep(LOSS_NOTICED_AFTER).await;
        }
        delivered.flatten().ok_or_else(|| LinkError::NoResponse(other.name().clone()))
    }
}

impl PeerLink for Link {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        Self::reaches(self, peer, raft_id)
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        let strips = self.medium.state.lock().without_promises.contains(peer);
        Box::pin(async move {
            let other = self.other_end(peer)?;
            if self.medium.drops_raft_request(self.endpoint.name(), peer, partition) {
                return Err(LinkError::NoResponse(peer.clone()));
            }
            let (handler, from) = (other.handler.clone(), self.endpoint.peer.clone());
            let bytes = request.entry_bytes();
            let handling = async move { handler?.raft(&from, partition, request).await };
            Ok(match self.raft_round_trip(&other, bytes, handling).await?.split() {
                (position, RaftResponse::Promised { .. }) if strips => {
                    RaftResponse::Append(AppendResponse::Success).at(position)
                }
                (position, response) => response.at(position),
            })
        })
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        vote: LeaderVote,
        mut snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        Box::pin(async move {
            let other = self.other_end(peer)?;
            let (handler, from) = (other.handler.clone(), self.endpoint.peer.clone());
            if self.medium.rng.is_some() {
                let (medium, direction) = (Arc::clone(&self.medium), (from.name.clone(), peer.clone()));
                snapshot.snapshot = Box::new(TransmittedChunks { chunks: snapshot.snapshot, medium, direction });
            }
            let held = Arc::clone(&self.medium.snapshots);
            let handling = async move {
                drop(held.lock().await);
                handler?.snapshot(&from, partition, vote, snapshot).await
            };
            let Some(rng) = &self.medium.rng else {
                return self.round_trip(&other, RESPONSE_TIMEOUT, detached(handling)).await;
            };
            let breaks = rng.percent(SNAPSHOTS_BROKEN_PERCENT);
            let deadline = if breaks { Duration::from_micros(rng.within(BREAK_US)) } else { RESPONSE_TIMEOUT };
            // Not detached: a real receiver also stops when the sender gives up.
            self.round_trip(&other, deadline, handling).await
        })
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(async move {
            let other = self.other_end(peer)?;
            let (handler, from) = (other.handler.clone(), self.endpoint.peer.clone());
            self.round_trip(&other, deadline, detached(async move { handler?.control(&from, request).await })).await
        })
    }

    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        Box::pin(async move {
            let unreachable =
                |reason: &str| JoinFailure::Unreachable { address: address.to_owned(), reason: reason.to_owned() };
            // A node that was killed during its start keeps trying to join.
            if !self.medium.is_attached(&self.endpoint) {
                return Err(unreachable("this node is dead"));
            }
            let found = self.medium.state.lock().endpoints.values().find(|other| other.address == address).cloned();
            let other = found.ok_or_else(|| unreachable("no node has this address"))?;
            if other.key != self.endpoint.key {
                return Err(JoinFailure::WrongKey { address: address.to_owned() });
            }
            let handler = other.handler.clone();
            let handling = detached(async move { handler?.join_from_remote(request).await });
            self.round_trip(&other, RESPONSE_TIMEOUT, handling).await.map_err(|_| unreachable("no response"))
        })
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(async move {
            let response = self.lanes.request(&self.endpoint, peer, request);
            let response = timeout(deadline, response.ok_or_else(|| LinkError::Unreachable(peer.clone()))?).await;
            response.ok().and_then(Result::ok).ok_or_else(|| LinkError::NoResponse(peer.clone()))
        })
    }

    fn notify_presence(&self, peer: &NodeName, message: Vec<u8>) -> bool {
        self.lanes.notify(&self.endpoint, peer, message)
    }

    fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        self.endpoint.set_members(cluster_id, members);
        self.lanes.update_at_once();
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        self.detach();
        Box::pin(std::future::ready(()))
    }
}
