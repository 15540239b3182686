//! Links the groups of test nodes over the in-memory network.
//!
//! The network's own [`PeerLink`] belongs to another compilation of this crate, so its messages have other types than those here.

use crate::{
    GroupSnapshot, GroupSnapshotResponse, JoinFailure, LeaderVote, LinkError, NoPeers, Peer, PeerAddress, PeerLink,
    RaftRequest, RaftResponse, replicas::replica_set::ReplicaSet,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId};
use rollcall_testkit::network::{self, Link, Network};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The groups of each running node.
pub(super) type Hosts = Arc<Mutex<BTreeMap<NodeName, Arc<ReplicaSet>>>>;

/// The links of a node that has only groups.
pub(super) struct GroupLink {
    this: Peer,
    link: Arc<Link>,
    hosts: Hosts,
}

impl GroupLink {
    pub(super) fn attach(network: &Arc<Network>, hosts: &Hosts, this: Peer) -> Arc<dyn PeerLink> {
        let link = network.attach_bare(this.name.clone(), this.raft_id);
        Arc::new(Self { this, link, hosts: Arc::clone(hosts) })
    }

    async fn exchange<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        peer: &NodeName,
        handle: impl FnOnce(Arc<ReplicaSet>, Peer) -> F,
    ) -> Result<T, LinkError> {
        let host = self.hosts.lock().get(peer).cloned().ok_or_else(|| LinkError::Unreachable(peer.clone()))?;
        self.link.exchange(peer, handle(host, self.this.clone())).await.map_err(|error| match error {
            network::LinkError::Unreachable(peer) => LinkError::Unreachable(peer),
            network::LinkError::NoResponse(peer) => LinkError::NoResponse(peer),
        })
    }
}

impl PeerLink for GroupLink {
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool {
        self.link.reaches(peer, raft_id) && self.hosts.lock().contains_key(peer)
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        Box::pin(self.exchange(peer, move |host, from| async move { host.raft(&from, id, request).await }))
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        id: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        Box::pin(self.exchange(peer, move |host, from| async move { host.snapshot(&from, id, vote, snapshot).await }))
    }

    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        NoPeers.control(peer, request, deadline)
    }

    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        NoPeers.join(address, request)
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        NoPeers.request_presence(peer, request, deadline)
    }

    fn notify_presence(&self, _: &NodeName, _: Vec<u8>) -> bool {
        false
    }

    fn set_members(&self, _: &str, _: Vec<PeerAddress>) {}

    fn stop(&self) -> BoxFuture<'_, ()> {
        self.link.detach();
        self.hosts.lock().remove(&self.this.name);
        Box::pin(std::future::ready(()))
    }
}
