//! The interfaces of the links between nodes: what groups and the layer above use, and how a node handles requests from its peers.

use super::options::{PeersError, TlsPem};
use crate::{
    protocol::{
        messages::{RaftRequest, RaftResponse},
        types::{TypeConfig, Vote},
    },
    state::stream::SnapshotStream,
};
use futures::future::BoxFuture;
use openraft::{raft::SnapshotResponse, type_config::alias::SnapshotOf};
use rollcall_presence::{NodeName, PartitionId};
use std::{sync::Arc, time::Duration};
use thiserror::Error;

/// A snapshot that is sent to a replica.
pub type GroupSnapshot = SnapshotOf<TypeConfig, SnapshotStream>;
/// The response of a replica to a snapshot.
pub type GroupSnapshotResponse = SnapshotResponse<TypeConfig>;
/// The vote of the leader that sends a snapshot.
pub type LeaderVote = Vote;

/// A node instance as its peers know it. The link's handshake has authenticated it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Peer {
    pub name: NodeName,
    pub raft_id: u64,
    /// Counts its starts.
    pub generation: u64,
}

/// The name and the address of a member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    pub name: NodeName,
    /// `host:port`.
    pub address: String,
}

/// Why a peer gave no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LinkError {
    /// There is no link to it, or no room in the queue: the request was never sent.
    #[error("{0} is unreachable")]
    Unreachable(NodeName),
    /// The request was sent, but no response came. It may have been executed.
    #[error("{0} did not respond")]
    NoResponse(NodeName),
}

/// Why a join request got no response. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum JoinFailure {
    /// No node is there, or it does not respond.
    #[error("{address} is unreachable: {reason}")]
    Unreachable {
        /// The address that was contacted.
        address: String,
        reason: String,
    },
    /// The node there has a different cluster key.
    #[error("the node at {address} uses a different cluster key")]
    WrongKey {
        /// The address that was contacted.
        address: String,
    },
    /// The node there runs a release with another link protocol.
    #[error("the node at {address} runs Rollcall 0.6.0 or older: {UPGRADE_ADVICE}")]
    EarlierRelease {
        /// The address that was contacted.
        address: String,
    },
}

/// What an operator must do about a node of an earlier release.
pub const UPGRADE_ADVICE: &str = "this release cannot run together with it. Stop all nodes that still run it, upgrade them and start \
    them again, and never run `rollcall repair` on them. Take a backup first: once a quorum is upgraded, you cannot go back, whatever \
    cluster.auto_finalize says; see docs/operations/upgrade.md";

/// The links to other nodes, as this node uses them.
pub trait PeerLink: Send + Sync + 'static {
    /// Whether the link to `peer` leads to the node with this Raft id, as its handshake proved; `false` without a link. A node that was
    /// wiped and came back under its name is another node. It must not receive what was meant for its predecessor, so what was queued
    /// for one link is never sent over a later one.
    fn reaches(&self, peer: &NodeName, raft_id: u64) -> bool;

    /// Sends a request to the group of `partition` on `peer`.
    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>>;

    /// Sends a snapshot to the group of `partition` on `peer`.
    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>>;

    /// Sends a control request to a member, on the Raft lane. Waits for the response for at most `deadline`.
    fn control<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>>;

    /// Sends a join request to the node at `address`. The two know nothing of each other but the cluster key.
    fn join<'a>(&'a self, address: &'a str, request: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>>;

    /// Sends a request on the presence lane.
    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>>;

    /// Sends a message on the presence lane, in order with the requests and messages there. `false` when it could not be sent: then the
    /// link is lost, or never existed.
    fn notify_presence(&self, peer: &NodeName, message: Vec<u8>) -> bool;

    /// Sets the members of `cluster_id`, which may include this node. Links to other nodes end.
    fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>);

    /// The members that ran Rollcall 0.6.0 or older when they were last dialed.
    fn earlier_releases(&self) -> Vec<NodeName> {
        Vec::new()
    }

    /// Replaces the cluster keys. Any of them is accepted. Open links stay open.
    fn replace_keys(&self, _keys: &[Vec<u8>]) {}

    /// Replaces the certificates for new connections in both directions. Open links stay open.
    ///
    /// # Errors
    /// The certificates cannot be used. The old ones stay in use.
    fn replace_certificates(&self, _pem: &TlsPem) -> Result<(), PeersError> {
        Ok(())
    }

    /// Notifies all peers of the shutdown and closes all links.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

/// Handles the requests of a node's peers.
pub trait PeerHandler: Send + Sync + 'static {
    /// Whether a link with this node instance is allowed: it must be a member with this Raft id, of a known or a newer generation.
    fn admits(&self, peer: &Peer) -> bool;

    /// Handles a request to a group; `None` when the group does not run here.
    fn raft<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        request: RaftRequest,
    ) -> BoxFuture<'a, Option<RaftResponse>>;

    /// Receives a snapshot for a group; `None` when the group does not run here, or could not install it.
    fn snapshot<'a>(
        &'a self,
        from: &'a Peer,
        partition: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Option<GroupSnapshotResponse>>;

    /// Handles a member's control request; `None` when the request is malformed.
    fn control<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>>;

    /// Handles a join request from a node that has the cluster key; `None` when the request is malformed.
    fn join(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>>;

    /// Like [`join`](Self::join), for a node on another machine. It can reach the members only by the addresses that the cluster knows.
    fn join_from_remote(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        self.join(request)
    }

    /// The presence lane of the layer above.
    fn presence(&self) -> &Arc<dyn PresenceLane>;
}

/// The presence lane, as the layer above receives it. No method may block.
pub trait PresenceLane: Send + Sync + 'static {
    /// Handles a request; `None` when it is malformed.
    fn on_request<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>>;

    /// Handles a message that needs no response. Messages come in the order in which they were sent, and before requests that were sent
    /// later.
    fn on_notification(&self, from: &Peer, message: Vec<u8>);

    /// The link to `peer` exists, possibly again. Earlier messages of both sides may be lost.
    fn on_linked(&self, peer: &Peer);

    /// The link to `peer` is lost. The peer may still be alive.
    fn on_unlinked(&self, peer: &Peer);
}

/// Ignores everything, for a node without a layer above.
#[derive(Debug)]
pub struct NoPresence;

impl PresenceLane for NoPresence {
    fn on_request<'a>(&'a self, _: &'a Peer, _: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    fn on_notification(&self, _: &Peer, _: Vec<u8>) {}

    fn on_linked(&self, _: &Peer) {}

    fn on_unlinked(&self, _: &Peer) {}
}

/// No links, for a node that runs alone.
#[derive(Debug)]
pub struct NoPeers;

fn unreachable<T: Send + 'static>(peer: &NodeName) -> BoxFuture<'static, Result<T, LinkError>> {
    Box::pin(std::future::ready(Err(LinkError::Unreachable(peer.clone()))))
}

impl PeerLink for NoPeers {
    fn reaches(&self, _: &NodeName, _: u64) -> bool {
        false
    }

    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        _: PartitionId,
        _: RaftRequest,
    ) -> BoxFuture<'a, Result<RaftResponse, LinkError>> {
        unreachable(peer)
    }

    fn send_snapshot<'a>(
        &'a self,
        peer: &'a NodeName,
        _: PartitionId,
        _: LeaderVote,
        _: GroupSnapshot,
    ) -> BoxFuture<'a, Result<GroupSnapshotResponse, LinkError>> {
        unreachable(peer)
    }

    fn control<'a>(&'a self, peer: &'a NodeName, _: Vec<u8>, _: Duration) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        unreachable(peer)
    }

    fn join<'a>(&'a self, address: &'a str, _: Vec<u8>) -> BoxFuture<'a, Result<Vec<u8>, JoinFailure>> {
        let reason = "peer networking is disabled on this node".to_owned();
        Box::pin(std::future::ready(Err(JoinFailure::Unreachable { address: address.to_owned(), reason })))
    }

    fn request_presence<'a>(
        &'a self,
        peer: &'a NodeName,
        _: Vec<u8>,
        _: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        unreachable(peer)
    }

    fn notify_presence(&self, _: &NodeName, _: Vec<u8>) -> bool {
        false
    }

    fn set_members(&self, _: &str, _: Vec<PeerAddress>) {}

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}
