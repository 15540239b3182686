//! A node that is connected to others without sockets, and the rule by which two of them reach each other. What happens to a message on its way
//! is up to the links: those of the [switchboard](super::in_memory_network) deliver at once, those of the simulation draw delays and losses from a seed.

use parking_lot::Mutex;
use rollcall_cluster::{Peer, PeerAddress, PeerHandler};
use rollcall_presence::NodeName;
use std::{collections::BTreeSet, sync::Arc};

/// One node.
pub struct Endpoint {
    pub peer: Peer,
    pub address: String,
    pub key: Vec<u8>,
    pub handler: Arc<dyn PeerHandler>,
    /// The cluster that it belongs to, and the members that it knows.
    known: Mutex<Option<(String, BTreeSet<NodeName>)>>,
}

impl Endpoint {
    pub fn new(peer: Peer, address: String, key: &[u8], handler: Arc<dyn PeerHandler>) -> Arc<Self> {
        Arc::new(Self { peer, address, key: key.to_vec(), handler, known: Mutex::default() })
    }

    /// The node learns who the members of its cluster are.
    pub fn set_members(&self, cluster_id: &str, members: Vec<PeerAddress>) {
        let members = members.into_iter().map(|member| member.name).collect();
        *self.known.lock() = Some((cluster_id.to_owned(), members));
    }

    /// Whether both nodes are members that know and admit each other.
    pub fn reaches(&self, other: &Self) -> bool {
        self.accepts(other) && other.accepts(self)
    }

    /// Whether this node accepts a link with `other`, as far as it can decide alone.
    fn accepts(&self, other: &Self) -> bool {
        let known = self.known.lock().clone();
        let theirs = other.known.lock().as_ref().map(|(cluster, _)| cluster.clone());
        known.is_some_and(|(cluster, members)| Some(cluster) == theirs && members.contains(&other.peer.name))
            && self.key == other.key
            && self.handler.admits(&other.peer)
    }
}
