//! A node that is attached to the network, and the rule by which two nodes admit each other.

use parking_lot::Mutex;
use rollcall_cluster::{Peer, PeerAddress, PeerHandler, PresenceLane};
use rollcall_presence::NodeName;
use std::{collections::BTreeSet, sync::Arc};

/// One incarnation of a node.
pub(super) struct Endpoint {
    pub(super) peer: Peer,
    pub(super) address: String,
    pub(super) key: Vec<u8>,
    pub(super) presence: Arc<dyn PresenceLane>,
    /// `None` for a node without a cluster layer, which admits every peer.
    pub(super) handler: Option<Arc<dyn PeerHandler>>,
    /// The cluster that it belongs to, and the members that it knows.
    pub(super) known: Mutex<Option<(String, BTreeSet<NodeName>)>>,
}

impl Endpoint {
    pub(super) fn name(&self) -> &NodeName {
        &self.peer.name
    }

    pub(super) fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        let members = members.into_iter().map(|member| member.name).collect();
        *self.known.lock() = Some((cluster_id.to_owned(), members));
    }

    /// Whether both nodes are members that know and admit each other.
    pub(super) fn is_peer_of(&self, other: &Self) -> bool {
        self.admits(other) && other.admits(self)
    }

    fn admits(&self, other: &Self) -> bool {
        let Some(handler) = &self.handler else { return true };
        let theirs = other.known.lock().as_ref().map(|(cluster, _)| cluster.clone());
        let is_member = self
            .known
            .lock()
            .as_ref()
            .is_some_and(|(cluster, members)| Some(cluster) == theirs.as_ref() && members.contains(other.name()));
        is_member && self.key == other.key && handler.admits(&other.peer)
    }
}
