//! Administrative operations on the cluster, as a trait. In a cluster the placement group executes them.

use async_trait::async_trait;
use rollcall_api::{repair::RepairStatus, service::ServiceError};
use rollcall_presence::NodeName;

/// Why the cluster rejects an operator's request. Nothing has changed, except possibly after `Unsure`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminRefusal {
    /// No member has this name.
    #[error("no such node")]
    Unknown,
    /// The node has the last replica of a partition.
    #[error("the node holds the last replica of a partition")]
    LastReplica,
    /// The state of the cluster does not allow it.
    #[error("{0}")]
    Refused(String),
    /// No majority can be reached to decide.
    #[error("a majority of the cluster is unreachable")]
    NoLeader,
    /// The request was sent, but no response came.
    #[error("the outcome is unknown: the request may still take effect")]
    Unsure,
}

impl From<AdminRefusal> for ServiceError {
    fn from(refusal: AdminRefusal) -> Self {
        let after_ms = crate::bounds::RETRY_AFTER_MS;
        match refusal {
            AdminRefusal::Unknown => Self::UnknownNode,
            AdminRefusal::LastReplica => Self::Conflict(AdminRefusal::LastReplica.to_string()),
            AdminRefusal::Refused(why) => Self::Conflict(why),
            AdminRefusal::NoLeader => Self::Unavailable { why: "a majority of the cluster is unreachable", after_ms },
            AdminRefusal::Unsure => {
                Self::Unavailable { why: "the outcome is unknown: the request may still take effect", after_ms }
            }
        }
    }
}

/// Executes an operator's requests.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    /// Begins to move all partitions away from a node.
    ///
    /// # Errors
    /// [`AdminRefusal`].
    async fn drain(&self, node: &NodeName) -> Result<(), AdminRefusal>;

    /// Begins to rebuild a node's replicas on other nodes. The node is forgotten afterwards.
    ///
    /// # Errors
    /// [`AdminRefusal`].
    async fn remove(&self, node: &NodeName) -> Result<(), AdminRefusal>;

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    ///
    /// # Errors
    /// [`AdminRefusal`].
    async fn repair(&self, lost: &[NodeName], dry_run: bool) -> Result<RepairStatus, AdminRefusal>;
}
