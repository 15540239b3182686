//! The parts of the client's node, from which connections and requests take the features that they use.

pub(crate) mod admission;
pub(crate) mod gateways;
pub(crate) mod lost;
mod mass_drops;
pub(crate) mod moved;
pub(crate) mod surplus;

use self::{admission::Admission, gateways::Gateways, lost::LostConnections, surplus::Surplus};
use super::{
    polling::Polls,
    registry::connections::{ConnectionLimits, ConnectionRegistry},
    rooms::Rooms,
    rosters::directory::GroupDirectory,
    sync::HomeSync,
    watches::subscribe::Watches,
};
use crate::{
    base::limits::{FULL_RETRY_AFTER_MS, TURNS_PER_WORKER},
    routing::homes::Homes,
    time::{client_stalls::ClientStalls, clock::Clock, grace_clock::GraceClock},
};
use rollcall_api::{admission::gate::Gate, service::ServiceError, warnings::Warnings};
use rollcall_cluster::Pressure;
use std::sync::Arc;
use tokio::runtime::Handle;

/// The client's node.
pub struct Node {
    pub clock: Arc<dyn Clock>,
    /// The operator's settings for presence.
    pub presence: rollcall_config::Presence,
    pub limits: rollcall_config::Limits,
    /// Finds the home of each user.
    pub homes: Arc<Homes>,
    pub registry: Arc<ConnectionRegistry>,
    /// Decides whether this node accepts new connections.
    pub admission: Admission,
    /// Admits the costly steps of connections.
    pub gate: Arc<Gate>,
    /// Measures grace periods.
    pub grace: Arc<GraceClock>,
    /// The conditions that this node reports to operators.
    pub warnings: Warnings,
    /// The runtime of Raft and the homes.
    pub(crate) runtime: Handle,
    pub(crate) client_stalls: ClientStalls,
    pub(crate) sync: Arc<HomeSync>,
    pub(crate) lost: LostConnections,
    pub(crate) surplus: parking_lot::Mutex<Surplus>,
    pub(crate) watches: Watches,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) gateways: Gateways,
    pub(crate) polls: Arc<Polls>,
}

impl Node {
    pub(crate) fn new(
        homes: Arc<Homes>,
        clock: Arc<dyn Clock>,
        presence: rollcall_config::Presence,
        limits: rollcall_config::Limits,
    ) -> Arc<Self> {
        let (this, count) = (homes.peers().this(), u16::try_from(homes.partitions().len()).unwrap_or(u16::MAX));
        let registry = ConnectionRegistry::new(this.clone(), connection_limits(&limits), count, clock.clone());
        let grace = Arc::new(GraceClock::new(this, presence.grace_ms, clock.monotonic_ms()));
        let directory = GroupDirectory::new(clock.clone(), count, limits.roster);
        let rooms = Arc::new_cyclic(|rooms| Rooms {
            sync: HomeSync::new(
                homes.clone(),
                registry.clone(),
                directory,
                clock.clone(),
                Rooms::announcer(rooms.clone()),
            ),
            clock: clock.clone(),
            homes: homes.clone(),
            registry: registry.clone(),
            grace: grace.clone(),
            grace_ms: presence.grace_ms,
            rooms_max: limits.rooms,
            observed_max: limits.observed_rooms,
            node_losses: Default::default(),
            is_stopping: false.into(),
        });
        let turns = TURNS_PER_WORKER * Handle::current().metrics().num_workers();
        Arc::new(Self {
            lost: LostConnections::new(clock.clone(), homes.clone(), presence.grace_ms),
            watches: Watches::new(rooms.sync.clone()),
            sync: rooms.sync.clone(),
            rooms,
            runtime: Handle::current(),
            client_stalls: ClientStalls::default(),
            surplus: Default::default(),
            gateways: Gateways::default(),
            polls: Polls::new(homes.peers().clone(), &limits),
            admission: Admission::default(),
            gate: Gate::new(turns, limits.connects_in_flight, count, homes.missed.clone()),
            warnings: Warnings::default(),
            clock,
            presence,
            limits,
            homes,
            registry,
            grace,
        })
    }

    /// Admits a connection, a watch or a room join. What a client `restores` after a reconnect is admitted for longer.
    pub(crate) fn admit_growth(&self, restores: bool) -> Result<(), ServiceError> {
        if self.homes.peers().links().memory().pressure() < if restores { Pressure::Exhausted } else { Pressure::Full }
        {
            return Ok(());
        }
        let why = "this node has reached its memory limit (limits.memory_bytes); retry later, or use another node";
        Err(ServiceError::Unavailable { why, after_ms: FULL_RETRY_AFTER_MS })
    }
}

/// How many connections there may be, and how much they may watch.
fn connection_limits(limits: &rollcall_config::Limits) -> ConnectionLimits {
    // A client may reconnect before its old connection is noticed as dead. Both then have all of its watches.
    let watches_of_two = limits.watches.saturating_add(limits.contacts).saturating_mul(2);
    ConnectionLimits {
        node: limits.connections,
        user: limits.connections_per_user,
        watches_of_user: limits.watches_per_user.max(watches_of_two),
    }
}
