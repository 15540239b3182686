//! The statistics of a node's replicas and store.

use crate::{raft::snapshot_transfers::SnapshotCounts, state::resident::budget::ResidentStats};
use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, UnixMs};
use std::time::Duration;

/// The statistics of a node's replicas and store. Counters start at zero when the node starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationStats {
    pub sent: SnapshotCounts,
    pub received: SnapshotCounts,
    /// The other replicas of the partitions that it leads.
    pub lags: Vec<ReplicaLag>,
    /// The size of the log entries that it retains for other replicas.
    pub retained_log_bytes: u64,
    /// How often its writes have waited for a checkpoint.
    pub checkpoint_waits: u64,
    /// How long they have waited in total.
    pub checkpoint_wait_time: Duration,
    /// When the oldest data was deleted that its files may still hold.
    pub unerased_since: Option<UnixMs>,
    /// What it holds in memory.
    pub resident: ResidentStats,
}

/// How far one replica of a partition is behind its leader.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReplicaLag {
    /// The node that hosts the replica.
    pub node: NodeName,
    /// The age of the oldest committed entry that it lacks, ms.
    pub behind_ms: u64,
    /// The committed entries that it lacks.
    pub entries: u64,
    /// How much it has of the snapshot that it is being sent, if any.
    pub snapshot_percent: Option<u8>,
}
