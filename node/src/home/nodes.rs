//! What a home is given by its node: the operator's settings, and the other nodes of the cluster.

use crate::{
    time::grace_clock::Holder,
    wire::{leader_term::LeaderTerm, message::SessionSeen, update::UpdateBatch},
};
use rollcall_presence::{NodeInstance, PartitionId, Visibility};

/// The operator's settings for a home.
#[derive(Debug, Clone, Copy)]
pub struct HomeConfig {
    /// The initial effective visibility.
    pub visibility: Option<Visibility>,
    /// How long an HTTP session lasts without a heartbeat, ms.
    pub session_ttl_ms: u64,
    /// How long a WebSocket session lasts after its connection is lost, ms.
    pub grace_ms: u64,
    /// The initial effective age limit of history, ms.
    pub history_age_ms: u64,
    /// The most listed members of a room.
    pub room_members: u32,
}

/// The nodes of the cluster, as a home sees them.
pub trait Nodes: Send + Sync + 'static {
    fn this(&self) -> &NodeInstance;
    /// Sends `instance` a batch. Batches arrive in order, but are lost while the node cannot be reached.
    fn send(&self, instance: &NodeInstance, batch: UpdateBatch);
    /// Sends last-seen times to the other replicas of `partition`. A replica that cannot be reached misses them.
    fn replicate(&self, partition: PartitionId, last_seen: Vec<SessionSeen>);
    /// The live nodes of the cluster that this node has had contact with recently. A node that has just died is not among them, although it
    /// is not declared dead yet.
    fn reachable(&self) -> Vec<NodeInstance>;
    /// The nodes that have not been declared dead, including this one.
    fn live(&self) -> Vec<NodeInstance>;
    /// Whether `instance` is a live node of the cluster.
    fn is_live(&self, instance: &NodeInstance) -> bool;
    /// Whether `instance` is a member of the cluster, even if it is down. An earlier incarnation of a member's node does not count.
    fn is_member(&self, instance: &NodeInstance) -> bool;
    /// Whether no later incarnation of the same node is known.
    fn is_current_incarnation(&self, instance: &NodeInstance) -> bool;

    /// How much has passed of a grace period that began at `since`, by the monotonic clock.
    /// The limit on pauses counts the last `silent_ms`, which may go back before the start of this node.
    fn grace_elapsed(&self, _silent_ms: u64, since: u64, _holder: Holder<'_>, now: u64) -> u64 {
        now.saturating_sub(since)
    }

    /// Notifies all live nodes that this node is now the home of `partition`.
    fn term_started(&self, partition: PartitionId, leader_term: &LeaderTerm);

    /// Notifies all live nodes that this node leads `partition` without a read lease.
    fn lease_lapsed(&self, _partition: PartitionId) {}
}
