//! Administrative operations on the cluster, as a trait. In a cluster the placement group executes them.

use futures::future::BoxFuture;
use rollcall_api::{repair::RepairStatus, service::ServiceError};
use rollcall_presence::{ClusterEvent, NodeName};

/// Why the cluster rejects an operator's request. Nothing has changed, except possibly after `OutcomeUnknown`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminRejection {
    /// No member has this name.
    #[error("no such node; `rollcall status` lists the members")]
    UnknownNode,
    /// The node has the last replica of a partition.
    #[error("the node holds the last replica of a partition")]
    LastReplica,
    /// The state of the cluster does not allow it.
    #[error("{0}")]
    Rejected(String),
    /// No majority can be reached to decide.
    #[error("a majority of the cluster is unreachable")]
    NoLeader,
    /// The request was sent, but no response came.
    #[error("the outcome is unknown: the request may still take effect")]
    OutcomeUnknown,
}

impl From<AdminRejection> for ServiceError {
    fn from(rejection: AdminRejection) -> Self {
        let after_ms = crate::base::limits::RETRY_AFTER_MS;
        match rejection {
            AdminRejection::UnknownNode => Self::UnknownNode,
            AdminRejection::LastReplica => Self::Conflict(AdminRejection::LastReplica.to_string()),
            AdminRejection::Rejected(reason) => Self::Conflict(reason),
            AdminRejection::NoLeader => Self::Unavailable { why: "a majority of the cluster is unreachable", after_ms },
            AdminRejection::OutcomeUnknown => {
                Self::Unavailable { why: "the outcome is unknown: the request may still take effect", after_ms }
            }
        }
    }
}

/// Executes an operator's requests.
pub trait Admin: Send + Sync + 'static {
    /// Begins to move all partitions away from a node.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn drain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>>;

    /// Cancels the drain of a node.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn undrain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>>;

    /// Changes the replication factor. The replicas move afterward.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn set_replication(&self, replication: u8) -> BoxFuture<'_, Result<(), AdminRejection>>;

    /// Ends the cluster's wait for a restore, if it awaits one.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn complete_restore(&self) -> BoxFuture<'_, Result<(), AdminRejection>>;

    /// Raises the cluster to this binary's protocol version, and returns it.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn finalize(&self) -> BoxFuture<'_, Result<u16, AdminRejection>>;

    /// Up to `limit` cluster events from this node's replica, newest first; `None` if it has no readable replica.
    fn events(&self, limit: usize) -> Option<Vec<ClusterEvent>>;

    /// Begins to rebuild a node's replicas on other nodes. The node is forgotten afterwards.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn remove<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>>;

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    ///
    /// # Errors
    /// [`AdminRejection`].
    fn repair<'a>(&'a self, lost: &'a [NodeName], dry_run: bool)
    -> BoxFuture<'a, Result<RepairStatus, AdminRejection>>;
}
