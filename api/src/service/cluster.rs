//! The status and administration of the cluster.

use super::error::{ServiceError, ServiceFuture};
use crate::model::{
    repair::RepairStatus,
    top::ClusterTop,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, Located},
};
use futures::future::BoxFuture;
use rollcall_presence::{NodeName, UserId};

/// The status and administration of the cluster.
pub trait ClusterService: Send + Sync {
    /// The state of the whole cluster, as far as this node can confirm it.
    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus>;

    /// The statistics of each node for the last 15 minutes.
    fn cluster_stats(&self) -> BoxFuture<'_, ClusterFigures>;

    /// The largest sources of load on the reachable nodes.
    fn cluster_top(&self) -> ServiceFuture<'_, ClusterTop>;

    /// Up to `limit` cluster events, newest first. They come from this node's copy, so this needs no quorum.
    fn cluster_events(&self, limit: usize) -> Result<ClusterEvents, ServiceError>;

    /// The protocol version in effect.
    fn protocol_version(&self) -> u16;

    /// The partition of a user, with its leader and replicas.
    fn locate<'a>(&'a self, user: &'a UserId) -> BoxFuture<'a, Located>;

    /// Starts to move all replicas and connections away from a node.
    fn drain<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()>;

    /// Cancels the drain of a node. Does nothing if the node is not draining.
    fn undrain<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()>;

    /// Changes the replication factor. The replicas move afterward.
    fn set_replication(&self, replication: u8) -> ServiceFuture<'_, ()>;

    /// Starts to even out the connections over the nodes. Returns how many are yet to be closed.
    fn rebalance(&self) -> ServiceFuture<'_, u64>;

    /// Raises the cluster to this binary's protocol version, and returns it.
    fn finalize(&self) -> ServiceFuture<'_, u16>;

    /// Starts to rebuild a node's replicas on other nodes, and removes the node from the cluster afterwards.
    fn remove<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()>;

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    fn repair<'a>(&'a self, lost: &'a [NodeName], dry_run: bool) -> ServiceFuture<'a, RepairStatus>;
}
