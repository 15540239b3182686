//! The cluster's control plane: its members, which of them are alive, which replicas each one keeps, and the steps that get there.
//!
//! It acts on committed state only: the placement says what should be, and a group's own membership says how far it is. So a
//! crash at any step loses nothing. The number of timers does not grow with the number of partitions. It relies on [`Hosting`]
//! for replicas and on the links for peers.

mod admin;
mod answering;
mod asking;
mod clock;
mod duplicates;
mod fence;
pub(crate) mod fenced_nodes;
mod founding;
pub(crate) mod heartbeat;
mod joining;
mod leases;
pub(crate) mod local_replicas;
pub(crate) mod message;
mod newcomers;
pub(crate) mod next_step;
pub(crate) mod placement_board;
pub(crate) mod placement_group;
pub(crate) mod placement_leader;
pub(crate) mod quorum_contact;
pub(crate) mod reachability;
pub(crate) mod reconciler;
pub(crate) mod registration;
mod repairing;

pub use admin::AdminError;
pub(crate) use duplicates::DuplicateSearch;
pub(crate) use founding::answer_while_waiting;
pub(crate) use joining::{Asked, Joined, greet, join};
pub(crate) use message::{Introduced, WaitingNode};
pub use quorum_contact::QuorumContact;

use crate::{
    cluster_time::ClusterTime,
    limits::CONTROL_IN_FLIGHT,
    links::interface::PeerLink,
    options::{HandingOver, WallClock},
    peer_side::NodeSide,
    replicas::{hosting::Hosting, role::Role},
    starting::draw,
    store::{opening, writer::OnFatal},
    upkeep::spawn_vital,
};
use leases::LeaseTable;
use parking_lot::Mutex;
use placement_group::PlacementGroup;
use quorum_contact::Confirmed;
use reconciler::Reconciler;
use rollcall_presence::{JoiningNode, NodeName, PartitionId, Placement, UnixMs, ZoneName};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Weak},
};
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::JoinHandle,
    time::Instant,
};

/// The parts and settings that the controller is built from.
pub(crate) struct Foundation {
    /// This node, as it announces itself.
    pub(crate) about: JoiningNode,
    /// Where it keeps its data.
    pub(crate) data_dir: PathBuf,
    /// The id of the cluster.
    pub(crate) cluster_id: String,
    /// How many partitions it has.
    pub(crate) partitions: u16,
    /// Wanted replicas, if this node bootstraps the cluster.
    pub(crate) replication: u8,
    /// Whether this node bootstraps the cluster.
    pub(crate) founder: bool,
    /// Addresses of members to contact.
    pub(crate) join: Vec<String>,
    /// The zone of this node.
    pub(crate) zone: Option<ZoneName>,
    /// How long the replicas of a dead node wait for its return, ms.
    pub(crate) replace_after_ms: u64,
    pub(crate) hosting: Arc<Hosting>,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) side: Arc<NodeSide>,
    pub(crate) handing_over: Option<HandingOver>,
    pub(crate) wall_clock: WallClock,
    pub(crate) present: Arc<ClusterTime>,
    pub(crate) on_fatal: OnFatal,
}

/// This node's part in the cluster's control plane.
pub(crate) struct Control {
    base: Foundation,
    started: Instant,
    /// Distinguishes this process from one that runs a copy of the same data directory.
    nonce: u64,
    leases: Mutex<LeaseTable>,
    /// Wakes the placement leader: a node's heartbeats have resumed, or has started or stopped leading partitions.
    lease_news: Notify,
    /// Makes the next heartbeat go out at once.
    heartbeat_now: Notify,
    quorum_contact: watch::Sender<QuorumContact>,
    confirmed: watch::Sender<Option<Confirmed>>,
    removed: watch::Sender<bool>,
    room: Semaphore,
    /// Held for writing from the check that a node is a member until it is admitted again. Changes that may remove a
    /// member hold it for reading, so the node cannot be removed in between.
    membership: tokio::sync::RwLock<()>,
    reconciler: Reconciler,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Control {
    /// Starts the background tasks.
    pub(crate) fn start(base: Foundation) -> Arc<Self> {
        let control = Arc::new(Self {
            base,
            started: Instant::now(),
            nonce: draw(),
            leases: Mutex::default(),
            lease_news: Notify::new(),
            heartbeat_now: Notify::new(),
            quorum_contact: watch::Sender::new(QuorumContact::default()),
            confirmed: watch::Sender::new(None),
            removed: watch::Sender::new(false),
            room: Semaphore::new(CONTROL_IN_FLIGHT),
            membership: tokio::sync::RwLock::default(),
            reconciler: Reconciler::default(),
            tasks: Mutex::default(),
        });
        control.base.side.answer_with(&control);
        let on_fatal = &control.base.on_fatal;
        let tasks = vec![
            spawn_vital("the replica manager", on_fatal, Arc::clone(&control).keep_replicas()),
            spawn_vital("the heartbeat task", on_fatal, Arc::clone(&control).send_heartbeats()),
            spawn_vital("the reachability monitor", on_fatal, Arc::clone(&control).watch_reach()),
            spawn_vital("the duplicate node monitor", on_fatal, Arc::clone(&control).watch_for_duplicates()),
            spawn_vital("the fence monitor", on_fatal, Arc::clone(&control).watch_for_fence()),
            spawn_vital("the registration task", on_fatal, Arc::clone(&control).register()),
            spawn_vital("the placement leader task", on_fatal, Arc::clone(&control).lead()),
            spawn_vital("the placement reconciler", on_fatal, Arc::clone(&control).carry_out()),
        ];
        control.tasks.lock().extend(tasks);
        control
    }

    /// Ends the background tasks.
    pub(crate) fn stop(&self) {
        for task in std::mem::take(&mut *self.tasks.lock()) {
            task.abort();
        }
        self.reconciler.stop();
    }

    pub(crate) fn me(&self) -> &NodeName {
        &self.base.about.name
    }

    /// The placement as applied here.
    pub(crate) fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.base.hosting.placement()
    }

    pub(crate) fn placement_now(&self) -> Arc<Placement> {
        self.placement().borrow().clone()
    }

    pub(crate) fn quorum_contact(&self) -> watch::Receiver<QuorumContact> {
        self.quorum_contact.subscribe()
    }

    /// The current time, as far as this node knows it.
    pub(crate) fn unix_ms(&self) -> UnixMs {
        self.base.present.unix_ms()
    }

    /// The current time, which advances steadily even if this node's clock jumps. A node without peers trusts its own clock.
    pub(crate) fn even_unix_ms(&self) -> UnixMs {
        let present = &self.base.present;
        if self.placement_now().members.len() > 1 { present.even_unix_ms() } else { present.unix_ms() }
    }

    /// Whether the current time is known from the clocks of a majority.
    pub(crate) fn knows_time(&self) -> bool {
        self.base.present.middle().is_some()
    }

    pub(crate) fn is_removed(&self) -> bool {
        *self.removed.borrow()
    }

    /// Becomes `true` when this node learns that it is no longer a member.
    pub(crate) fn removal(&self) -> watch::Receiver<bool> {
        self.removed.subscribe()
    }

    /// Records that this node is no longer a member, also for its next start.
    pub(super) fn note_removal(&self) {
        // It blocks for a moment, once in the life of a node that serves nothing anymore.
        if !self.is_removed()
            && let Err(error) = opening::mark_removed(&self.base.data_dir)
        {
            tracing::warn!(%error, "failed to record this node's removal on disk; the next startup checks with the cluster again");
        }
        self.removed.send_replace(true);
    }

    /// The leader of the placement group, as far as this node knows.
    pub(crate) fn placement_leader(&self) -> Option<NodeName> {
        match self.base.hosting.placement_role() {
            Role::Leader { .. } => Some(self.me().clone()),
            Role::Follower { leader } => leader,
        }
    }

    fn placement_group(&self) -> Option<PlacementGroup> {
        self.base.hosting.placement_group()
    }

    fn leads_placement(&self) -> bool {
        matches!(self.base.hosting.placement_role(), Role::Leader { .. })
    }

    /// The partitions that this node leads.
    fn led(&self) -> Vec<PartitionId> {
        let partitions = self.base.hosting.partitions().iter();
        let led = partitions.filter(|partition| matches!(partition.role_now(), Role::Leader { .. }));
        led.map(|partition| partition.id()).collect()
    }

    /// The Raft ids of all members, by name.
    fn ids(placement: &Placement) -> BTreeMap<&NodeName, u64> {
        placement.members.iter().map(|(name, member)| (name, member.raft_id)).collect()
    }

    /// Time since the start, ms.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether the placement as applied here names this node instance.
    fn is_settled(&self, placement: &Placement) -> bool {
        let me = &self.base.about;
        let known = placement.members.get(&me.name);
        known.is_some_and(|member| member.raft_id == me.raft_id && member.generation == me.generation)
    }
}

/// The controller as the peer handler holds it.
pub(crate) type WeakControl = Weak<Control>;
