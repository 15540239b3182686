//! Simulated links. Each message has a delay and may be lost, and it is delivered only if the receiver is still there.
//!
//! The sender cannot tell a lost request from a lost response, since nothing arrives in either case. Nodes reach each other only if both
//! are members that know and admit each other.
//!
//! The switchboard in `cluster/tests/bench/` also links nodes without sockets. It delivers at once and has the presence lane; these links draw
//! delays and losses from the seed.

use super::{endpoint::Endpoint, lock, rng::SeededRng};
use futures::future::BoxFuture;
use openraft::raft::AppendEntriesResponse;
use rollcall_cluster::{
    GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, Peer, PeerAddress, PeerHandler, PeerLink,
    RaftRequest, RaftResponse,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// How long to wait for a response if the caller does not say.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The percentage of snapshots whose sender gives up before it has a response.
const SNAPSHOTS_BROKEN_PERCENT: u64 = 30;
/// When it gives up, in microseconds. This may be while rows are sent, or while the receiver installs them.
const BREAK_US: std::ops::Range<u64> = 0..30_000;
/// The delay of a message on a healthy link, in microseconds.
const DELAY_US: std::ops::Range<u64> = 100..3_000;

/// What is wrong with one direction of a link.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LinkFault {
    /// The percentage of messages that are lost.
    pub(crate) lost_percent: u64,
    /// The longest additional delay of a message, in milliseconds.
    pub(crate) slow_ms: u64,
    /// The time until which messages are held back, in milliseconds since the start of the run.
    pub(crate) held_until_ms: u64,
}

type Direction = (NodeName, NodeName);

/// All links of a run.
pub(crate) struct Net {
    endpoints: Mutex<BTreeMap<NodeName, Arc<Endpoint>>>,
    fault: Mutex<BTreeMap<Direction, Vec<(u64, LinkFault)>>>,
    without_promises: Mutex<BTreeSet<NodeName>>,
    rng: Arc<SeededRng>,
    began: Instant,
}

impl Net {
    pub(crate) fn new(rng: Arc<SeededRng>) -> Arc<Self> {
        Arc::new(Self {
            endpoints: Mutex::default(),
            fault: Mutex::default(),
            without_promises: Mutex::default(),
            rng,
            began: Instant::now(),
        })
    }

    /// Connects a node.
    pub(crate) fn endpoint(
        self: &Arc<Self>,
        peer: Peer,
        address: String,
        side: Arc<dyn PeerHandler>,
    ) -> Arc<dyn PeerLink> {
        let endpoint = Endpoint::new(peer, address, &[], side);
        lock(&self.endpoints).insert(endpoint.peer.name.clone(), Arc::clone(&endpoint));
        Arc::new(Link { net: Arc::clone(self), endpoint })
    }

    /// Disconnects a node. Messages on their way to it or from it are lost.
    pub(crate) fn remove_endpoint(&self, name: &NodeName) {
        lock(&self.endpoints).remove(name);
    }

    /// Removes the promises from the responses of a node, as if it ran protocol version 4.
    pub(crate) fn strip_promises(&self, name: NodeName) {
        lock(&self.without_promises).insert(name);
    }

    /// Applies `fault` to this direction until [`heal`](Self::heal) is called with the same number.
    pub(crate) fn inject(&self, number: u64, way: Direction, fault: LinkFault) {
        lock(&self.fault).entry(way).or_default().push((number, fault));
    }

    /// Ends everything that [`inject`](Self::inject) started under this number.
    pub(crate) fn heal(&self, number: u64) {
        for faults in lock(&self.fault).values_mut() {
            faults.retain(|(of, _)| *of != number);
        }
    }

    fn faults(&self, from: &NodeName, to: &NodeName) -> Vec<LinkFault> {
        let all = lock(&self.fault);
        all.get(&(from.clone(), to.clone()))
            .map(|faults| faults.iter().map(|(_, fault)| *fault).collect())
            .unwrap_or_default()
    }

    /// Delivers a message after its delay. Returns `false` if it is lost.
    async fn deliver(&self, from: &NodeName, to: &NodeName) -> bool {
        let faults = self.faults(from, to);
        let mut delay = Duration::from_micros(self.rng.within(DELAY_US));
        for fault in &faults {
            if fault.lost_percent > 0 && self.rng.percent(fault.lost_percent) {
                return false;
            }
            delay += Duration::from_millis(self.rng.within(0..fault.slow_ms + 1));
            let held = Duration::from_millis(fault.held_until_ms);
            delay = delay.max(held.saturating_sub(self.began.elapsed()));
        }
        sleep(delay).await;
        // A cut that started meanwhile also stops this message.
        !self.faults(from, to).iter().any(|fault| fault.lost_percent >= 100)
    }

    /// Whether at least one direction between the two nodes is cut. No link survives that.
    fn is_cut(&self, one: &NodeName, other: &NodeName) -> bool {
        [(one, other), (other, one)]
            .iter()
            .any(|(from, to)| self.faults(from, to).iter().any(|fault| fault.lost_percent >= 100))
    }

    fn is_attached(&self, endpoint: &Arc<Endpoint>) -> bool {
        lock(&self.endpoints).get(&endpoint.peer.name).is_some_and(|now| Arc::ptr_eq(now, endpoint))
    }

    fn endpoint_of(&self, name: &NodeName) -> Option<Arc<Endpoint>> {
        lock(&self.endpoints).get(name).cloned()
    }
}

/// One node's end of all its links.
struct Link {
    net: Arc<Net>,
    endpoint: Arc<Endpoint>,
}

impl Link {
    fn other_end(&self, to: &NodeName) -> Option<Arc<Endpoint>> {
        let other = self.net.endpoint_of(to)?;
        (self.net.is_attached(&self.endpoint) && self.endpoint.reaches(&other)).then_some(other)
    }

    /// Sends a request to `to`. The receiver completes the request even if the response is lost.
    async fn send_request<T, F>(
        &self,
        to: &NodeName,
        deadline: Duration,
        request: impl FnOnce(Arc<Endpoint>, Peer) -> F,
    ) -> Result<T, LinkError>
    where
        T: Send + 'static,
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let other = self.other_end(to).ok_or_else(|| LinkError::Unreachable(to.clone()))?;
        let here = &self.endpoint.peer.name;
        let asked = async {
            if !self.net.deliver(here, to).await || !self.net.is_attached(&other) {
                return std::future::pending().await;
            }
            let response = tokio::spawn(request(Arc::clone(&other), self.endpoint.peer.clone())).await.ok().flatten();
            if !self.net.deliver(to, here).await
                || !self.net.is_attached(&other)
                || !self.net.is_attached(&self.endpoint)
            {
                return std::future::pending().await;
            }
            response
        };
        timeout(deadline, asked).await.ok().flatten().ok_or_else(|| LinkError::NoResponse(to.clone()))
    }
}

impl PeerLink for Link {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        let is_cut = self.net.is_cut(&self.endpoint.peer.name, peer);
        !is_cut && self.other_end(peer).is_some_and(|other| other.peer.raft_id == raft_id)
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        let strips = lock(&self.net.without_promises).contains(peer);
        Box::pin(self.send_request(peer, RESPONSE_TIMEOUT, move |other, from| async move {
            match other.handler.raft(&from, id, request).await? {
                RaftResponse::Promised { .. } if strips => Some(RaftResponse::Append(AppendEntriesResponse::Success)),
                response => Some(response),
            }
        }))
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        Box::pin(async move {
            let unanswered = || LinkError::NoResponse(peer.clone());
            let other = self.other_end(peer).ok_or_else(|| LinkError::Unreachable(peer.clone()))?;
            let here = &self.endpoint.peer;
            // This is not a separate task, so it is dropped when the sender gives up. Between real processes the receiver stops in that
            // case, too.
            let sent = async {
                if !self.net.deliver(&here.name, peer).await || !self.net.is_attached(&other) {
                    return std::future::pending().await;
                }
                let response = other.handler.snapshot(here, id, vote, snapshot).await;
                if self.net.deliver(peer, &here.name).await { response } else { std::future::pending().await }
            };
            let breaks_off = self.net.rng.percent(SNAPSHOTS_BROKEN_PERCENT);
            let max_wait =
                if breaks_off { Duration::from_micros(self.net.rng.within(BREAK_US)) } else { RESPONSE_TIMEOUT };
            timeout(max_wait, sent).await.ok().flatten().ok_or_else(unanswered)
        })
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(self.send_request(peer, deadline, move |other, from| async move {
            other.handler.control(&from, request).await
        }))
    }

    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        Box::pin(async move {
            let unreachable = || JoinFailure::Unreachable { address: address.to_owned(), reason: "no answer".into() };
            let found = lock(&self.net.endpoints).values().find(|endpoint| endpoint.address == address).cloned();
            let other = found.ok_or_else(unreachable)?;
            let (here, there) = (&self.endpoint.peer.name, other.peer.name.clone());
            let asked = async {
                if !self.net.deliver(here, &there).await || !self.net.is_attached(&other) {
                    return std::future::pending().await;
                }
                let side = Arc::clone(&other.handler);
                let response = tokio::spawn(async move { side.join(request).await }).await.ok().flatten();
                if self.net.deliver(&there, here).await { response } else { std::future::pending().await }
            };
            timeout(RESPONSE_TIMEOUT, asked).await.ok().flatten().ok_or_else(unreachable)
        })
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(self.send_request(peer, deadline, move |other, from| async move {
            other.handler.presence().on_request(&from, request).await
        }))
    }

    /// The presence lane belongs to the node crate and is not used here.
    fn notify_presence(&self, _: &NodeName, _: Vec<u8>) -> bool {
        false
    }

    fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        self.endpoint.set_members(cluster_id, members);
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        if self.net.is_attached(&self.endpoint) {
            self.net.remove_endpoint(&self.endpoint.peer.name);
        }
        Box::pin(std::future::ready(()))
    }
}
