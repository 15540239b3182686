//! A home in a cluster of one node, with a clock that the test moves.
#![allow(dead_code, reason = "each test file uses a part of it")]

pub mod observed;

use ractor::{Actor, ActorRef};
use rollcall_cluster::{Cluster, Environment, NoPresence, Options};
use rollcall_node::{
    home::{
        actors::{messages::PartitionMsg, partition_actor::PartitionActor},
        partition::{HomeConfig, HomePartition, Nodes},
        raft_group::RaftGroup,
        subscriptions::fanout::Fanout,
    },
    requests::{request::serve, writes::Write},
    time::clock::Clock,
    wire::{leader_term::LeaderTerm, message::SessionSeen, update::UpdateBatch},
};
use rollcall_presence::{
    Activity, Device, Intent, ManualStatus, Meta, NodeInstance, NodeName, PartitionId, SessionId, SessionSpec,
    StatusWrite, UnixMs, UserId,
};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

pub const DEADLINE: Duration = Duration::from_secs(20);

/// A clock that stands still until the test moves it.
#[derive(Default)]
pub struct ManualClock {
    passed_ms: AtomicU64,
    /// How far the wall clock is ahead of the correct time. It wraps, so that a clock can be behind, too.
    pub ahead_ms: AtomicU64,
    /// Whether no other node confirms the clock.
    pub is_unsure: AtomicBool,
    /// How often the clock was checked for confirmation.
    pub checks: AtomicU32,
}

impl Clock for ManualClock {
    fn unix_ms(&self) -> UnixMs {
        (1_700_000_000_000 + self.monotonic_ms()).wrapping_add(self.ahead_ms.load(Ordering::Relaxed))
    }

    fn is_confirmed(&self) -> bool {
        self.checks.fetch_add(1, Ordering::Relaxed);
        !self.is_unsure.load(Ordering::Relaxed)
    }

    fn monotonic_ms(&self) -> u64 {
        self.passed_ms.load(Ordering::Relaxed)
    }
}

/// The nodes of a cluster in which no node holds a socket.
struct NoPeers(NodeInstance, Replicated);

/// The last-seen times that were sent to replicas.
type Replicated = Arc<Mutex<Vec<SessionSeen>>>;

fn no_peers(replicated: &Replicated) -> Arc<dyn Nodes> {
    Arc::new(NoPeers(NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 }, replicated.clone()))
}

impl Nodes for NoPeers {
    fn this(&self) -> &NodeInstance {
        &self.0
    }

    fn send(&self, _: &NodeInstance, _: UpdateBatch) {}

    fn replicate(&self, _: PartitionId, last_seen: Vec<SessionSeen>) {
        self.1.lock().unwrap().extend(last_seen);
    }

    fn reachable(&self) -> Vec<NodeInstance> {
        Vec::new()
    }

    fn live(&self) -> Vec<NodeInstance> {
        Vec::new()
    }

    fn is_live(&self, _: &NodeInstance) -> bool {
        false
    }

    fn is_member(&self, _: &NodeInstance) -> bool {
        false
    }

    fn is_current_incarnation(&self, _: &NodeInstance) -> bool {
        false
    }

    fn term_started(&self, _: PartitionId, _: &LeaderTerm) {}
}

/// Waits for a condition, at most until the deadline.
pub async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let met = async {
        while !condition().await {
            tokio::task::yield_now().await;
        }
    };
    assert!(tokio::time::timeout(DEADLINE, met).await.is_ok(), "never: {what}");
}

pub async fn write(home: &Arc<HomePartition>, user: &UserId, intent: Intent) {
    let write = async {
        while serve(home, None, Write { user: user.clone(), intent: intent.clone(), key: None }).await.is_err() {
            tokio::task::yield_now().await; // the partition has no home yet
        }
    };
    tokio::time::timeout(DEADLINE, write).await.unwrap();
}

/// A home, and the cluster and clock that it needs.
pub struct SingleHome {
    pub home: Arc<HomePartition>,
    pub cluster: Arc<Cluster>,
    pub hands: Arc<ManualClock>,
    pub fanout: Arc<Fanout>,
    pub replicated: Replicated,
    config: HomeConfig,
    actor: ActorRef<PartitionMsg>,
    _folder: tempfile::TempDir,
}

impl SingleHome {
    /// Starts a home with these rules. The cluster keeps history for the same time.
    pub async fn start(config: HomeConfig) -> Self {
        Self::start_within(config, Arc::default(), Environment::default()).await
    }

    /// The same, but the cluster uses the same clock as the home.
    pub async fn start_with_one_clock(config: HomeConfig) -> Self {
        let hands: Arc<ManualClock> = Arc::default();
        let shown = hands.clone();
        let surroundings =
            Environment { wall_clock: Some(Arc::new(move || shown.unix_ms())), ..Environment::default() };
        Self::start_within(config, hands, surroundings).await
    }

    async fn start_within(config: HomeConfig, hands: Arc<ManualClock>, surroundings: Environment) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut options = Options::new(folder.path().join("data"), NodeName::new("n1").unwrap());
        options.partitions = 1;
        let policy = rollcall_presence::Policy { history_age_ms: config.history_age_ms, ..Default::default() };
        options.policy = tokio::sync::watch::channel(policy).1;
        let fanout = Arc::new(Fanout::default());
        let cluster = Cluster::start_with(options, fanout.clone(), Arc::new(NoPresence), surroundings).await.unwrap();
        let group = cluster.partition(PartitionId(0)).clone();
        let home = HomePartition::new(group, config, hands.clone());
        fanout.register(home.clone());
        let replicated = Replicated::default();
        let (actor, _) =
            PartitionActor::spawn(None, PartitionActor, (home.clone(), no_peers(&replicated))).await.unwrap();
        Self { home, cluster, hands, fanout, replicated, config, actor, _folder: folder }
    }

    /// Replaces the home by a new one for the same users, after `prepare` was called with it.
    pub async fn take_over(&mut self, group: Arc<dyn RaftGroup>, prepare: impl FnOnce(&Arc<HomePartition>)) {
        self.settle().await;
        self.home = HomePartition::new(group, self.config, self.hands.clone());
        self.fanout.register(self.home.clone());
        prepare(&self.home);
        (self.actor, _) =
            PartitionActor::spawn(None, PartitionActor, (self.home.clone(), no_peers(&self.replicated))).await.unwrap();
    }

    /// Stops the partition's actor once it has finished its current work.
    pub async fn settle(&self) {
        self.actor.stop_and_wait(None, Some(DEADLINE)).await.unwrap();
    }

    /// Moves the clock forward.
    pub fn advance(&self, ms: u64) {
        self.hands.passed_ms.fetch_add(ms, Ordering::Relaxed);
    }

    pub async fn stop(self) {
        self.actor.stop(None);
        self.cluster.stop().await;
    }
}

/// An intent that opens an HTTP session.
pub fn open() -> Intent {
    open_as(SessionId::new("a-session").unwrap())
}

/// The same, for a session with this id.
pub fn open_as(session: SessionId) -> Intent {
    SessionSpec::Http(session, Device::new("web").unwrap(), Activity::Active.into()).into()
}

/// An intent that changes the manual status, which adds an entry to the history.
pub fn status(expires_in_s: u64) -> Intent {
    let (status, meta) = (ManualStatus::Dnd, Meta::empty());
    Intent::PutStatus(StatusWrite::new(status, None, meta, Some(expires_in_s)))
}
