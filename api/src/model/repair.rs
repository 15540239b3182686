//! The JSON types of `POST /v1/cluster/repair`.

use super::refs;
use rollcall_presence::{NodeName, PartitionId};
use serde::Serialize;
use utoipa::ToSchema;

/// The remaining steps of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct RepairStatus {
    /// The progress of the repair.
    pub state: RepairState,
    /// The members that remain.
    #[schema(value_type = Vec<refs::NodeName>)]
    pub survivors: Vec<NodeName>,
    /// Where the placement group restarts; null if it has a quorum.
    #[schema(value_type = Option<refs::NodeName>)]
    pub placement_source: Option<NodeName>,
    /// The partitions without a quorum.
    pub partitions: Vec<RepairPartition>,
}

/// `repairing`: steps remain. `rebuilding`: every group has a quorum, and lost replicas are being replaced. `done`: the
/// lost nodes are no longer members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct RepairPartition {
    /// The partition's number.
    #[schema(value_type = u16)]
    pub id: PartitionId,
    /// The node with the most advanced replica; null if none survived.
    #[schema(value_type = Option<refs::NodeName>)]
    pub source: Option<NodeName>,
    /// Whether that replica had finished its initial copy.
    pub complete: bool,
    /// The number of users in that replica.
    pub users: u64,
}
