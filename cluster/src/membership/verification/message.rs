//! The request and the reply with which a node gets the evidence that it needs to verify a peer.

use crate::{
    protocol::{messages::SyncPosition, wire::StoredLogId},
    raft::{
        commit_point::{Agreement, CommitPoint},
        gate_state::Standing,
    },
    storage::lineage::Lineage,
};
use rollcall_presence::{NodeName, PartitionId, message_codec};
use std::collections::{BTreeMap, BTreeSet};

/// A request for a peer's [`Evidence`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Inquiry {
    pub(crate) cluster_id: String,
    pub(crate) from: NodeName,
    pub(crate) raft_id: u64,
    /// The member that the sender expects; `None` at an address in `cluster.join`.
    pub(crate) to: Option<NodeName>,
    /// The furthest position at which the sender has seen that member.
    pub(crate) seen: Option<SyncPosition>,
    /// The Raft ids of the diverged nodes that the sender knows of, which may include its own.
    pub(crate) diverged: BTreeSet<u64>,
    /// What the sender has committed in each of its groups.
    pub(crate) commits: BTreeMap<PartitionId, CommitPoint>,
}
message_codec!(Inquiry { cluster_id, from, raft_id, to, seen, diverged, commits });

/// What a node knows of its own past, and of the past of the node that asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Evidence {
    pub(crate) name: NodeName,
    pub(crate) raft_id: u64,
    pub(crate) generation: u64,
    pub(crate) standing: Standing,
    pub(crate) lineage: Lineage,
    /// The batch of its current position.
    pub(crate) synced: u64,
    /// The furthest position at which it has seen the node that asks.
    pub(crate) seen: Option<SyncPosition>,
    /// As in [`Inquiry`].
    pub(crate) diverged: BTreeSet<u64>,
    /// Its replicas that have committed anything; `None` while its groups do not run.
    pub(crate) replicas: Option<BTreeMap<PartitionId, ReplicaEvidence>>,
    /// The longest election timeout of its groups. Members may have different ones.
    pub(crate) election_timeout_ms: u64,
}
message_codec!(Evidence {
    name,
    raft_id,
    generation,
    standing,
    lineage,
    synced,
    seen,
    diverged,
    replicas,
    election_timeout_ms
});

/// What a node knows of one of its replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplicaEvidence {
    pub(crate) commit: CommitPoint,
    /// Its last entry, if it can be elected.
    pub(crate) last: Option<StoredLogId>,
    /// Whether it leads a quorum or follows a leader, in a group that has the node that asks.
    pub(crate) is_serving: bool,
    /// What it has found at the commit point of the node that asks.
    pub(crate) agreement: Agreement,
}
message_codec!(ReplicaEvidence { commit, last, is_serving, agreement });
