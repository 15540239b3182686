//! Builds a node from its parts: homes, connections, the sync with homes, and the tasks that run at intervals.
//!
//! The lane and the fan-out exist before the Raft groups, which call them. They start to work here.

use super::{
    alive::AliveUntil,
    delivery::AllNodes,
    draining, grace_pauses,
    lane::{LaneParts, LaneServer},
    last_seen_file::SavedLastSeen,
};
use crate::{
    admin::{rebalance, recent_stats, replica_lag, reporter::Reporter, slow_nodes},
    base::limits::{QUORUM_CHECK_MS, ROOMS_CHECK_MS, TICK_LAG_MAX_MS, TICK_MS},
    edge::{node::Node, rosters::listing::list_groups, sync::HomeSync},
    home::{
        actors::{messages::SupervisorMsg, supervisor::Supervisor},
        effective_settings::EffectiveSettings,
        migration::conversion,
        partition::{HomeConfig, HomePartition},
        raft_group::RaftGroup,
        rooms::recording::Recording,
        storage::expiry,
        subscriptions::fanout::Fanout,
    },
    routing::{
        homes::Homes,
        peers::{PeerLinks, PeerNodes},
    },
    time::clock::Clock,
};
use futures::future::join_all;
use parking_lot::Mutex;
use ractor::{Actor, ActorRef};
use rollcall_cluster::{OnFatal, Pressure, aligned_interval, spawn_critical, spawn_supervised};
use rollcall_presence::NodeInstance;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinHandle;

pub struct NodeParts {
    pub instance: NodeInstance,
    /// The Raft groups of all partitions, in order.
    pub groups: Vec<Arc<dyn RaftGroup>>,
    /// Gets what the groups apply.
    pub fanout: Arc<Fanout>,
    /// Gets what other nodes send.
    pub lane: Arc<LaneServer>,
    /// The links to other nodes.
    pub links: Arc<dyn PeerLinks>,
    pub clock: Arc<dyn Clock>,
    /// The operator's settings for presence.
    pub presence: rollcall_config::Presence,
    pub limits: rollcall_config::Limits,
    /// The visibility and history age that the homes start with.
    pub effective: EffectiveSettings,
    /// When sessions were last seen, as this node knew it when it stopped.
    pub last_seen: SavedLastSeen,
    /// Called with the reason when something fails that all partitions need.
    pub on_fatal: OnFatal,
    /// Until when the partitions were alive before this node started.
    pub alive_until: AliveUntil,
}

/// A running node. Its tasks and actors end with [`stop`](Self::stop).
pub struct AssembledNode {
    pub node: Arc<Node>,
    /// Its reports for operators.
    pub reporter: Arc<Reporter>,
    /// Keeps homes informed about this node's connections and watches.
    pub home_sync: Arc<HomeSync>,
    /// The nodes that its homes send updates to.
    pub nodes: Arc<AllNodes>,
    /// Called with the reason when something fails that all partitions need.
    pub on_fatal: OnFatal,
    supervisor: ActorRef<SupervisorMsg>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl AssembledNode {
    /// Builds a node and starts it.
    ///
    /// # Errors
    /// An actor does not start.
    pub async fn new(parts: NodeParts) -> Result<Self, ractor::SpawnErr> {
        let NodeParts { instance, groups, fanout, lane, links, clock, presence, limits, on_fatal, .. } = parts;
        let config = HomeConfig {
            visibility: parts.effective.visibility,
            session_ttl_ms: presence.session_ttl_ms,
            grace_ms: presence.grace_ms,
            history_age_ms: parts.effective.history_age_ms,
            room_members: limits.room_members,
        };
        let peers = PeerNodes::new(instance, links);
        let partitions: Vec<Arc<HomePartition>> =
            groups.into_iter().map(|group| HomePartition::new(group, config, clock.clone())).collect();
        for home in &partitions {
            fanout.register(home.clone());
            home.restore_alive_until(parts.alive_until.get(&home.id().0).copied().unwrap_or_default());
        }
        for (partition, entries) in parts.last_seen {
            if let Some(home) = partitions.get(usize::from(partition.0)) {
                home.merge_last_seen(entries, false);
            }
        }
        let homes = Homes::new(partitions.clone(), peers.clone());
        let node = Node::new(homes.clone(), clock, presence, limits);
        let (home_sync, reporter) = (node.sync.clone(), Reporter::new(node.clone()));
        config.visibility.into_iter().for_each(|visibility| home_sync.set_visibility(visibility));
        let nodes = AllNodes::new(peers, home_sync.clone(), node.grace.clone(), reporter.batches_sent.clone());
        lane.begin(LaneParts { homes, home_sync: home_sync.clone(), node: node.clone(), reporter: reporter.clone() });
        let (supervisor, ended) = Supervisor::spawn(None, Supervisor, (partitions, nodes.clone())).await?;
        let supervising = async move {
            let _ = ended.await;
            panic!("the supervisor exited unexpectedly");
        };
        let mut tasks = spawn_tasks(&node, &reporter, &on_fatal);
        tasks.push(spawn_critical("supervising partitions", &on_fatal, supervising));
        Ok(Self { node, reporter, home_sync, nodes, on_fatal, supervisor, tasks: Mutex::new(tasks) })
    }

    /// Stops the actors and tasks. The caller must stop the groups and links.
    pub fn stop(&self) {
        // The tasks first: one of them would report the end of the actors as a failure.
        for task in self.tasks.lock().drain(..) {
            task.abort();
        }
        self.supervisor.stop(None);
    }
}

/// Starts the tasks that run for as long as the node.
fn spawn_tasks(node: &Arc<Node>, reporter: &Arc<Reporter>, on_fatal: &OnFatal) -> Vec<JoinHandle<()>> {
    let home_sync = &node.sync;
    let (peers, partitions) = (node.homes.peers(), node.homes.partitions().to_vec());
    let [of_rooms, for_users, for_grace, for_losses, for_lag, for_health] = std::array::from_fn(|_| node.clone());
    let mut tasks = vec![
        spawn_critical("advancing timers", on_fatal, tick(node.clone(), home_sync.clone())),
        spawn_supervised("maintaining rooms", move || maintain_rooms(of_rooms.clone())),
        spawn_supervised("updating room members", move || for_users.rooms.clone().follow_users()),
        spawn_supervised("reading tracked users", move || for_grace.rooms.clone().refresh_tracked_users()),
        spawn_critical("sharing grace pauses", on_fatal, grace_pauses::run(node.clone())),
        spawn_supervised("tracking lost nodes", move || for_losses.rooms.clone().track_node_losses()),
        spawn_supervised("monitoring replica lag", move || replica_lag::monitor(for_lag.clone())),
        spawn_supervised("monitoring slow nodes", move || slow_nodes::monitor(for_health.clone())),
        spawn_critical("sampling statistics", on_fatal, recent_stats::run(reporter.clone())),
        spawn_critical("checking leader leases", on_fatal, check_quorums(node.clone())),
        spawn_critical("watching the placement", on_fatal, follow_placement(node.clone(), peers.clone())),
        spawn_critical("watching quorum connectivity", on_fatal, follow_majority(home_sync.clone(), peers.clone())),
        spawn_critical("converting rows", on_fatal, conversion::convert_rows(partitions.clone())),
        spawn_critical("watching for isolation", on_fatal, draining::watch_isolation(node.clone(), peers.clone())),
        spawn_critical("watching for a drain", on_fatal, draining::watch_drain(node.clone(), peers.clone())),
        spawn_critical("replicating last-seen times", on_fatal, send_last_seen(node.clone())),
        spawn_critical("deleting expired data", on_fatal, {
            let peers = peers.clone();
            async move {
                peers.wait_for_restore().await;
                expiry::drop_expired(partitions).await;
            }
        }),
    ];
    tasks.extend(node.homes.partitions().iter().map(|home| {
        let (sync, partition) = (home_sync.clone(), home.id());
        let listing = async move { list_groups(&sync.homes, &sync.directory, partition).await };
        spawn_critical("listing group members", on_fatal, listing)
    }));
    tasks.push(spawn_critical("renewing group leases", on_fatal, home_sync.clone().renew_group_leases()));
    let rooms = node.rooms.clone();
    let sync = rooms.sync.clone();
    let recording = Arc::new(Recording {
        partitions: node.homes.partitions().len() as u16,
        read_users: Arc::new(move |users| {
            let sync = sync.clone();
            Box::pin(async move {
                Some(
                    sync.subscribe_private(&users)
                        .await
                        .ok()?
                        .into_iter()
                        .map(|it| Arc::unwrap_or_clone(it.snapshot))
                        .collect(),
                )
            })
        }),
        fresh_nodes: Box::new(move || rooms.nodes_for_fresh_read()),
    });
    tasks.extend(node.homes.partitions().iter().map(|home| {
        let (recording, home) = (recording.clone(), home.clone());
        spawn_supervised("recording the occupants of rooms", move || recording.clone().record_occupancy(home.clone()))
    }));
    tasks
}

/// Checks at intervals whether each partition can receive liveness signals.
async fn check_quorums(node: Arc<Node>) {
    let mut ticks = aligned_interval(Duration::from_millis(QUORUM_CHECK_MS));
    loop {
        ticks.tick().await;
        let checks =
            node.homes.partitions().iter().map(|p| p.guard_async("checking the leader lease", p.check_quorum()));
        join_all(checks).await;
    }
}

/// Advances the timers of every partition and of the sync with homes.
async fn tick(node: Arc<Node>, home_sync: Arc<HomeSync>) {
    let mut ticks = aligned_interval(Duration::from_millis(TICK_MS));
    loop {
        let is_lagging = ticks.tick().await.elapsed() > Duration::from_millis(TICK_LAG_MAX_MS);
        node.gate.adapt(is_lagging);
        node.gate.update_partitions(|partition| home_sync.is_cut_off(partition));
        node.grace.tick(*node.homes.peers().links().reaches_majority().borrow(), node.clock.monotonic_ms());
        node.lost.report_due();
        let is_stalled = node.client_stalls.holds_timers();
        node.grace.set_clients_stalled(is_stalled, node.clock.monotonic_ms());
        // The next tick of a partition is then late, which moves its deadlines.
        if !is_stalled {
            node.homes.partitions().iter().for_each(|p| p.guard("advancing timers", || p.tick()));
        }
        node.homes.backup_sections().drop_idle();
        node.registry.delivered.tick(node.clock.monotonic_ms());
        // Postponing this saves CPU time, but keeps the memory of closed connections.
        if !is_lagging || node.homes.peers().links().memory().pressure() != Pressure::Normal {
            node.watches.tick();
        }
        rebalance::tick(&node);
        home_sync.tick();
    }
}

/// Maintains the rooms of this node at intervals.
async fn maintain_rooms(node: Arc<Node>) {
    let mut ticks = aligned_interval(Duration::from_millis(ROOMS_CHECK_MS));
    loop {
        ticks.tick().await;
        node.rooms.tick();
    }
}

/// Makes all homes look for sessions without a connection, whenever a member was added, removed or declared dead.
async fn follow_placement(node: Arc<Node>, peers: Arc<PeerNodes>) {
    let mut placement = peers.links().placement();
    let mut known = peers.live();
    while placement.changed().await.is_ok() {
        placement.borrow_and_update();
        let now = peers.live();
        if now != known {
            known = now;
            node.homes.partitions().iter().for_each(|p| p.sweep());
        }
    }
}

/// Notifies the sync whenever this node gains or loses contact with a majority. Without a majority, its presences may be stale.
async fn follow_majority(home_sync: Arc<HomeSync>, peers: Arc<PeerNodes>) {
    let mut reaches_majority = peers.links().reaches_majority();
    let mut known = true;
    loop {
        let now = *reaches_majority.borrow_and_update();
        if now != known {
            known = now;
            home_sync.set_reaches_majority(now);
        }
        if reaches_majority.changed().await.is_err() {
            return;
        }
    }
}

/// Periodically tells the replicas of the partitions that this node leads until when those were alive.
async fn send_last_seen(node: Arc<Node>) {
    let mut ticks = aligned_interval(Duration::from_millis(crate::base::limits::LAST_SEEN_INTERVAL_MS));
    loop {
        ticks.tick().await;
        node.homes.replicate_last_seen().await;
    }
}
