//! Test helper: links several nodes in one process without sockets. Each node is plugged into the switchboard.
//!
//! Links are as strict as real ones: only members that know and admit each other can reach each other, each under its own identity. Each
//! direction can be cut: then a request does not arrive, or it is executed and its response is lost. The presence lane needs both
//! directions.
#![allow(dead_code, reason = "each test uses a part of it")]

use super::endpoint::Endpoint;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_cluster::{
    GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, LinkFactory, Peer, PeerAddress,
    PeerHandler, PeerLink, RaftRequest, RaftResponse,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::Arc,
    time::Duration,
};

/// Longer than any response takes, unless it is cut off.
const RESPONSE_DEADLINE: Duration = Duration::from_secs(20);

/// Connects the nodes that are plugged in.
#[derive(Default)]
pub struct InMemoryNetwork(Mutex<NetworkState>);

#[derive(Default)]
struct NetworkState {
    endpoints: BTreeMap<NodeName, Arc<Endpoint>>,
    /// Directions in which no message passes.
    cut: BTreeSet<(NodeName, NodeName)>,
    /// Pairs of linked nodes, the lesser name first.
    linked: BTreeSet<(NodeName, NodeName)>,
    /// How long a request to a Raft group takes to arrive.
    delay: Duration,
    /// Locked while snapshots do not arrive.
    snapshots: Arc<tokio::sync::Mutex<()>>,
}

fn pair(a: &NodeName, b: &NodeName) -> (NodeName, NodeName) {
    if a < b { (a.clone(), b.clone()) } else { (b.clone(), a.clone()) }
}

impl InMemoryNetwork {
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Returns a function that plugs in a node with this address and cluster key.
    pub fn make_link(self: &Arc<Self>, address: &str, key: &[u8]) -> LinkFactory {
        let (network, address, key) = (Arc::clone(self), address.to_owned(), key.to_vec());
        Box::new(move |peer, side| network.endpoint(peer, &address, &key, side))
    }

    /// Plugs a node in. It replaces a node of the same name.
    pub fn endpoint(
        self: &Arc<Self>,
        peer: Peer,
        address: &str,
        key: &[u8],
        side: Arc<dyn PeerHandler>,
    ) -> Arc<dyn PeerLink> {
        self.remove_endpoint(&peer.name);
        let name = peer.name.clone();
        let endpoint = Endpoint::new(peer, address.to_owned(), key, side);
        self.0.lock().endpoints.insert(name, Arc::clone(&endpoint));
        Arc::new(Link { network: Arc::clone(self), endpoint })
    }

    /// Unplugs a node, as if it had been killed.
    pub fn remove_endpoint(&self, name: &NodeName) {
        let gone = {
            let mut state = self.0.lock();
            let Some(gone) = state.endpoints.remove(name) else { return };
            let (ended, kept) =
                std::mem::take(&mut state.linked).into_iter().partition(|(a, b)| a == name || b == name);
            state.linked = kept;
            let ended: BTreeSet<(NodeName, NodeName)> = ended;
            let others = ended.into_iter().map(|(a, b)| if a == *name { b } else { a });
            let others: Vec<Arc<Endpoint>> = others.filter_map(|other| state.endpoints.get(&other).cloned()).collect();
            (gone, others)
        };
        for other in gone.1 {
            other.handler.presence().on_unlinked(&gone.0.peer);
            gone.0.handler.presence().on_unlinked(&other.peer);
        }
    }

    /// Drops all messages from `from` to `to` from now on.
    pub fn cut(&self, from: &NodeName, to: &NodeName) {
        self.0.lock().cut.insert((from.clone(), to.clone()));
        self.refresh();
    }

    /// Drops all messages between `name` and the other nodes from now on, in both directions.
    pub fn isolate(&self, name: &NodeName) {
        {
            let mut state = self.0.lock();
            let others: Vec<NodeName> = state.endpoints.keys().filter(|other| *other != name).cloned().collect();
            for other in others {
                state.cut.insert((name.clone(), other.clone()));
                state.cut.insert((other, name.clone()));
            }
        }
        self.refresh();
    }

    /// Delays every request to a Raft group from now on.
    #[allow(dead_code, reason = "not every test binary slows links")]
    pub fn delay(&self, delay: Duration) {
        self.0.lock().delay = delay;
    }

    /// Holds back every snapshot that is sent until the result is dropped.
    pub async fn hold_snapshots(&self) -> tokio::sync::OwnedMutexGuard<()> {
        let snapshots = Arc::clone(&self.0.lock().snapshots);
        snapshots.lock_owned().await
    }

    /// Lets messages pass from `from` to `to` again.
    pub fn heal(&self, from: &NodeName, to: &NodeName) {
        self.0.lock().cut.remove(&(from.clone(), to.clone()));
        self.refresh();
    }

    /// Lets all messages pass again.
    pub fn heal_all(&self) {
        self.0.lock().cut.clear();
        self.refresh();
    }

    /// Whether the two are linked now.
    pub fn are_linked(&self, a: &NodeName, b: &NodeName) -> bool {
        self.refresh();
        self.0.lock().linked.contains(&pair(a, b))
    }

    /// Links the nodes that should be linked, unlinks the others, and notifies both sides.
    fn refresh(&self) {
        let (endpoints, cut) = {
            let state = self.0.lock();
            (state.endpoints.clone(), state.cut.clone())
        };
        let mut changed = Vec::new();
        for (a, one) in &endpoints {
            for (b, other) in endpoints.range::<NodeName, _>(a..).filter(|(b, _)| *b != a) {
                let passes = !cut.contains(&(a.clone(), b.clone())) && !cut.contains(&(b.clone(), a.clone()));
                let should = passes && one.reaches(other);
                let mut state = self.0.lock();
                let is = state.linked.contains(&(a.clone(), b.clone()));
                let both_there = [one, other].iter().all(|endpoint| {
                    state.endpoints.get(&endpoint.peer.name).is_some_and(|now| Arc::ptr_eq(now, endpoint))
                });
                if should != is && both_there {
                    match should {
                        true => state.linked.insert((a.clone(), b.clone())),
                        false => state.linked.remove(&(a.clone(), b.clone())),
                    };
                    changed.push((Arc::clone(one), Arc::clone(other), should));
                }
            }
        }
        for (one, other, linked) in changed {
            for (here, there) in [(&one, &other), (&other, &one)] {
                match linked {
                    true => here.handler.presence().on_linked(&there.peer),
                    false => here.handler.presence().on_unlinked(&there.peer),
                }
            }
        }
    }

    /// The node that a message from `from` to `to` reaches now.
    fn remote_endpoint(&self, from: &Endpoint, to: &NodeName) -> Option<Arc<Endpoint>> {
        let (mine, other) = {
            let state = self.0.lock();
            let here = &from.peer.name;
            let passes = !state.cut.contains(&(here.clone(), to.clone()));
            (state.endpoints.get(here).cloned()?, state.endpoints.get(to).filter(|_| passes).cloned()?)
        };
        (mine.peer == from.peer && from.reaches(&other)).then_some(other)
    }

    /// The node at the other end of the presence lane, which needs both directions.
    fn linked(&self, from: &Endpoint, to: &NodeName) -> Option<Arc<Endpoint>> {
        let is_linked = || self.0.lock().linked.contains(&pair(&from.peer.name, to));
        if !is_linked() {
            // A real link is retried, so a node that was rejected before may be admitted now.
            self.refresh();
        }
        self.remote_endpoint(from, to).filter(|_| is_linked())
    }

    fn passes(&self, from: &NodeName, to: &NodeName) -> bool {
        !self.0.lock().cut.contains(&(from.clone(), to.clone()))
    }
}

/// One node's end of all its links.
struct Link {
    network: Arc<InMemoryNetwork>,
    endpoint: Arc<Endpoint>,
}

impl Link {
    /// Sends a request to `other`. It is always executed completely, but its response may be lost.
    async fn send_request<T, F>(
        &self,
        to: &NodeName,
        other: Option<Arc<Endpoint>>,
        deadline: Duration,
        request: impl FnOnce(Arc<Endpoint>, Peer) -> F,
    ) -> Result<T, LinkError>
    where
        T: Send + 'static,
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let other = other.ok_or_else(|| LinkError::Unreachable(to.clone()))?;
        let handled = tokio::spawn(request(Arc::clone(&other), self.endpoint.peer.clone()));
        let no_response = || LinkError::NoResponse(to.clone());
        let response = tokio::time::timeout(deadline, handled).await.map_err(|_| no_response())?;
        let response = response.ok().flatten().ok_or_else(no_response)?;
        let back = self.network.remote_endpoint(&other, &self.endpoint.peer.name);
        if back.is_some_and(|now| Arc::ptr_eq(&now, &self.endpoint)) { Ok(response) } else { Err(no_response()) }
    }
}

impl PeerLink for Link {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        self.network.remote_endpoint(&self.endpoint, peer).is_some_and(|other| other.peer.raft_id == raft_id)
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        let other = self.network.remote_endpoint(&self.endpoint, peer);
        let delay = self.network.0.lock().delay;
        Box::pin(self.send_request(peer, other, RESPONSE_DEADLINE, move |other, from| async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            other.handler.raft(&from, partition, request).await
        }))
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        let other = self.network.remote_endpoint(&self.endpoint, peer);
        let held = Arc::clone(&self.network.0.lock().snapshots);
        Box::pin(self.send_request(peer, other, RESPONSE_DEADLINE, move |other, from| async move {
            drop(held.lock().await);
            other.handler.snapshot(&from, partition, vote, snapshot).await
        }))
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        let other = self.network.remote_endpoint(&self.endpoint, peer);
        Box::pin(self.send_request(peer, other, deadline, move |other, from| async move {
            other.handler.control(&from, request).await
        }))
    }

    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        Box::pin(async move {
            let unreachable =
                |reason: &str| JoinFailure::Unreachable { address: address.to_owned(), reason: reason.to_owned() };
            let found = self.network.0.lock().endpoints.values().find(|endpoint| endpoint.address == address).cloned();
            let other = found.ok_or_else(|| unreachable("nobody is plugged in there"))?;
            let (here, there) = (&self.endpoint.peer.name, &other.peer.name);
            if !self.network.passes(here, there) || !self.network.passes(there, here) {
                return Err(unreachable("the link is cut"));
            }
            if other.key != self.endpoint.key {
                return Err(JoinFailure::WrongKey { address: address.to_owned() });
            }
            let asked = tokio::spawn(async move { other.handler.join_from_remote(request).await });
            let response = tokio::time::timeout(RESPONSE_DEADLINE, asked).await.ok().and_then(Result::ok).flatten();
            response.ok_or_else(|| unreachable("no answer"))
        })
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        let other = self.network.linked(&self.endpoint, peer);
        Box::pin(self.send_request(peer, other, deadline, move |other, from| async move {
            other.handler.presence().on_request(&from, request).await
        }))
    }

    fn notify_presence(&self, peer: &NodeName, message: Vec<u8>) -> bool {
        let other = self.network.linked(&self.endpoint, peer);
        other.is_some_and(|other| {
            other.handler.presence().on_notification(&self.endpoint.peer, message);
            true
        })
    }

    fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        self.endpoint.set_members(cluster_id, members);
        self.network.refresh();
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        let current = self.network.0.lock().endpoints.get(&self.endpoint.peer.name).cloned();
        if current.is_some_and(|endpoint| Arc::ptr_eq(&endpoint, &self.endpoint)) {
            self.network.remove_endpoint(&self.endpoint.peer.name);
        }
        Box::pin(std::future::ready(()))
    }
}
