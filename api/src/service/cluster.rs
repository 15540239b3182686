//! The status and administration of the cluster.

use super::error::ServiceError;
use crate::model::{
    repair::RepairStatus,
    top::ClusterTop,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, Located},
};
use async_trait::async_trait;
use rollcall_presence::{NodeName, UserId};

/// The status and administration of the cluster.
#[async_trait]
pub trait ClusterService: Send + Sync {
    /// The state of the whole cluster, as far as this node can confirm it.
    async fn cluster_status(&self) -> ClusterStatus;

    /// The statistics of each node for the last 15 minutes.
    async fn cluster_stats(&self) -> ClusterFigures;

    /// The largest sources of load on the reachable nodes.
    async fn cluster_top(&self) -> Result<ClusterTop, ServiceError>;

    /// Up to `limit` cluster events, newest first. They come from this node's copy, so this needs no quorum.
    fn cluster_events(&self, limit: usize) -> Result<ClusterEvents, ServiceError>;

    /// The cluster's protocol version: the highest that every node supports. The API rejects input that needs a newer one, because some
    /// nodes could not read it.
    fn protocol_version(&self) -> u16;

    /// The partition of a user, with its leader and replicas.
    async fn locate(&self, user: &UserId) -> Located;

    /// Starts to move all replicas and connections away from a node.
    async fn drain(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Cancels the drain of a node. Does nothing if the node is not draining.
    async fn undrain(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Changes the replication factor. The replicas move afterward.
    async fn set_replication(&self, replication: u8) -> Result<(), ServiceError>;

    /// Starts to even out the connections over the nodes. Returns how many are yet to be closed.
    async fn rebalance(&self) -> Result<u64, ServiceError>;

    /// Raises the cluster to this binary's protocol version, and returns it.
    async fn finalize(&self) -> Result<u16, ServiceError>;

    /// Starts to rebuild a node's replicas on other nodes, and removes the node from the cluster afterwards.
    async fn remove(&self, node: &NodeName) -> Result<(), ServiceError>;

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    async fn repair(&self, lost: &[NodeName], dry_run: bool) -> Result<RepairStatus, ServiceError>;
}
