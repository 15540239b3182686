//! The JSON types of the API, exactly as clients receive them. Their doc comments are the descriptions in the OpenAPI document.

use super::{refs, warnings::Warning};
use rollcall_presence::{
    ClusterEvent, Device, GroupId, NodeName, PartitionId, PublicPresence, Status, UnixMs, UserId, ZoneName,
};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A user's presence as others see it.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Presence)]
pub struct PresenceJson<'a> {
    #[schema(value_type = refs::UserId)]
    user: &'a UserId,
    #[schema(value_type = refs::PresenceStatus)]
    status: Status,
    /// The status text. It is null while the user is offline, unless it was set with `show_offline`.
    text: Option<&'a str>,
    /// The metadata of the manual status and of the live sessions. While the user is offline, only what was set with `show_offline`.
    #[schema(value_type = refs::Meta)]
    meta: &'a RawValue,
    /// When this status began, in Unix milliseconds.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    since: Option<UnixMs>,
    /// When an offline user was last seen, in Unix milliseconds.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    last_seen: Option<UnixMs>,
    #[schema(value_type = Vec<refs::Device>)]
    devices: &'a [Device],
    /// Increases with every change. Keep the presence with the higher version. An equal version replaces the stored
    /// presence, and version 0 always does.
    version: u64,
    /// True if this node cannot currently confirm the presence with the user's home.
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

/// A page of presences.
#[derive(Serialize, ToSchema)]
pub(crate) struct PresencePage<'a> {
    pub(crate) presences: Vec<PresenceJson<'a>>,
    /// The cursor of the next page, or null at the end.
    pub(crate) next: Option<String>,
}

/// Wraps compact JSON that was validated when it was received. Returns `{}` if the stored text is not valid JSON.
pub(crate) fn raw(json: &str) -> &RawValue {
    const EMPTY: &str = "{}";
    serde_json::from_str(json).or_else(|_| serde_json::from_str(EMPTY)).unwrap_or(RawValue::NULL)
}

/// A presence that is encoded once for all its watchers on this node.
#[derive(Debug, PartialEq, Eq)]
pub struct EncodedPresence {
    pub user: UserId,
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

/// The size of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct GroupSize {
    /// The group.
    #[schema(value_type = refs::GroupId)]
    pub group: GroupId,
    /// The number of members.
    pub members: u64,
    /// The number of members who are not offline. Invisible members are offline.
    pub online: u64,
}

/// The state of the cluster. A value that this node cannot confirm is null.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct ClusterStatus {
    /// The cluster ID.
    pub cluster_id: String,
    /// The server version of the responding node.
    pub version: String,
    /// The protocol version in effect.
    pub protocol: u16,
    /// Whether every partition has a leader and this node reaches a majority of the nodes.
    pub healthy: bool,
    /// The number of reachable nodes.
    pub nodes_up: Option<u32>,
    /// The number of nodes in the cluster.
    pub nodes_total: u32,
    /// When a client last confirmed that it had stored a backup, in Unix milliseconds.
    #[schema(value_type = Option<u64>)]
    pub last_backup_at: Option<UnixMs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub grace_pause: Option<GracePause>,
    pub ring: RingStatus,
    pub nodes: Vec<NodeStatus>,
    pub partitions: Vec<PartitionStatus>,
    pub moves: Vec<MoveStatus>,
    pub webhooks: Vec<WebhookStatus>,
    pub warnings: Vec<Warning>,
}

/// A pause of grace periods, during which disconnected users stay online. The status has it only while it lasts.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct GracePause {
    /// `start`, `majority_lost` or `overload`. Later versions may add causes.
    pub cause: String,
    /// The time until grace periods continue, in milliseconds, unless the cause persists.
    pub remaining_ms: u64,
}

/// The delivery state of a webhook.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct WebhookStatus {
    /// The webhook's name in the settings.
    pub name: String,
    /// The worst lag over all nodes, in seconds; null if it is up to date.
    pub behind_s: Option<u64>,
}

/// How users are distributed across the nodes.
#[derive(Debug, Clone, Serialize, ToSchema)]
#[schema(as = Ring)]
pub struct RingStatus {
    /// The number of partitions. It never changes.
    pub partitions: u16,
    /// The target number of replicas per partition.
    pub replication: u8,
    /// Increases with every placement change.
    pub epoch: u64,
}

/// A node of the cluster.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct NodeStatus {
    #[schema(value_type = refs::NodeName)]
    pub name: NodeName,
    /// The node's failure domain, such as a data center.
    #[schema(value_type = Option<String>)]
    pub zone: Option<ZoneName>,
    pub state: NodeState,
    /// When an unreachable or unknown node was declared dead, in Unix milliseconds.
    #[schema(value_type = Option<u64>)]
    pub down_since: Option<UnixMs>,
    /// The client address.
    pub http: Option<String>,
    /// The peer address.
    pub peer: Option<String>,
    /// The server version.
    pub version: Option<String>,
    /// The commit that the server was built from.
    pub build: Option<String>,
    /// The newest protocol version that the node supports.
    pub protocol: u16,
    /// Uptime in seconds.
    pub uptime_s: Option<u64>,
    /// Live sessions in the partitions that the node leads.
    pub sessions: Option<u64>,
    /// Open client connections.
    pub connections: Option<u64>,
    /// The number of users loaded in memory.
    pub user_actors: Option<u64>,
    /// The number of partitions that the node leads.
    pub partitions_led: Option<u32>,
    /// The number of partitions with a replica on the node.
    pub partitions_held: Option<u32>,
    /// Resident memory in bytes.
    pub rss_bytes: Option<u64>,
    /// The size of the data directory in bytes.
    pub store_bytes: Option<u64>,
    /// Free space on the data volume in bytes.
    pub disk_available_bytes: Option<u64>,
    /// The size of the data volume in bytes.
    pub disk_size_bytes: Option<u64>,
    /// When the oldest data was deleted that the node has not erased from its files yet, in Unix milliseconds. Null if there is none.
    pub unerased_since: Option<u64>,
    /// The age of the oldest committed log entry that the node lacks.
    pub replica_lag_ms: Option<u64>,
    /// The number of committed log entries that the node lacks.
    pub replica_lag_entries: Option<u64>,
    /// The median round-trip time to the node's peers, rounded up.
    pub peer_rtt_ms: Option<u64>,
    /// The p99 latency of the node's latest disk syncs, rounded up.
    pub sync_p99_ms: Option<u64>,
    /// The gateways that are connected to the node. Each counts as one connection.
    pub gateways: Option<Vec<GatewayStatus>>,
}

/// A connected gateway.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
pub struct GatewayStatus {
    /// The label that it has chosen.
    #[schema(value_type = Option<String>)]
    pub name: Option<NodeName>,
    /// The number of its open streams.
    pub streams: u64,
    /// When it connected, in Unix milliseconds.
    #[schema(value_type = u64)]
    pub since: UnixMs,
}

/// The state of a node. `unknown` means that the responding node cannot determine it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    Joining,
    Up,
    Unreachable,
    Draining,
    Drained,
    Removed,
    Unknown,
}

/// A partition: a share of the users, replicated by one Raft group.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct PartitionStatus {
    /// The partition's number.
    #[schema(value_type = u16)]
    pub id: PartitionId,
    /// The partition's leader.
    #[schema(value_type = Option<refs::NodeName>)]
    pub leader: Option<NodeName>,
    /// The leader's Raft term.
    pub term: Option<u64>,
    #[schema(value_type = Vec<refs::NodeName>)]
    pub replicas: Vec<NodeName>,
    /// The index of the last committed log entry.
    pub committed: Option<u64>,
    #[schema(value_type = refs::AppliedIndexes)]
    pub applied: std::collections::BTreeMap<String, Option<u64>>,
    /// Users with stored data.
    pub users: Option<u64>,
    /// Users with a live session.
    pub online: Option<u64>,
    /// Whether the leader has recently confirmed its leadership.
    pub healthy: bool,
}

/// A replica that is being moved to another node.
#[derive(Debug, Clone, Serialize, ToSchema)]
#[schema(as = ReplicaMove)]
pub struct MoveStatus {
    /// The partition's number.
    #[schema(value_type = u16)]
    pub partition: PartitionId,
    #[schema(value_type = refs::NodeName)]
    pub from: NodeName,
    #[schema(value_type = refs::NodeName)]
    pub to: NodeName,
    #[schema(value_type = refs::MoveState)]
    pub state: String,
    /// The percentage of the log that the new replica has received.
    #[schema(maximum = 100)]
    pub done_percent: u8,
}

/// Statistics for each node, covering the last 15 minutes.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct ClusterFigures {
    /// The interval between points, in milliseconds.
    pub every_ms: u64,
    pub nodes: Vec<NodeFigures>,
}

/// Statistics for one node, covering the last 15 minutes.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct NodeFigures {
    #[schema(value_type = refs::NodeName)]
    pub name: NodeName,
    pub points: Vec<FigurePoint>,
}

/// A node's throughput, latency and resource usage since the previous point.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct FigurePoint {
    /// The end of the interval, in Unix milliseconds.
    #[schema(value_type = u64)]
    pub at: UnixMs,
    /// The number of commands committed.
    pub changes: u64,
    /// The number of presences sent to clients.
    pub deliveries: u64,
    /// Open client connections.
    pub connections: u64,
    /// Live sessions in the partitions that the node leads.
    pub sessions: u64,
    /// The p50 commit latency, in milliseconds.
    pub commit_p50_ms: Option<f64>,
    /// The p99 commit latency, in milliseconds.
    pub commit_p99_ms: Option<f64>,
    /// CPU usage, as a percentage of one core.
    pub cpu_percent: Option<f64>,
    /// Resident memory in bytes.
    pub rss_bytes: Option<u64>,
    /// Users with a live session in the partitions that the node leads.
    pub online: Option<u64>,
    /// The number of HTTP responses to clients.
    pub requests: Option<u64>,
    /// The number of those responses with status 5xx.
    pub errors: Option<u64>,
    /// The p99 latency of those responses, in milliseconds.
    pub request_p99_ms: Option<f64>,
    pub by_status: StatusCounts,
}

/// The users in the partitions that a node leads, by the status that viewers see.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct StatusCounts {
    /// Users who are shown as `online`.
    pub online: u64,
    /// Users who are shown as `away`.
    pub away: u64,
    /// Users who are shown as `dnd`.
    pub dnd: u64,
}

/// The partition and the nodes that store a user.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct Located {
    #[schema(value_type = refs::UserId)]
    pub user: UserId,
    /// The partition's number.
    #[schema(value_type = u16)]
    pub partition: PartitionId,
    /// The node that leads the partition.
    #[schema(value_type = Option<refs::NodeName>)]
    pub leader: Option<NodeName>,
    #[schema(value_type = Vec<refs::NodeName>)]
    pub replicas: Vec<NodeName>,
}

/// Recent cluster events, newest first.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub struct ClusterEvents {
    /// Newest first.
    pub events: Vec<EventJson>,
}

/// A change of the cluster. It names no user.
#[derive(Debug, Clone, Serialize, ToSchema)]
#[schema(as = ClusterEvent)]
pub struct EventJson {
    /// Increases by one with each event.
    id: u64,
    /// When it happened, in Unix milliseconds.
    #[schema(value_type = u64)]
    at: UnixMs,
    /// `cluster_created`, `node_joined`, `node_restarted`, `node_down`, `node_up`, `node_replaced`, `drain_started`,
    /// `drain_finished`, `drain_canceled`, `removal_started`, `node_removed`, `repair`, `restore` or `upgrade`. Later
    /// versions may add kinds.
    kind: &'static str,
    /// The node that the event is about; null for the whole cluster.
    #[schema(value_type = Option<refs::NodeName>)]
    node: Option<NodeName>,
    /// A description in English, for display. Its wording may change.
    message: String,
}

impl From<ClusterEvent> for EventJson {
    fn from(event: ClusterEvent) -> Self {
        Self { id: event.id, at: event.at, kind: event.kind(), message: event.to_string(), node: event.node }
    }
}
