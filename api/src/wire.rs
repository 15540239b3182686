//! The JSON types of the API, exactly as clients receive them.

use crate::warnings::Warning;
use rollcall_presence::{
    ClusterEvent, Device, GroupId, NodeName, PartitionId, PublicPresence, Status, UnixMs, UserId, ZoneName,
};
use serde::Serialize;
use serde_json::value::RawValue;

/// A presence as JSON.
#[derive(Debug, Serialize)]
pub struct PresenceJson<'a> {
    user: &'a UserId,
    status: Status,
    text: Option<&'a str>,
    meta: &'a RawValue,
    since: Option<UnixMs>,
    last_seen: Option<UnixMs>,
    devices: &'a [Device],
    version: u64,
    stale: bool,
}

impl<'a> PresenceJson<'a> {
    /// The JSON form of `presence`.
    #[must_use]
    pub fn new(presence: &'a PublicPresence, stale: bool) -> Self {
        Self {
            user: &presence.user,
            status: presence.status,
            text: presence.text.as_deref(),
            meta: raw(presence.meta.as_json()),
            since: presence.since,
            last_seen: presence.last_seen,
            devices: &presence.devices,
            version: presence.version,
            stale,
        }
    }
}

/// Wraps compact JSON that was validated when it was received. Returns `{}` if the stored text is not valid JSON.
pub(crate) fn raw(json: &str) -> &RawValue {
    const EMPTY: &str = "{}";
    serde_json::from_str(json).or_else(|_| serde_json::from_str(EMPTY)).unwrap_or(RawValue::NULL)
}

/// A presence that is encoded once for all its watchers on this node.
#[derive(Debug, PartialEq, Eq)]
pub struct EncodedPresence {
    /// The user.
    pub user: UserId,
    /// The version of the presence.
    pub version: u64,
    /// Whether the presence is stale.
    pub stale: bool,
    /// The compact JSON object.
    pub json: Box<str>,
}

impl EncodedPresence {
    /// Encodes `presence`.
    #[must_use]
    pub fn new(presence: &PublicPresence, stale: bool) -> Self {
        // A struct of strings, numbers and parsed JSON always serializes.
        let json = serde_json::to_string(&PresenceJson::new(presence, stale)).unwrap_or_default();
        Self { user: presence.user.clone(), version: presence.version, stale, json: json.into_boxed_str() }
    }

    /// A copy with `stale` set to the given value.
    #[must_use]
    pub fn with_stale(&self, stale: bool) -> Self {
        // `stale` is the last field of the object, so the suffix cannot come from a client's text.
        let (is, was) = if stale { ("true}", "false}") } else { ("false}", "true}") };
        let json = self.json.strip_suffix(was).map_or_else(|| self.json.clone(), |rest| [rest, is].concat().into());
        Self { user: self.user.clone(), version: self.version, stale, json }
    }
}

/// The response of `GET /v1/groups/{group}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct GroupSize {
    /// The group.
    pub group: GroupId,
    /// The number of members.
    pub members: u64,
    /// The number of members who are not shown offline.
    pub online: u64,
}

/// The response of `GET /v1/cluster/status`. `None` means that this node cannot confirm the value.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct ClusterStatus {
    pub cluster_id: String,
    pub version: String,
    pub protocol: u16,
    pub healthy: bool,
    pub nodes_up: Option<u32>,
    pub nodes_total: u32,
    pub last_backup_at: Option<UnixMs>,
    pub ring: RingStatus,
    pub nodes: Vec<NodeStatus>,
    pub partitions: Vec<PartitionStatus>,
    pub moves: Vec<MoveStatus>,
    pub webhooks: Vec<WebhookStatus>,
    pub warnings: Vec<Warning>,
}

/// A webhook, as part of the cluster status.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct WebhookStatus {
    pub name: String,
    pub behind_s: Option<u64>,
}

/// The ring, as part of the cluster status.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct RingStatus {
    pub partitions: u16,
    pub replication: u8,
    pub epoch: u64,
}

/// A node, as part of the cluster status.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct NodeStatus {
    pub name: NodeName,
    pub zone: Option<ZoneName>,
    pub state: NodeState,
    pub down_since: Option<UnixMs>,
    pub http: Option<String>,
    pub peer: Option<String>,
    pub version: Option<String>,
    pub build: Option<String>,
    pub protocol: u16,
    pub uptime_s: Option<u64>,
    pub sessions: Option<u64>,
    pub connections: Option<u64>,
    pub user_actors: Option<u64>,
    pub partitions_led: Option<u32>,
    pub partitions_held: Option<u32>,
    pub rss_bytes: Option<u64>,
    pub store_bytes: Option<u64>,
    pub disk_available_bytes: Option<u64>,
    pub disk_size_bytes: Option<u64>,
    pub replica_lag_ms: Option<u64>,
    pub replica_lag_entries: Option<u64>,
}

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the states")]
pub enum NodeState {
    Joining,
    Up,
    Unreachable,
    Draining,
    Drained,
    Removed,
    Unknown,
}

/// A partition, as part of the cluster status.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct PartitionStatus {
    pub id: PartitionId,
    pub leader: Option<NodeName>,
    pub term: Option<u64>,
    pub replicas: Vec<NodeName>,
    pub committed: Option<u64>,
    pub applied: std::collections::BTreeMap<String, Option<u64>>,
    pub users: Option<u64>,
    pub online: Option<u64>,
    pub healthy: bool,
}

/// A replica that moves to another node, as part of the cluster status.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct MoveStatus {
    pub partition: PartitionId,
    pub from: NodeName,
    pub to: NodeName,
    pub state: String,
    pub done_percent: u8,
}

/// The response of `GET /v1/cluster/figures`.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct ClusterFigures {
    pub every_ms: u64,
    pub nodes: Vec<NodeFigures>,
}

/// The recent statistics of one node.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct NodeFigures {
    pub name: NodeName,
    pub points: Vec<FigurePoint>,
}

/// A node's activity and resource use since the previous point.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct FigurePoint {
    pub at: UnixMs,
    pub changes: u64,
    pub deliveries: u64,
    pub connections: u64,
    pub sessions: u64,
    pub commit_p50_ms: Option<f64>,
    pub commit_p99_ms: Option<f64>,
    pub cpu_percent: Option<f64>,
    pub rss_bytes: Option<u64>,
    pub online: Option<u64>,
    pub requests: Option<u64>,
    pub errors: Option<u64>,
    pub request_p99_ms: Option<f64>,
}

/// The response of `GET /v1/cluster/locate/{user}`.
#[derive(Debug, Clone, Serialize)]
#[allow(missing_docs, reason = "docs/reference/http-api.md describes the fields")]
pub struct Located {
    pub user: UserId,
    pub partition: PartitionId,
    pub leader: Option<NodeName>,
    pub replicas: Vec<NodeName>,
}

/// The response of `GET /v1/cluster/events`.
#[derive(Debug, Clone, Serialize)]
pub struct ClusterEvents {
    /// Newest first.
    pub events: Vec<EventJson>,
}

/// A cluster event as JSON.
#[derive(Debug, Clone, Serialize)]
pub struct EventJson {
    id: u64,
    at: UnixMs,
    kind: &'static str,
    node: Option<NodeName>,
    message: String,
}

impl From<ClusterEvent> for EventJson {
    fn from(event: ClusterEvent) -> Self {
        Self { id: event.id, at: event.at, kind: event.kind(), message: event.to_string(), node: event.node }
    }
}
