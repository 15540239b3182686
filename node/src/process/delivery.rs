//! Delivers the updates of this node's homes to the nodes that hold sockets: directly to this node, over links to the others.

use crate::{
    admin::reporter::BatchCounts,
    edge::sync::HomeSync,
    home::partition::Nodes,
    routing::peers::PeerNodes,
    time::grace_clock::{GraceClock, Holder},
    wire::{
        leader_term::LeaderTerm,
        message::{PeerMessage, SessionSeen},
        update::UpdateBatch,
    },
};
use rollcall_presence::{NodeInstance, NodeName, PartitionId};
use std::{collections::BTreeMap, sync::Arc};

/// All nodes that hold sockets.
pub struct AllNodes {
    peers: Arc<PeerNodes>,
    home_sync: Arc<HomeSync>,
    grace: Arc<GraceClock>,
    /// Batches sent to each node.
    sent: BatchCounts,
}

impl AllNodes {
    /// Updates go to other nodes through `peers`, and to this node through `home_sync`.
    #[must_use]
    pub(super) fn new(
        peers: Arc<PeerNodes>,
        home_sync: Arc<HomeSync>,
        grace: Arc<GraceClock>,
        sent: BatchCounts,
    ) -> Arc<Self> {
        Arc::new(Self { peers, home_sync, grace, sent })
    }

    /// How many batches this node's homes have sent to each node.
    pub fn batches_sent(&self) -> BTreeMap<NodeName, u64> {
        self.sent.lock().clone()
    }
}

impl Nodes for AllNodes {
    fn this(&self) -> &NodeInstance {
        self.peers.this()
    }

    fn send(&self, instance: &NodeInstance, batch: UpdateBatch) {
        *self.sent.lock().entry(instance.node.clone()).or_default() += 1;
        if instance == self.peers.this() {
            self.home_sync.receive(batch);
        } else if instance.node != self.peers.this().node {
            // If this fails, the node notices the missing number, or announces again when the link is back.
            self.peers.send(&instance.node, &PeerMessage::UpdateBatch(batch));
        }
    }

    fn replicate(&self, partition: PartitionId, last_seen: Vec<SessionSeen>) {
        let message = PeerMessage::LastSeen { partition, last_seen };
        for node in self.peers.placement().replicas_of(partition).filter(|node| **node != self.peers.this().node) {
            self.peers.send(node, &message);
        }
    }

    fn reachable(&self) -> Vec<NodeInstance> {
        self.peers.reachable()
    }

    fn live(&self) -> Vec<NodeInstance> {
        self.peers.live()
    }

    fn is_live(&self, instance: &NodeInstance) -> bool {
        self.peers.is_live(instance)
    }

    fn is_member(&self, instance: &NodeInstance) -> bool {
        self.peers.is_member(instance)
    }

    fn is_current_incarnation(&self, instance: &NodeInstance) -> bool {
        self.peers.is_current_incarnation(instance)
    }

    fn grace_elapsed(&self, silent_ms: u64, since: u64, holder: Holder<'_>, now: u64) -> u64 {
        self.grace.elapsed_after_silence(silent_ms, since, holder, now)
    }

    fn term_started(&self, partition: PartitionId, leader_term: &LeaderTerm) {
        self.home_sync.term_started(partition, leader_term.clone());
        for node in self.peers.live().into_iter().skip(1) {
            self.peers.send(&node.node, &PeerMessage::TermStarted { partition, leader_term: leader_term.clone() });
        }
    }

    fn lease_lapsed(&self, partition: PartitionId) {
        self.home_sync.lease_lapsed(partition, &self.this().node);

        for node in self.peers.live().into_iter().skip(1) {
            self.peers.send(&node.node, &PeerMessage::LeaseLapsed(partition));
        }
    }
}
