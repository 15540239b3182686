//! The statistics of a node's replicas and store.

use crate::{raft::snapshot_transfers::SnapshotCounts, replicas::lag::ReplicaLag};
use std::time::Duration;

/// The statistics of a node's replicas and store. Counters start at zero when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationStats {
    /// The snapshots that this node has sent.
    pub sent: SnapshotCounts,
    /// The snapshots that it has received.
    pub received: SnapshotCounts,
    /// The other replicas of the partitions that it leads.
    pub lags: Vec<ReplicaLag>,
    /// The size of the log entries that it retains for other replicas.
    pub retained_log_bytes: u64,
    /// How often its writes have waited for a checkpoint.
    pub checkpoint_waits: u64,
    /// How long they have waited in total.
    pub checkpoint_wait_time: Duration,
}
