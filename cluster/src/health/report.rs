//! What nodes tell each other about their health, and what a node knows from that.

use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, PartitionId, message_codec};
use std::{collections::BTreeMap, time::Duration};

/// What is slow about a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum SlowCause {
    /// Its responses to peers: its network, or its process.
    Responses,
    /// The syncs of its write-ahead log.
    Disk,
}

/// Why a node gets no leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Slowness {
    /// It is slow, with this p90 latency when that was detected.
    Slow(SlowCause, Duration),
    /// It was slow or far behind, and must be well for this long in all.
    Recovering(Duration),
}

/// The health of a node, as it reports it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// `None` if it is well.
    pub slowness: Option<Slowness>,
    /// The median round-trip time to its peers.
    pub peer_rtt: Option<Duration>,
    /// The p99 latency of its latest syncs.
    pub sync_p99: Option<Duration>,
}
message_codec!(NodeHealth { slowness, peer_rtt, sync_p99 });

/// What a node knows about the health of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthStats {
    /// This node, and the peers that have reported recently.
    pub nodes: BTreeMap<NodeName, NodeHealth>,
    /// The median round-trip time from this node to each peer that it reaches.
    pub round_trips: BTreeMap<NodeName, Duration>,
}

/// The content of a probe.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HealthReport {
    pub health: NodeHealth,
    /// The latency by which the sender's disk is compared; `None` while it is idle.
    pub sync_latency: Option<Duration>,
    /// The peers that the sender has seen respond slowly for long enough, each with its generation and its latency.
    pub suspects: Vec<(NodeName, u64, Duration)>,
    /// The nodes that are catching up in partitions that the sender leads.
    pub catching_up: Vec<NodeName>,
    /// Whether the sender's clock is far from the median.
    pub has_wrong_clock: bool,
    /// The members to which the sender has no link.
    pub unreachable: Vec<NodeName>,
    /// The partitions whose stored rows the sender has yet to check after its start.
    pub unchecked: Vec<PartitionId>,
}
message_codec!(HealthReport { health, sync_latency, suspects, catching_up, has_wrong_clock, unreachable, unchecked });

impl HealthReport {
    /// Whether the sender, which is one of `voters`, has links to enough of them to win an election.
    pub(crate) fn reaches_quorum(&self, voters: &[NodeName]) -> bool {
        voters.iter().filter(|voter| !self.unreachable.contains(voter)).count() * 2 > voters.len()
    }
}
