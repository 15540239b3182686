//! A read-only view of this node: its identity, the placement as applied here, and the groups that it leads.

use crate::{
    base::time::cluster_time::ClusterTime,
    replicas::{placement_group::PlacementGroup, replica_set::ReplicaSet, role::Role},
    transport::interface::PeerLink,
};
use rollcall_presence::{JoiningNode, NodeName, PartitionId, Placement, UnixMs};
use std::{ops::RangeInclusive, sync::Arc};
use tokio::sync::watch;

/// This node as a member of its cluster.
pub(crate) struct LocalNode {
    /// This node, as it announces itself.
    pub(super) this_node: JoiningNode,
    pub(super) cluster_id: String,
    pub(super) partitions: u16,
    /// The protocol versions that it can serve with.
    pub(super) protocols: RangeInclusive<u16>,
    pub(super) replica_set: Arc<ReplicaSet>,
}

impl LocalNode {
    pub(crate) fn me(&self) -> &NodeName {
        &self.this_node.name
    }

    pub(crate) fn link(&self) -> &dyn PeerLink {
        self.replica_set.link()
    }

    pub(super) fn cluster_time(&self) -> &ClusterTime {
        &self.replica_set.context().cluster_time
    }

    /// The placement as applied here.
    pub(crate) fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.replica_set.placement()
    }

    pub(crate) fn current_placement(&self) -> Arc<Placement> {
        self.placement().borrow().clone()
    }

    /// The current time, as far as this node knows it.
    pub(crate) fn unix_ms(&self) -> UnixMs {
        self.cluster_time().unix_ms()
    }

    /// The current time, which advances steadily even if this node's clock jumps. A node without peers trusts its own clock.
    pub(crate) fn steady_unix_ms(&self) -> UnixMs {
        let cluster_time = self.cluster_time();
        if self.current_placement().members.len() > 1 { cluster_time.steady_unix_ms() } else { cluster_time.unix_ms() }
    }

    /// Whether the current time is known from the clocks of a majority.
    pub(crate) fn is_time_synced(&self) -> bool {
        self.cluster_time().median().is_some()
    }

    /// The leader of the placement group, as far as this node knows.
    pub(crate) fn placement_leader(&self) -> Option<NodeName> {
        match self.replica_set.placement_role() {
            Role::Leader { .. } => Some(self.me().clone()),
            Role::Follower { leader } => leader,
        }
    }

    pub(crate) fn placement_group(&self) -> Option<PlacementGroup> {
        self.replica_set.placement_group()
    }

    pub(super) fn leads_placement(&self) -> bool {
        matches!(self.replica_set.placement_role(), Role::Leader { .. })
    }

    /// The partitions that this node leads.
    pub(super) fn led_partitions(&self) -> Vec<PartitionId> {
        let partitions = self.replica_set.partitions().iter();
        let led_partitions = partitions.filter(|partition| matches!(partition.current_role(), Role::Leader { .. }));
        led_partitions.map(|partition| partition.id()).collect()
    }

    /// Whether the placement as applied here names this node instance.
    pub(super) fn is_registered(&self, placement: &Placement) -> bool {
        let me = &self.this_node;
        let known = placement.members.get(&me.name);
        known.is_some_and(|member| member.raft_id == me.raft_id && member.generation == me.generation)
    }

    /// The term in which this node leads a group, if it does. With unchecked rows it is not the home, but can hand the group over.
    pub(super) fn leader_term(&self, id: PartitionId) -> Option<u64> {
        self.replica_set.elected_term(id)
    }
}

/// The name of the member with this Raft id.
pub(super) fn name_by_id(placement: &Placement, id: u64) -> Option<NodeName> {
    placement.members.iter().find(|(_, member)| member.raft_id == id).map(|(name, _)| name.clone())
}
