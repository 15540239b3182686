//! The handler for requests from peers: it passes their requests to the groups and to the control plane, and decides which peers may link.
//!
//! It is created before the links, which need it, and before the groups, which need the links. Until the groups are set it responds to no
//! peer.

use crate::{
    membership::{
        WaitingNode,
        call::{Call, Caller},
        extra_peers::ExtraPeers,
        identify::{Identify, Identity},
        server::ControlServer,
        verification::{Inquiry, LocalCopy},
    },
    protocol::messages::{RaftRequest, RaftResponse},
    replicas::replica_set::ReplicaSet,
    transport::interface::{GroupSnapshot, GroupSnapshotResponse, LeaderVote, Peer, PeerHandler, PresenceLane},
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::{PartitionId, codec};
use std::sync::{Arc, OnceLock, Weak};

pub(crate) struct NodeHandler {
    replica_set: OnceLock<Weak<ReplicaSet>>,
    control: OnceLock<Weak<ControlServer>>,
    /// Shared with the control plane.
    pub(crate) extra_peers: Arc<ExtraPeers>,
    /// This node, while it waits to be admitted to a cluster.
    waiting: Mutex<Option<WaitingNode>>,
    /// Responds to verifications until the control plane does.
    copy: OnceLock<Weak<LocalCopy>>,
    lane: Arc<dyn PresenceLane>,
}

impl NodeHandler {
    /// Creates a handler without groups, which responds to no peer yet.
    #[must_use]
    pub(crate) fn new(lane: Arc<dyn PresenceLane>) -> Arc<Self> {
        let (replica_set, control, copy) = Default::default();
        Arc::new(Self { replica_set, control, copy, extra_peers: Arc::default(), waiting: Mutex::default(), lane })
    }

    /// Sets what this node reports while it waits to join a cluster: `waiting`, or `None` once it has one.
    pub(crate) fn set_waiting(&self, waiting: Option<WaitingNode>) {
        *self.waiting.lock() = waiting;
    }

    /// Peers that start at the same time can learn from `copy` how far this node has seen them.
    pub(crate) fn set_copy(&self, copy: &Arc<LocalCopy>) {
        // A node has one data directory, so there is no second call.
        let _ = self.copy.set(Arc::downgrade(copy));
    }

    /// Peers' requests to groups go to `replica_set` from now on.
    pub(crate) fn set_replicas(&self, replica_set: &Arc<ReplicaSet>) {
        // A node has one set of groups, so there is no second call.
        let _ = self.replica_set.set(Arc::downgrade(replica_set));
    }

    /// Peers' control requests go to `control` from now on.
    pub(crate) fn set_control_server(&self, control: &Arc<ControlServer>) {
        // A node has one control plane, so there is no second call.
        let _ = self.control.set(Arc::downgrade(control));
    }

    fn replica_set(&self) -> Option<Arc<ReplicaSet>> {
        self.replica_set.get()?.upgrade()
    }

    fn control(&self) -> Option<Arc<ControlServer>> {
        self.control.get()?.upgrade()
    }

    async fn handle_join_request(&self, request: Vec<u8>, is_remote: bool) -> Option<Vec<u8>> {
        if let Some(control) = self.control() {
            return control.handle(Caller::Dialer { is_remote }, &request).await;
        }
        if let Some(inquiry) = Inquiry::decoded(&request) {
            return Some(codec::encode(&self.copy.get()?.upgrade()?.respond(inquiry, None, || false)?));
        }
        Identify::decoded(&request)?;
        Some(codec::encode(&Identity::Waiting(self.waiting.lock().clone()?)))
    }
}

impl PeerHandler for NodeHandler {
    fn admits(&self, peer: &Peer) -> bool {
        let Some(replica_set) = self.replica_set() else { return false };
        let is_member = {
            let placement = replica_set.placement();
            let placement = placement.borrow();
            if placement.is_fenced(peer.raft_id) {
                return false;
            }
            let known = placement.members.get(&peer.name);
            known.is_some_and(|member| member.raft_id == peer.raft_id && member.generation <= peer.generation)
        };
        is_member || self.extra_peers.contains(peer)
    }

    fn raft<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Option<RaftResponse>> {
        Box::pin(async move { self.replica_set()?.raft(from, partition, request).await })
    }

    fn snapshot<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Option<GroupSnapshotResponse>> {
        Box::pin(async move { self.replica_set()?.snapshot(from, partition, vote, snapshot).await })
    }

    fn control<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move { self.control()?.handle(Caller::Member(from), &request).await })
    }

    fn join(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(self.handle_join_request(request, false))
    }

    fn join_from_remote(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        Box::pin(self.handle_join_request(request, true))
    }

    fn presence(&self) -> &Arc<dyn PresenceLane> {
        &self.lane
    }
}
