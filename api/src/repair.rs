//! The JSON types of `POST /v1/cluster/repair`.

use rollcall_presence::{NodeName, PartitionId};
use serde::Serialize;

/// What a repair still has to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RepairStatus {
    /// The progress of the repair.
    pub state: RepairState,
    /// The members that remain.
    pub survivors: Vec<NodeName>,
    /// The node from whose replica the placement group restarts; `None` if that group has a quorum.
    pub placement_source: Option<NodeName>,
    /// The partitions without a quorum.
    pub partitions: Vec<RepairPartition>,
}

/// The progress of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RepairState {
    /// Nodes have to be fenced, or groups restarted.
    Repairing,
    /// Every group has a quorum. The cluster replaces the lost replicas by itself.
    Rebuilding,
    /// The lost nodes are no longer members.
    Done,
}

/// A partition without a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RepairPartition {
    /// The partition.
    pub id: PartitionId,
    /// The node with its most advanced replica; `None` if no replica survived.
    pub source: Option<NodeName>,
    /// Whether that replica had finished its initial copy.
    pub complete: bool,
    /// The number of users in that replica.
    pub users: u64,
}
