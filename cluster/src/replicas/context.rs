//! The parts and settings that all replicas of a node share.

use crate::{
    base::time::{clock_jumps::ClockJumps, cluster_time::ClusterTime},
    health::capacity::Capacity,
    raft::{gate::Gate, observer::Observer},
    state::resident::budget::ResidentBudget,
    storage::{disk::Disks, writer::Writer},
    transport::{flow::budget::Budgets, interface::PeerLink},
};
use openraft::Config;
use rollcall_presence::{NodeName, Policy};
use std::sync::Arc;
use tokio::sync::watch;

/// What all replicas of this node share.
pub(crate) struct ReplicaContext {
    pub(crate) node: NodeName,
    pub(crate) raft_id: u64,
    pub(crate) generation: u64,
    /// While the placement has an older protocol version, this node takes the role of the leader in no group.
    pub(crate) oldest_protocol: u16,
    pub(crate) clock_jumps: Arc<ClockJumps>,
    pub(crate) disks: Disks,
    pub(crate) writer: Arc<Writer>,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) budgets: Arc<Budgets>,
    pub(crate) gate: Arc<Gate>,
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) config: Arc<Config>,
    pub(crate) policy: watch::Receiver<Policy>,
    /// The memory that the resident users of all replicas share.
    pub(crate) resident: ResidentBudget,
    pub(crate) writes_in_flight: usize,
    pub(crate) cluster_time: Arc<ClusterTime>,
    pub(crate) health: watch::Receiver<bool>,
    pub(crate) capacity: Capacity,
}
