//! The cluster's control plane: its members, which of them are alive, which replicas each one hosts, and the steps towards that state.
//!
//! It acts on committed state only: the placement is the desired state, and a group's own membership is the observed state. So a crash at
//! any step loses nothing. The number of timers does not grow with the number of partitions. It relies on [`ReplicaSet`] for replicas and
//! on the links for peers.

mod admin;
mod bootstrap;
mod clock;
mod duplicates;
mod event_reports;
pub(crate) mod extra_peers;
mod fence;
pub(crate) mod fenced_nodes;
mod health_probes;
pub(crate) mod heartbeat;
mod joining;
mod leader_choice;
mod leader_client;
mod leases;
pub(crate) mod local_replicas;
mod long_wait;
pub(crate) mod message;
pub(crate) mod next_step;
pub(crate) mod placement_leader;
mod pressure_reports;
pub(crate) mod protocol_probe;
pub(crate) mod quorum_contact;
pub(crate) mod reachability;
pub(crate) mod reconciler;
mod reconciler_state;
pub(crate) mod registration;
mod repair_driver;
mod server;
pub(crate) mod survivor_report;
mod upgrade;
mod vote_probe;

pub use admin::AdminError;
pub(crate) use bootstrap::respond_while_waiting;
pub(crate) use duplicates::DuplicateSearch;
pub(crate) use joining::{JoinOutcome, JoinParams, join, verify_cluster};
pub(crate) use message::WaitingNode;
pub use quorum_contact::QuorumContact;

use crate::{
    base::{limits::CONTROL_IN_FLIGHT, random::random_u64, time::cluster_time::ClusterTime},
    health::detector::Detector,
    lifecycle::options::{BeforeTransfer, WallClock},
    replicas::{maintenance::spawn_critical, placement_group::PlacementGroup, replica_set::ReplicaSet, role::Role},
    storage::{data_dir, writer::OnFatal},
    transport::interface::PeerLink,
};
use extra_peers::ExtraPeers;
use leases::LeaseTable;
use parking_lot::Mutex;
use quorum_contact::Confirmed;
use reconciler_state::Reconciler;
use rollcall_presence::{JoiningNode, NodeName, PartitionId, Placement, UnixMs, ZoneName};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::JoinHandle,
    time::Instant,
};

/// The parts and settings that the controller is built from.
pub(crate) struct ControllerContext {
    /// This node, as it announces itself.
    pub(crate) this_node: JoiningNode,
    /// Where it keeps its data.
    pub(crate) data_dir: PathBuf,
    /// The id of the cluster.
    pub(crate) cluster_id: String,
    /// How many partitions it has.
    pub(crate) partitions: u16,
    /// The replication factor, if this node bootstraps the cluster.
    pub(crate) replication: u8,
    /// Whether the cluster awaits a restore, if this node bootstraps it.
    pub(crate) await_restore: bool,
    /// Whether this node bootstraps the cluster.
    pub(crate) bootstraps: bool,
    /// Addresses of members to contact.
    pub(crate) join: Vec<String>,
    /// The zone of this node.
    pub(crate) zone: Option<ZoneName>,
    /// How long the replicas of a dead node wait for its return, ms.
    pub(crate) replace_after_ms: u64,
    /// The latency up to which no node is slow, ms; 0 if none ever is.
    pub(crate) slow_ms: u64,
    pub(crate) replica_set: Arc<ReplicaSet>,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) extra_peers: Arc<ExtraPeers>,
    pub(crate) before_transfer: Option<BeforeTransfer>,
    pub(crate) wall_clock: WallClock,
    pub(crate) cluster_time: Arc<ClusterTime>,
    pub(crate) on_fatal: OnFatal,
}

/// This node's part in the cluster's control plane.
pub(crate) struct Controller {
    context: ControllerContext,
    started: Instant,
    /// Distinguishes this process from one that runs a copy of the same data directory.
    nonce: u64,
    leases: Mutex<LeaseTable>,
    /// Wakes the placement leader: a node has resumed its heartbeats, or has started or stopped leading partitions.
    lease_changed: Notify,
    /// Makes the next heartbeat go out at once.
    heartbeat_now: Notify,
    quorum_contact: watch::Sender<QuorumContact>,
    confirmed: watch::Sender<Option<Confirmed>>,
    removed: watch::Sender<bool>,
    /// Whether this node has drained itself in order to stop.
    is_leaving: AtomicBool,
    /// When this node last reported a restore, and whether that one overwrites.
    last_restore_report: Mutex<Option<(Instant, bool)>>,
    request_permits: Semaphore,
    /// Held for writing from the check that a node is a member until it is admitted again. Changes that may remove a
    /// member hold it for reading, so the node cannot be removed in between. A finalization excludes all admissions the same way.
    membership: tokio::sync::RwLock<()>,
    reconciler: Reconciler,
    health: Mutex<Detector>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Controller {
    /// Starts the background tasks.
    pub(crate) fn start(context: ControllerContext) -> Arc<Self> {
        let me = &context.this_node;
        let health = Detector::new(me.name.clone(), me.generation, Duration::from_millis(context.slow_ms));
        let control = Arc::new(Self {
            context,
            started: Instant::now(),
            nonce: random_u64(),
            leases: Mutex::default(),
            lease_changed: Notify::new(),
            heartbeat_now: Notify::new(),
            quorum_contact: watch::Sender::new(QuorumContact::default()),
            confirmed: watch::Sender::new(None),
            removed: watch::Sender::new(false),
            is_leaving: AtomicBool::new(false),
            last_restore_report: Mutex::default(),
            request_permits: Semaphore::new(CONTROL_IN_FLIGHT),
            membership: tokio::sync::RwLock::default(),
            reconciler: Reconciler::default(),
            health: Mutex::new(health),
            tasks: Mutex::default(),
        });
        let on_fatal = &control.context.on_fatal;
        let tasks = vec![
            spawn_critical("the replica manager", on_fatal, Arc::clone(&control).manage_replicas()),
            spawn_critical("the heartbeat task", on_fatal, Arc::clone(&control).send_heartbeats()),
            spawn_critical("the reachability monitor", on_fatal, Arc::clone(&control).monitor_reachability()),
            spawn_critical("the duplicate node monitor", on_fatal, Arc::clone(&control).watch_for_duplicates()),
            spawn_critical("the pressure monitor", on_fatal, Arc::clone(&control).share_pressure()),
            spawn_critical("the health monitor", on_fatal, Arc::clone(&control).probe_peers()),
            spawn_critical("the fence monitor", on_fatal, Arc::clone(&control).watch_for_fence()),
            spawn_critical("the registration task", on_fatal, Arc::clone(&control).register()),
            spawn_critical("the upgrade task", on_fatal, Arc::clone(&control).advance_old_cluster()),
            spawn_critical("the placement leader task", on_fatal, Arc::clone(&control).lead()),
            spawn_critical("the placement reconciler", on_fatal, Arc::clone(&control).run_reconciler()),
        ];
        control.tasks.lock().extend(tasks);
        control
    }

    /// Stops the background tasks.
    pub(crate) fn stop(&self) {
        for task in std::mem::take(&mut *self.tasks.lock()) {
            task.abort();
        }
        self.reconciler.stop();
    }

    pub(crate) fn me(&self) -> &NodeName {
        &self.context.this_node.name
    }

    /// The placement as applied here.
    pub(crate) fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.context.replica_set.placement()
    }

    pub(crate) fn current_placement(&self) -> Arc<Placement> {
        self.placement().borrow().clone()
    }

    pub(crate) fn quorum_contact(&self) -> watch::Receiver<QuorumContact> {
        self.quorum_contact.subscribe()
    }

    /// The current time, as far as this node knows it.
    pub(crate) fn unix_ms(&self) -> UnixMs {
        self.context.cluster_time.unix_ms()
    }

    /// The current time, which advances steadily even if this node's clock jumps. A node without peers trusts its own clock.
    pub(crate) fn steady_unix_ms(&self) -> UnixMs {
        let cluster_time = &self.context.cluster_time;
        if self.current_placement().members.len() > 1 { cluster_time.steady_unix_ms() } else { cluster_time.unix_ms() }
    }

    /// Whether the current time is known from the clocks of a majority.
    pub(crate) fn is_time_synced(&self) -> bool {
        self.context.cluster_time.median().is_some()
    }

    pub(crate) fn is_removed(&self) -> bool {
        *self.removed.borrow()
    }

    /// Becomes `true` when this node learns that it is no longer a member.
    pub(crate) fn removal(&self) -> watch::Receiver<bool> {
        self.removed.subscribe()
    }

    /// Records that this node is no longer a member, also for its next start.
    pub(super) fn record_removal(&self) {
        // It blocks for a moment, once in the life of a node that serves nothing anymore.
        if !self.is_removed()
            && let Err(error) = data_dir::mark_removed(&self.context.data_dir)
        {
            tracing::warn!(%error, "failed to record this node's removal on disk; the next startup checks with the cluster again");
        }
        self.removed.send_replace(true);
    }

    /// The leader of the placement group, as far as this node knows.
    pub(crate) fn placement_leader(&self) -> Option<NodeName> {
        match self.context.replica_set.placement_role() {
            Role::Leader { .. } => Some(self.me().clone()),
            Role::Follower { leader } => leader,
        }
    }

    pub(crate) fn placement_group(&self) -> Option<PlacementGroup> {
        self.context.replica_set.placement_group()
    }

    fn leads_placement(&self) -> bool {
        matches!(self.context.replica_set.placement_role(), Role::Leader { .. })
    }

    /// The partitions that this node leads.
    fn led_partitions(&self) -> Vec<PartitionId> {
        let partitions = self.context.replica_set.partitions().iter();
        let led_partitions = partitions.filter(|partition| matches!(partition.current_role(), Role::Leader { .. }));
        led_partitions.map(|partition| partition.id()).collect()
    }

    /// The Raft ids of all members, by name.
    fn raft_ids(placement: &Placement) -> BTreeMap<&NodeName, u64> {
        placement.members.iter().map(|(name, member)| (name, member.raft_id)).collect()
    }

    /// Time since the start, ms.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether the placement as applied here names this node instance.
    fn is_registered(&self, placement: &Placement) -> bool {
        let me = &self.context.this_node;
        let known = placement.members.get(&me.name);
        known.is_some_and(|member| member.raft_id == me.raft_id && member.generation == me.generation)
    }
}
