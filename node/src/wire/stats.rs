//! The statistics that nodes exchange for operators: recent points, and the details of the cluster status.

use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use rollcall_presence::{NodeName, UnixMs, codec::ExtendedFlag};
use std::collections::BTreeMap;

/// What a node did and used in the time since the point before.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct RecentPoint {
    /// The end of that time.
    pub at: UnixMs,
    /// Commands that were committed.
    pub changes: u64,
    /// Presences that were handed to connections.
    pub deliveries: u64,
    pub connections: u64,
    /// Sessions of the users that it is the home of.
    pub sessions: u64,
    /// The p50 commit latency, µs.
    pub commit_p50_us: Option<u64>,
    /// The p99 commit latency, µs.
    pub commit_p99_us: Option<u64>,
    /// The CPU time that it used, in thousandths of one core.
    pub cpu_permille: Option<u64>,
    /// Its resident memory.
    pub rss_bytes: Option<u64>,
}

/// A [`RecentPoint`] with the values that its encoding has no room for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryPoint {
    /// The values of the presence service and the process.
    pub base: RecentPoint,
    /// Users with a live session that the node is the home of.
    pub online: Option<u64>,
    /// HTTP responses to clients.
    pub requests: Option<u64>,
    /// Those with status 5xx.
    pub errors: Option<u64>,
    /// Their p99 latency, µs.
    pub request_p99_us: Option<u64>,
    /// The users that are shown as `online`, `away` and `dnd`.
    pub by_status: Option<[u64; 3]>,
}

impl Encode for HistoryPoint {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { base, online, requests, errors, request_p99_us, by_status } = self;
        (base, online, requests, errors, ExtendedFlag(request_p99_us.is_some(), *by_status)).encode(encoder)?;
        request_p99_us.map_or(Ok(()), |us| us.encode(encoder))
    }
}

impl<C> Decode<C> for HistoryPoint {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (base, online, requests, errors, ExtendedFlag(has_p99, by_status)) = Decode::decode(decoder)?;
        let request_p99_us = has_p99.then(|| Decode::decode(decoder)).transpose()?;
        Ok(Self { base, online, requests, errors, request_p99_us, by_status })
    }
}

bincode::impl_borrow_decode!(HistoryPoint);

/// The points of several nodes, oldest first.
pub type PointsByNode = BTreeMap<NodeName, Vec<HistoryPoint>>;

/// A request for points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct HistoryRequest {
    /// Only points after this time are wanted.
    pub after: UnixMs,
    /// Whether the points that the receiver keeps for other nodes are wanted too.
    pub all_nodes: bool,
}

/// What a node adds to its [`NodeReport`](super::peer::NodeReport).
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct NodeDetails {
    /// The size of its data directory.
    pub store_bytes: Option<u64>,
    /// The free space on the file system of its store.
    pub disk_available_bytes: Option<u64>,
    /// The size of that file system.
    pub disk_size_bytes: Option<u64>,
    /// The lag of each other node that is up, in the partitions that this node leads.
    pub replica_lag: BTreeMap<NodeName, NodeLag>,
    /// The lag of each webhook in those partitions, s; `None` if it is up to date.
    pub webhooks_behind_s: BTreeMap<String, Option<u64>>,
}

/// How far the replicas on one node are behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct NodeLag {
    /// The age of the oldest committed entry that one of them lacks, ms.
    pub behind_ms: u64,
    /// The committed entries that they lack.
    pub entries: u64,
}

/// A gateway that is connected to a node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GatewayReport {
    pub name: Option<NodeName>,
    pub streams: u64,
    pub since: UnixMs,
}
