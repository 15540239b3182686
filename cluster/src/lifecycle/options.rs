//! The settings of a node's cluster layer, and the parts of its environment that tests replace.

use crate::{
    base::{
        limits::{DEFAULT_ELECTION_MS, DEFAULT_HEARTBEAT_MS, DEFAULT_WRITES_IN_FLIGHT},
        tasks::OnFatal,
        time::{instant::MachineClock, wall_clock::WallClock},
    },
    replicas::transfer::BeforeTransfer,
    storage::erasure::step::AfterErasureStep,
    storage::{disk::OpenDisk, paced::DiskPace, rewrite::AfterStep, start_error::StartError},
    transport::{
        Dial, TlsPem,
        interface::{Peer, PeerHandler, PeerLink},
    },
};
use rollcall_presence::{NodeName, OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, Policy, ZoneName, limits::PARTITIONS_MAX};
use std::{
    net::{Ipv4Addr, SocketAddr},
    ops::RangeInclusive,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// The settings that a node's cluster layer starts with.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory of everything durable.
    pub data_dir: PathBuf,
    pub node: NodeName,
    /// The number of partitions of the cluster, fixed when it is bootstrapped.
    pub partitions: u16,
    /// Raft's heartbeat, ms.
    pub heartbeat_ms: u64,
    /// Raft's shortest election timeout, ms; the longest is twice that.
    pub election_ms: u64,
    /// The limits that are proposed with each entry. They may change while the node runs.
    pub policy: watch::Receiver<Policy>,
    /// Writes in flight in each partition; more are rejected as busy.
    pub writes_in_flight: usize,
    /// The size of the state store's block cache, bytes.
    pub cache_bytes: u64,
    /// The budget for the users that are held in memory, bytes. By default it is half of the memory limit.
    pub resident_bytes: Option<u64>,
    /// The limit for the memory of the process, bytes; 0 for none. By default it follows the system's limits.
    pub memory_bytes: Option<u64>,
    /// Addresses of members to join through. If there are none, a node without data bootstraps a cluster. A node with data neither joins
    /// nor bootstraps.
    pub join: Vec<String>,
    /// The name of the cluster. A node without data joins only through a member with the same one.
    pub cluster_name: Option<String>,
    /// How long a node without data tries to join, ms.
    pub join_timeout_ms: u64,
    /// The number of replicas of each partition: 1, 3 or 5. Only the bootstrapping node's setting counts.
    pub replication: u8,
    /// Whether the cluster rejects clients until a restore is complete. Only the bootstrapping node's setting counts.
    pub await_restore: bool,
    /// The address on which this node listens for peers. With port 0 the system chooses a free port.
    pub peer_listen: SocketAddr,
    /// The `host:port` that is advertised to peers. By default it is the address on which this node listens.
    pub peer_advertise: Option<String>,
    /// The `host:port` that is advertised to clients.
    pub http_advertise: String,
    /// The [label](rollcall_presence::Release::label) of the binary.
    pub version: String,
    /// The protocol versions that the node can serve with. Tests change them to act as another release.
    pub protocols: RangeInclusive<u16>,
    /// Whether the cluster may advance to this binary's protocol version without an operator's request.
    pub auto_finalize: bool,
    /// The keys with which nodes prove that they may be members, at least one. Any of them is accepted, and the first that another node
    /// accepts is used there.
    pub cluster_keys: Vec<Vec<u8>>,
    /// Certificates that peers must have besides a cluster key.
    pub peer_tls: Option<TlsPem>,
    /// How long the replicas of a dead node wait for its return before they are rebuilt elsewhere, ms.
    pub replace_after_ms: u64,
    /// The latency up to which no node is slow, ms; 0 if none ever is.
    pub slow_ms: u64,
    /// This node's failure domain, such as a data center. Replicas spread over zones.
    pub zone: Option<ZoneName>,
    /// The time after which no log holds data of a deleted user, s.
    pub erase_within_s: u64,
    /// How long compaction may take at startup, ms. 0 disables it. By default it takes a few seconds at most, unless the disk is nearly
    /// full.
    pub compaction_ms: Option<u64>,
}

impl Options {
    /// The default settings for a node of this name.
    #[must_use]
    pub fn new(data_dir: PathBuf, node: NodeName) -> Self {
        Self {
            data_dir,
            node,
            partitions: 32,
            heartbeat_ms: DEFAULT_HEARTBEAT_MS,
            election_ms: DEFAULT_ELECTION_MS,
            policy: watch::channel(Policy::default()).1,
            writes_in_flight: DEFAULT_WRITES_IN_FLIGHT,
            cache_bytes: 32 * 1_024 * 1_024,
            resident_bytes: Some(1 << 30),
            memory_bytes: Some(0),
            join: Vec::new(),
            cluster_name: None,
            join_timeout_ms: 60_000,
            replication: 3,
            await_restore: false,
            peer_listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            peer_advertise: None,
            http_advertise: "127.0.0.1:7700".into(),
            version: env!("CARGO_PKG_VERSION").into(),
            protocols: OLDEST_PEER_PROTOCOL..=PROTOCOL_VERSION,
            auto_finalize: true,
            cluster_keys: vec![Vec::new()],
            peer_tls: None,
            replace_after_ms: 300_000,
            slow_ms: 100,
            zone: None,
            erase_within_s: 86_400,
            compaction_ms: None,
        }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let reject = |text: String| Err(StartError::Setting(text));
        if self.partitions == 0 || self.partitions > PARTITIONS_MAX {
            return reject(format!("cluster.partitions ({}) must be between 1 and {PARTITIONS_MAX}", self.partitions));
        }
        if self.heartbeat_ms == 0 || self.election_ms < 3 * self.heartbeat_ms {
            let (election, heartbeat) = (self.election_ms, self.heartbeat_ms);
            return reject(format!(
                "cluster.election_ms ({election}) must be at least 3 × cluster.heartbeat_ms ({heartbeat})"
            ));
        }
        if self.writes_in_flight == 0 {
            return reject("limits.writes_in_flight (0) must be at least 1".into());
        }
        if !matches!(self.replication, 1 | 3 | 5) {
            return reject(format!("cluster.replication ({}) must be 1, 3 or 5", self.replication));
        }
        Ok(())
    }
}

/// Creates the links of a node from its identity and its peer handler.
pub type LinkFactory = Box<dyn FnOnce(Peer, Arc<dyn PeerHandler>) -> Arc<dyn PeerLink> + Send>;

/// Parts of the environment that tests and simulations replace. Each has a default.
#[derive(Default)]
pub struct Environment {
    /// Creates the links to other nodes. By default they are streams over sockets, as the options say.
    pub link: Option<LinkFactory>,
    /// Where to dial a peer's address. By default that is the address itself.
    pub dial: Option<Dial>,
    /// Opens the log store. By default that is sled.
    pub disk: Option<OpenDisk>,
    /// Opens the state store. By default that is fjall.
    pub state_disk: Option<OpenDisk>,
    /// Runs the store's writer as a task of the runtime, at this pace. By default it has threads of its own, which a disk that
    /// blocks needs. With a pace nothing of the store runs outside the runtime.
    pub pace: Option<DiskPace>,
    /// This machine's wall clock. By default that is the system's.
    pub wall_clock: Option<WallClock>,
    /// The monotonic clock of a simulated machine, which may stand still. By default that is tokio's.
    pub machine: Option<&'static MachineClock>,
    /// How many entries a log grows by before a snapshot is taken. The default is in `limits`. A small number makes snapshots
    /// and purges common in short runs.
    pub snapshot_entries: Option<u64>,
    /// How much of the logs is retained for replicas that are behind, bytes. The default is in `limits`. A small number makes them
    /// need snapshots.
    pub retained_log_bytes: Option<u64>,
    /// How many bytes of the partitions' states are checked at startup. The default is in `limits`.
    pub startup_check_bytes: Option<u64>,
    /// The interval at which the need for a scrub is checked. The default is in `limits`.
    pub scrub_poll: Option<Duration>,
    /// The smallest database that is compacted at startup, or for which compaction is recommended, bytes. The defaults are in `limits`.
    pub compaction_min_bytes: Option<u64>,
    /// Called after each step of a compaction or a migration.
    pub compaction_step: Option<AfterStep>,
    /// Called after each step of an erasure.
    pub erasure_step: Option<AfterErasureStep>,
    /// Called when the process must exit. By default it logs the reason and exits with code 1.
    pub on_fatal: Option<OnFatal>,
    /// Called before each leadership transfer of a partition.
    pub before_transfer: Option<BeforeTransfer>,
}
