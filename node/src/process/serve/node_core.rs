//! A node without its listeners: the cluster layer, the homes and the presence service, and the order in which they start and stop.
//!
//! The server adds HTTP and reloading to it. The simulation runs it as it is.

use super::error::ServeError;
use crate::{
    admin::{
        backups::awaited_restore,
        cluster_settings::{self, ClusterSettings, ClusterSettingsParts, LocalSettings, WrittenLimits},
        stats_sources::StatsSources,
        status::ClusterView,
    },
    base::limits::{RECONNECT_JITTER_MS, TICK_MS},
    edge::node::Node,
    home::{effective_settings::EffectiveSettings, raft_group::RaftGroup, subscriptions::fanout::Fanout},
    process::{
        alive,
        assembly::{AssembledNode, NodeParts},
        cluster_links::ClusterLinks,
        guest_expiry,
        lane::LaneServer,
        last_seen_file, readmission,
        service::NodeService,
        upgrade,
    },
    time::clock::{Clock, ClusterClock, MonotonicClock},
    webhooks::{self, Webhooks},
};
use futures::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use rollcall_api::{Api, Keys, TokenClock, service::GoodbyeReason};
use rollcall_cluster::{Cluster, Environment, Observer, Options, Role, StartError, exit_process, spawn_supervised};
use rollcall_config::Settings;
use rollcall_presence::{NodeInstance, Outcome, PartitionId};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{sleep, timeout},
};

/// How long a starting node waits for its partitions to have homes before it reports that it is ready, ms: a few elections.
const HOMES_WAIT_MS: u64 = 10_000;
/// How long clients may take to leave after they were notified that the node stops, ms.
const LEAVE_MS: u64 = 3_000;
/// How long a stopping node tries to transfer its partitions, ms. A leadership transfer takes milliseconds, and clients wait for it.
const LEADERSHIP_TRANSFER_MS: u64 = 5_000;
/// How long a stopping node still responds to other nodes that it is no longer the home, ms. If the link ended at once, a write that
/// another node has just sent would have an unknown outcome. The others learn the new leader within a few heartbeats.
const LINGER_MS: u64 = 500;

/// What a simulation passes in, beyond the cluster layer's [`Environment`].
#[derive(Default)]
pub struct Instruments {
    /// Gets every applied entry before the node publishes it.
    pub observer: Option<Arc<dyn Observer>>,
    /// Replaces the machine's monotonic clock.
    pub monotonic_clock: Option<MonotonicClock>,
}

impl Instruments {
    /// The observer of the cluster layer, given the node's own.
    fn observer_before(&self, own: Arc<dyn Observer>) -> Arc<dyn Observer> {
        match &self.observer {
            Some(first) => Arc::new(Observers([first.clone(), own])),
            None => own,
        }
    }
}

struct Observers([Arc<dyn Observer>; 2]);

impl Observer for Observers {
    fn applied(&self, partition: PartitionId, term: u64, outcomes: &[Arc<Outcome>]) {
        self.0.iter().for_each(|observer| observer.applied(partition, term, outcomes));
    }
}

/// A node without its listeners. After [`start`](Self::start), call [`wait_ready`](Self::wait_ready) and
/// [`admit_clients`](Self::admit_clients).
pub struct NodeCore {
    pub(super) cluster: Arc<Cluster>,
    pub(super) assembled: AssembledNode,
    pub(super) keys: Arc<Keys>,
    pub(super) cluster_settings: Arc<ClusterSettings>,
    data_dir: PathBuf,
    /// The advertised addresses for clients and for peers.
    addresses: (String, String),
    tasks: Mutex<Vec<JoinHandle<()>>>,
    /// Stops the cluster layer when awaited. It outlives a canceled caller, because openraft panics if a shutdown is dropped halfway.
    stop_cluster: Shared<BoxFuture<'static, ()>>,
}

impl NodeCore {
    /// Starts the cluster layer, and the node on top of it. It rejects clients for now.
    ///
    /// # Errors
    /// The store, the groups or the actors do not start.
    pub async fn start(
        settings: &Settings,
        written_limits: WrittenLimits,
        options: Options,
        keys: Keys,
        environment: Environment,
        instruments: Instruments,
    ) -> Result<Self, ServeError> {
        let (http, peer) = (options.http_advertise.clone(), options.peer_advertise.clone());
        let (cluster, assembled, keys, cluster_settings) =
            assemble(settings, written_limits, options, keys, environment, instruments).await?;
        assembled.node.admission.set_drain_delay_ms(settings.http.shutdown_delay_ms);
        assembled.node.admission.set_starting(true);
        let addresses = (http, peer.unwrap_or_else(|| cluster.peer_addr().to_string()));
        let (data_dir, tasks) = (settings.node.data_dir.clone(), Mutex::new(vec![cluster_settings.spawn()]));
        let guests =
            guest_expiry::spawn(&settings.retention, &assembled.node, cluster.clone(), cluster_settings.clone());
        tasks.lock().extend(guests);
        tasks.lock().push(upgrade::monitor(&cluster, &assembled.node));
        let stopping = Arc::clone(&cluster);
        let stop_cluster = async move { stopping.stop().await }.boxed().shared();
        Ok(Self { cluster, assembled, keys, cluster_settings, data_dir, addresses, tasks, stop_cluster })
    }

    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    pub(super) fn node(&self) -> &Arc<Node> {
        &self.assembled.node
    }

    pub fn service(&self) -> NodeService {
        let (http, peer) = self.addresses.clone();
        let view =
            ClusterView::new(self.assembled.reporter.clone(), self.cluster.identity().cluster_id.clone(), http, peer);
        NodeService::new(self.node().clone(), view.with_data_dir(self.data_dir.clone()), self.cluster.clone())
    }

    /// Adds the server's requests, webhooks and disk to the statistics of the node.
    pub(super) fn set_stats_sources(&self, api: &Api, webhooks: Arc<Webhooks>) {
        let node = Arc::downgrade(self.node());
        let webhooks = Box::new(move || {
            node.upgrade().map(|node| webhooks.stats(&node.homes, node.clock.unix_ms())).unwrap_or_default()
        });
        self.assembled.reporter.sources.get_or_init(|| StatsSources {
            data_dir: self.data_dir.clone(),
            requests: api.client_requests(),
            callers: api.callers().clone(),
            webhooks,
        });
    }

    /// Makes [`stop`](Self::stop) abort these tasks too.
    pub(super) fn adopt(&self, tasks: impl IntoIterator<Item = JoinHandle<()>>) {
        self.tasks.lock().extend(tasks);
    }

    /// Waits for a limited time until the partitions have homes.
    ///
    /// # Errors
    /// This node was removed from the cluster. It has stopped then.
    pub async fn wait_ready(&self) -> Result<(), ServeError> {
        if self.cluster.identity().is_readmitted {
            let raising = readmission::raise_versions(self.node().homes.clone(), self.data_dir.clone());
            let mut raising = rollcall_cluster::spawn_boxed(raising);
            // Clients that connect earlier keep low versions until their next change.
            if timeout(Duration::from_millis(HOMES_WAIT_MS), &mut raising).await.is_err() {
                self.adopt([raising]);
            }
        }
        if wait_ready(self.node(), &self.cluster, &self.cluster_settings).await {
            return Ok(());
        }
        self.stop().await;
        Err(StartError::Removed(self.data_dir.clone()).into())
    }

    /// Registers the webhooks and starts to post. Call it before clients are admitted, so that no change precedes the registration.
    pub async fn start_webhooks(&self, webhooks: &Webhooks) {
        let node = self.node();
        let context =
            webhooks::Context { clock: node.clock.clone(), homes: node.homes.clone(), warnings: node.warnings.clone() };
        self.adopt(webhooks.start(&Arc::new(context)).await);
    }

    /// Starts to serve clients.
    pub fn admit_clients(&self) {
        let node = self.node().clone();
        awaited_restore::update_warning(&node);
        self.adopt([rollcall_cluster::spawn_boxed(awaited_restore::maintain_warning(node))]);
        self.node().admission.set_starting(false);
        let (file, homes) = (self.data_dir.join(alive::FILE), self.node().homes.clone());
        self.adopt([spawn_supervised("updating the alive-until file", move || {
            alive::run(file.clone(), homes.clone())
        })]);
        last_seen_file::remove(&self.data_dir.join(last_seen_file::FILE));
    }

    /// The first step of an orderly shutdown: makes other nodes the homes of this node's partitions.
    pub async fn transfer_leadership(&self) {
        if !self.cluster.leave(Duration::from_millis(LEADERSHIP_TRANSFER_MS)).await {
            tracing::warn!("this node still leads partitions; other nodes will elect new leaders");
        }
    }

    /// The second step: disconnects clients, waits for the requests `in_flight`, and stops.
    pub async fn shut_down(&self, in_flight: impl Future) {
        let node = self.node();
        // If there are other nodes, clients can go there at once. Otherwise they must wait until this node is back.
        let is_alone = self.cluster.placement().borrow().members.len() <= 1;
        let reason = if is_alone { GoodbyeReason::Shutdown } else { GoodbyeReason::Drain };
        node.rooms.withdraw_counted_members().await;
        node.registry.goodbye_all(reason, || rand::random_range(0..RECONNECT_JITTER_MS));
        let left = async {
            while !node.registry.have_all_ended() {
                sleep(Duration::from_millis(TICK_MS)).await;
            }
        };
        if timeout(Duration::from_millis(LEAVE_MS), left).await.is_err() {
            tracing::warn!(connections = node.registry.count(), "closing connections that did not disconnect in time");
        }
        node.polls.stop_waiting();
        // No time limit here, since the API has its own. Requests in flight still need the actors.
        let linger = sleep(Duration::from_millis(if is_alone { 0 } else { LINGER_MS }));
        tokio::join!(in_flight, linger);
        if let Err(error) = last_seen_file::write(&self.data_dir.join(last_seen_file::FILE), &node.homes).await {
            tracing::warn!(%error, "cannot write the last-heard file; last_seen may be less accurate");
        }
        self.stop().await;
    }

    /// Ends the tasks, the actors, the groups and the store, without notice to clients.
    pub async fn stop(&self) {
        self.assembled.stop();
        self.tasks.lock().drain(..).for_each(|task| task.abort());
        self.stop_cluster.clone().await;
    }
}

/// Starts the cluster with the Raft groups of this node, and builds the node on top of them.
async fn assemble(
    settings: &Settings,
    written_limits: WrittenLimits,
    options: Options,
    keys: Keys,
    surroundings: Environment,
    instruments: Instruments,
) -> Result<(Arc<Cluster>, AssembledNode, Arc<Keys>, Arc<ClusterSettings>), ServeError> {
    let policy = watch::Sender::new(cluster_settings::initial_policy(&settings.limits));
    let cluster_keys = options.cluster_keys.clone();
    let options = Options { policy: policy.subscribe(), ..options };
    let (fanout, lane) = (Arc::new(Fanout::default()), Arc::new(LaneServer::default()));
    let on_fatal = surroundings.on_fatal.clone().unwrap_or_else(exit_process);
    let (before_transfer, fatal) = (Some(lane.transfer_hook()), Some(on_fatal.clone()));
    let surroundings = Environment { before_transfer, on_fatal: fatal, ..surroundings };
    let observer = instruments.observer_before(fanout.clone());
    let cluster = Cluster::start_with(options, observer, lane.clone(), surroundings).await?;
    let clock: Arc<dyn Clock> = Arc::new(ClusterClock::new(cluster.clone(), instruments.monotonic_clock));
    let identity = cluster.identity();
    let groups = (0..cluster.partitions()).map(|p| cluster.partition(PartitionId(p)).clone() as Arc<dyn RaftGroup>);
    let parts = NodeParts {
        instance: NodeInstance { node: identity.node.clone(), generation: identity.generation },
        groups: groups.collect(),
        fanout,
        lane: lane.clone(),
        links: ClusterLinks::new(cluster.clone()),
        clock,
        presence: settings.presence.clone(),
        limits: settings.limits.clone(),
        effective: EffectiveSettings::initial(settings.presence.visibility),
        last_seen: last_seen_file::read(&settings.node.data_dir.join(last_seen_file::FILE)),
        on_fatal,
        alive_until: alive::read(&settings.node.data_dir.join(alive::FILE)),
    };
    let assembled = AssembledNode::new(parts).await?;
    if identity.is_first_start {
        assembled.node.grace.set_first_start();
    }
    let present = cluster.clone();
    let keys = keys.with_warnings(assembled.node.warnings.clone());
    let keys = Arc::new(keys.with_clock(TokenClock::new(move || present.steady_unix_ms())));
    let local = LocalSettings::new(settings.clone(), identity.clone(), keys.clone(), cluster_keys);
    let (node, home_sync) = (assembled.node.clone(), assembled.home_sync.clone());
    let cluster_settings =
        ClusterSettings::new(ClusterSettingsParts { local, written_limits, node, home_sync, policy });
    lane.begin_settings(&cluster_settings);
    Ok((cluster, assembled, keys, cluster_settings))
}

/// Waits until every partition has a home and the placement has a leader, so that the commands in the welcome text work and the first
/// status is correct. The wait is limited: a node that waits for others still reports where it listens. Returns `false` if the cluster
/// says that this node was removed.
async fn wait_ready(node: &Node, cluster: &Cluster, cluster_settings: &ClusterSettings) -> bool {
    let mut removal = cluster.removal();
    let found = async {
        for partition in node.homes.partitions() {
            let known = |role: &Role| !matches!(role, Role::Follower { leader: None });
            // A group that has ended will not get a home.
            let _ = partition.group().role().wait_for(known).await;
        }
        let _ = cluster.quorum_contact().wait_for(|quorum_contact| quorum_contact.confirmed).await;
        upgrade::wait_for_protocol(cluster).await;
        cluster_settings.exchanged().await;
    };
    tokio::select! {
        _ = removal.wait_for(|removed| *removed) => return false,
        found = tokio::time::timeout(Duration::from_millis(HOMES_WAIT_MS), found) => if found.is_err() {
            tracing::warn!("some partitions or the placement group have no leader yet");
        },
    }
    true
}
