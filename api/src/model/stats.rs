//! The statistics that a node reports about itself for `/metrics`. They are read on request and not stored here.
//!
//! None of them describes a single user.

use super::warnings::Warning;
use crate::base::latency::LatencyCounts;
use rollcall_presence::{NodeName, Status};
use std::{collections::BTreeMap, ops::AddAssign, time::Duration};

/// How many users are shown with each status other than `offline`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UsersByStatus {
    pub online: u64,
    pub away: u64,
    pub dnd: u64,
}

impl UsersByStatus {
    /// Moves one user from one status to another.
    pub fn change(&mut self, from: Status, to: Status) {
        for (count, status) in
            [(&mut self.online, Status::Online), (&mut self.away, Status::Away), (&mut self.dnd, Status::Dnd)]
        {
            *count = *count + u64::from(to == status) - u64::from(from == status);
        }
    }
}

impl AddAssign for UsersByStatus {
    fn add_assign(&mut self, other: Self) {
        self.online += other.online;
        self.away += other.away;
        self.dnd += other.dnd;
    }
}

/// Delivery statistics of a webhook.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WebhookStats {
    /// Requests that the endpoint accepted.
    pub sent: u64,
    /// Requests that failed. They are retried.
    pub failed: u64,
    /// How long delivery has been stalled, seconds; `None` if the endpoint is up to date.
    pub behind_s: Option<u64>,
}

/// The HTTP responses to clients in an interval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestStats {
    /// All responses.
    pub requests: u64,
    /// Those with status 5xx.
    pub errors: u64,
    /// The p99 latency from request headers to response headers, µs; `None` if there was no response.
    pub p99_us: Option<u64>,
}

/// The state of an identity provider's key set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySetStats {
    /// The provider's issuer.
    pub issuer: String,
    /// The usable keys.
    pub keys: u64,
    /// Fetches that brought a key set.
    pub succeeded: u64,
    /// Fetches that did not.
    pub failed: u64,
    /// How long every fetch has failed, seconds.
    pub failing_s: u64,
}

/// The space on a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// The space that the node may still use.
    pub available_bytes: u64,
    /// The used and the available space together.
    pub size_bytes: u64,
}

/// The snapshots that a node has sent, or received.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotStats {
    /// Transfers that were completed.
    pub completed: u64,
    /// Transfers that began and failed.
    pub failed: u64,
    /// The bytes of all of them.
    pub bytes: u64,
}

/// How far the replicas on another node are behind, in the partitions that this node leads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LagStats {
    /// The age of the oldest committed entry that one of them lacks.
    pub behind: Duration,
    /// The committed entries that they lack.
    pub entries: u64,
}

/// The statistics of one node. Counters start at zero when the process starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeStats {
    /// The node's name; empty if it has none.
    pub node: String,
    /// Time since the node started, seconds.
    pub uptime_s: u64,
    /// Live sessions of the users whose home is this node.
    pub sessions: u64,
    /// Those of these users who have a live session.
    pub online: u64,
    /// Those users, by their public status.
    pub users: UsersByStatus,
    /// Sessions of these users that are in their grace period.
    pub sessions_in_grace: u64,
    /// The time until grace periods continue.
    pub grace_pause_ms: u64,
    /// Whether resumes are being rejected or delayed.
    pub is_overloaded: bool,
    /// Connected gateways.
    pub gateways: u64,
    /// Their open streams.
    pub gateway_streams: u64,
    pub admission_waiting: u64,
    /// Connections and watches that were not admitted.
    pub admission_rejections: u64,
    /// Handshakes whose clients gave up.
    pub admission_abandoned: u64,
    /// Partitions whose connections wait separately.
    pub admission_isolated_partitions: u64,
    /// Rooms whose home is this node.
    pub rooms: u64,
    /// Members of those rooms, including members that are only counted.
    pub room_members: u64,
    /// User actors that run on this node.
    pub user_actors: u64,
    /// Partitions that this node leads with a confirmed lease.
    pub partitions_led: u64,
    /// Partitions of which this node keeps a replica.
    pub partitions_held: u64,
    /// Partitions for which no reachable node has a confirmed lease.
    pub partitions_leaderless: u64,
    /// Partitions that this node leads and that have fewer replicas on live nodes than they should.
    pub partitions_under_replicated: u64,
    /// The other nodes of the cluster.
    pub peers: u64,
    /// Those of them that are up, as far as this node knows.
    pub peers_up: u64,
    /// When a client last confirmed that it had stored a backup, Unix milliseconds.
    pub last_backup_at: Option<u64>,
    /// Open files and sockets of the process; `None` if the system does not report them.
    pub open_files: Option<u64>,
    /// How many files and sockets the process may open.
    pub open_files_max: Option<u64>,
    /// The size of the data directory on disk, bytes; `None` if unknown.
    pub store_bytes: Option<u64>,
    /// The size of both databases, bytes; `None` if unknown.
    pub database_bytes: Option<u64>,
    /// The age of the oldest deletion that is not erased from the files yet, s; 0 if there is none.
    pub unerased_age_s: u64,
    /// How often writes have waited for a checkpoint.
    pub checkpoint_waits: u64,
    /// How long they have waited in total.
    pub checkpoint_wait_time: Duration,
    /// The estimated memory of the users that this node holds in memory, bytes.
    pub resident_bytes: u64,
    /// The budget for that.
    pub resident_limit_bytes: u64,
    /// The memory that counts against its limit.
    pub memory_bytes: u64,
    /// That limit; 0 for none.
    pub memory_limit_bytes: u64,
    /// The number of those users.
    pub resident_users: u64,
    /// The replicas that are still being loaded into memory.
    pub loading_replicas: u64,
    /// The users that were evicted from memory.
    pub evictions: u64,
    pub state_disk_reads: u64,
    pub snapshots_sent: SnapshotStats,
    pub snapshots_received: SnapshotStats,
    /// The lag of the replicas on each other node that is up.
    pub replica_lag: BTreeMap<NodeName, LagStats>,
    /// The median round-trip time to each peer that this node reaches.
    pub peer_rtt: BTreeMap<NodeName, Duration>,
    /// The p99 latency of the latest syncs of the write-ahead log.
    pub sync_p99: Option<Duration>,
    /// Whether this node avoids leadership because it is or was slow.
    pub is_slow: bool,
    /// The size of the log entries that this node retains for other replicas.
    pub retained_log_bytes: u64,
    /// To how many partitions this node has announced its connections and watches for the first time.
    pub resyncs: u64,
    /// How often it has announced them again, and fetched only what had changed.
    pub resumed_announcements: u64,
    /// Scans of all users of a partition that this node has started for the change feed or a webhook.
    pub feed_scans: u64,
    /// Inactive guests that the homes on this node have deleted.
    pub guests_deleted: u64,
    /// The file system of the store; `None` if that is not known.
    pub disk: Option<DiskSpace>,
    /// The node's current warnings.
    pub warnings: Vec<Warning>,
    /// Watches of the connections on this node: one for each pair of connection and watched user.
    pub watches: u64,
    /// Commands that were proposed to the partitions' Raft groups.
    pub proposals: u64,
    /// Proposed commands that were committed and applied.
    pub commits: u64,
    /// How long these commands took.
    pub commit_durations: LatencyCounts,
    /// How long sampled changes took from their homes to this node's sockets.
    pub delivery_durations: LatencyCounts,
    /// Frames that the homes on this node sent, by watching node: one for each change and watching node.
    pub frames_sent: BTreeMap<NodeName, u64>,
    /// The webhooks, by name.
    pub webhooks: BTreeMap<String, WebhookStats>,
    /// The key sets of the identity providers. The API fills this in.
    pub key_sets: Vec<KeySetStats>,
    /// When each kind of certificate in use expires, Unix seconds.
    pub certificate_expiry_s: BTreeMap<&'static str, u64>,
    /// Resident memory of the process, bytes; `None` if the system does not report it.
    pub rss_bytes: Option<u64>,
}
