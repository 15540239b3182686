//! Connects the parts of the control plane, and starts and stops their tasks.

use super::{
    address_book::AddressBook,
    admin::Admin,
    admission::JoinServer,
    duplicates::DuplicateMonitor,
    event_reports::EventReporter,
    extra_peers::ExtraPeers,
    fence::EpochFence,
    fenced_nodes::FenceMonitor,
    health_probes::{HealthProber, ProbeServer},
    heartbeat::HeartbeatSender,
    identify::IdentityServer,
    leader_client::LeaderClient,
    leader_service::LeaderService,
    local_node::LocalNode,
    local_replicas::ReplicaManager,
    placement_leader::PlacementLeader,
    placement_writer::PlacementWriter,
    pressure_reports::share_pressure,
    quorum_contact::Contact,
    reachability::ReachabilityMonitor,
    reconciler::Reconciler,
    registration::{NewCluster, Registration},
    removal::Removal,
    server::ControlServer,
    survivor::Survivor,
    upgrade::Upgrader,
    verification::{LocalCopy, Verifier},
};
use crate::{
    base::{
        limits::CONTROL_IN_FLIGHT,
        random::random_u64,
        tasks::{OnFatal, spawn_critical},
        time::wall_clock::WallClock,
    },
    health::detector::Detector,
    replicas::{replica_set::ReplicaSet, transfer::BeforeTransfer},
};
use parking_lot::Mutex;
use rollcall_presence::{JoiningNode, NodeName, ZoneName};
use std::{ops::RangeInclusive, path::PathBuf, sync::Arc, time::Duration};
use tokio::{sync::Semaphore, task::JoinHandle};

/// The parts and settings that the control plane is built from.
pub(crate) struct ControlPlaneOptions {
    /// This node, as it announces itself.
    pub(crate) this_node: JoiningNode,
    /// Where it keeps its data.
    pub(crate) data_dir: PathBuf,
    pub(crate) cluster_id: String,
    pub(crate) partitions: u16,
    /// The cluster that this node bootstraps, if it does.
    pub(crate) new_cluster: Option<NewCluster>,
    /// Addresses of members to contact.
    pub(crate) join: Vec<String>,
    /// The name that a joining node must have for the cluster.
    pub(crate) cluster_name: Option<String>,
    /// The protocol versions that this node can serve with.
    pub(crate) protocols: RangeInclusive<u16>,
    pub(crate) copy: Arc<LocalCopy>,
    pub(crate) zone: Option<ZoneName>,
    /// How long the replicas of a dead node wait for its return, ms.
    pub(crate) replace_after_ms: u64,
    /// The latency up to which no node is slow, ms; 0 if none ever is.
    pub(crate) slow_ms: u64,
    pub(crate) replica_set: Arc<ReplicaSet>,
    pub(crate) extra_peers: Arc<ExtraPeers>,
    pub(crate) before_transfer: Option<BeforeTransfer>,
    pub(crate) wall_clock: WallClock,
    pub(crate) on_fatal: OnFatal,
}

/// The parts of a running control plane. No part refers back to this struct.
pub(crate) struct ControlPlane {
    pub(crate) node: Arc<LocalNode>,
    pub(crate) contact: Arc<Contact>,
    pub(crate) removal: Arc<Removal>,
    pub(crate) client: Arc<LeaderClient>,
    pub(crate) server: Arc<ControlServer>,
    pub(crate) admin: Arc<Admin>,
    pub(crate) upgrader: Arc<Upgrader>,
    pub(crate) events: EventReporter,
    pub(crate) survivor: Arc<Survivor>,
    pub(crate) health: Arc<Mutex<Detector>>,
    addresses: Arc<AddressBook>,
    writer: Arc<PlacementWriter>,
    leader: Arc<PlacementLeader>,
    duplicates: Arc<DuplicateMonitor>,
    fence: Arc<Mutex<EpochFence>>,
    reconciler: Arc<Reconciler>,
    tasks: Vec<JoinHandle<()>>,
}

impl ControlPlane {
    pub(crate) fn start(options: ControlPlaneOptions) -> Self {
        let node = LocalNode {
            this_node: options.this_node.clone(),
            cluster_id: options.cluster_id.clone(),
            partitions: options.partitions,
            protocols: options.protocols.clone(),
            replica_set: options.replica_set.clone(),
        };
        let mut control = Self::new(Arc::new(node), &options);
        control.tasks = control.spawn_tasks(options);
        control
    }

    pub(crate) fn stop(&self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.reconciler.stop();
    }

    fn new(node: Arc<LocalNode>, options: &ControlPlaneOptions) -> Self {
        let ControlPlaneOptions { this_node: me, data_dir, wall_clock, on_fatal, .. } = options;
        let health = Detector::new(me.name.clone(), me.generation, Duration::from_millis(options.slow_ms));
        let (health, fence) = (Arc::new(Mutex::new(health)), Arc::new(Mutex::new(EpochFence::default())));
        let contact = Arc::new(Contact::new(node.clone()));
        let removal = Arc::new(Removal::new(data_dir.clone()));
        let addresses = Arc::new(AddressBook { node: node.clone(), extra_peers: options.extra_peers.clone() });
        let survivor = Arc::new(Survivor { node: node.clone(), on_fatal: on_fatal.clone() });
        let writer = Arc::new(PlacementWriter::new(node.clone()));
        let (clock, replace_ms) = (wall_clock.clone(), options.replace_after_ms);
        let leader = Arc::new(PlacementLeader::new(node.clone(), contact.clone(), writer.clone(), clock, replace_ms));
        let service = LeaderService {
            node: node.clone(),
            addresses: addresses.clone(),
            writer: writer.clone(),
            leader: leader.clone(),
            request_permits: Semaphore::new(CONTROL_IN_FLIGHT),
        };
        let client = Arc::new(LeaderClient { node: node.clone(), service });
        let admin = Arc::new(Admin::new(node.clone(), contact.clone(), removal.clone(), client.clone()));
        let upgrader = Arc::new(Upgrader {
            node: node.clone(),
            addresses: addresses.clone(),
            writer: writer.clone(),
            admin: admin.clone(),
        });
        let identity =
            Arc::new(IdentityServer { node: node.clone(), addresses: addresses.clone(), nonce: random_u64() });
        let duplicates = Arc::new(DuplicateMonitor {
            node: node.clone(),
            contact: contact.clone(),
            removal: removal.clone(),
            on_fatal: on_fatal.clone(),
            data_dir: data_dir.clone(),
            join: options.join.clone(),
            identity: identity.clone(),
        });
        let (copy, cluster_name) = (options.copy.clone(), options.cluster_name.clone());
        let server = Arc::new(ControlServer {
            identity,
            probes: ProbeServer { gate: copy.gate.clone(), health: health.clone() },
            joins: JoinServer { client: client.clone(), copy, cluster_name },
            survivor: survivor.clone(),
            verifier: Self::new_verifier(&node, &addresses, &contact, &removal, options),
        });
        let hook = options.before_transfer.clone();
        let reconciler =
            Reconciler::new(node.clone(), contact.clone(), client.clone(), health.clone(), fence.clone(), hook);
        Self {
            events: EventReporter::new(client.clone()),
            reconciler: Arc::new(reconciler),
            tasks: Vec::new(),
            node,
            contact,
            removal,
            client,
            server,
            admin,
            upgrader,
            survivor,
            health,
            addresses,
            writer,
            leader,
            duplicates,
            fence,
        }
    }

    fn new_verifier(
        node: &Arc<LocalNode>,
        addresses: &Arc<AddressBook>,
        contact: &Arc<Contact>,
        removal: &Arc<Removal>,
        options: &ControlPlaneOptions,
    ) -> Arc<Verifier> {
        Arc::new(Verifier {
            copy: options.copy.clone(),
            node: node.clone(),
            addresses: addresses.clone(),
            contact: contact.clone(),
            removal: removal.clone(),
            data_dir: options.data_dir.clone(),
            join: options.join.clone(),
            on_fatal: options.on_fatal.clone(),
        })
    }

    pub(crate) fn verifier(&self) -> &Arc<Verifier> {
        &self.server.verifier
    }

    fn spawn_tasks(&self, options: ControlPlaneOptions) -> Vec<JoinHandle<()>> {
        let ControlPlaneOptions { join, zone, new_cluster, extra_peers, wall_clock, on_fatal, .. } = options;
        let Self { node, contact, removal, addresses, client, .. } = self;
        let replicas = ReplicaManager {
            node: node.clone(),
            contact: contact.clone(),
            removal: removal.clone(),
            addresses: addresses.clone(),
            survivor: self.survivor.clone(),
            extra_peers,
        };
        let heartbeats = HeartbeatSender {
            node: node.clone(),
            contact: contact.clone(),
            removal: removal.clone(),
            client: client.clone(),
            fence: self.fence.clone(),
            wall_clock: wall_clock.clone(),
        };
        let reachability =
            ReachabilityMonitor { node: node.clone(), contact: contact.clone(), removal: removal.clone() };
        let prober = HealthProber { node: node.clone(), health: self.health.clone(), wall_clock };
        let fence_monitor = FenceMonitor { node: node.clone(), removal: removal.clone(), join: join.clone() };
        let registration = Registration {
            node: node.clone(),
            contact: contact.clone(),
            removal: removal.clone(),
            addresses: addresses.clone(),
            writer: self.writer.clone(),
            client: client.clone(),
            admin: self.admin.clone(),
            duplicates: self.duplicates.clone(),
            join,
            zone,
            new_cluster,
        };
        vec![
            spawn_critical("the replica manager", &on_fatal, replicas.run()),
            spawn_critical("the heartbeat task", &on_fatal, heartbeats.run()),
            spawn_critical("the reachability monitor", &on_fatal, reachability.run()),
            spawn_critical("the duplicate node monitor", &on_fatal, self.duplicates.clone().run()),
            spawn_critical("the pressure monitor", &on_fatal, share_pressure(node.clone())),
            spawn_critical("the health monitor", &on_fatal, prober.run()),
            spawn_critical("the fence monitor", &on_fatal, fence_monitor.run()),
            spawn_critical("the peer verifier", &on_fatal, self.verifier().clone().run()),
            spawn_critical("the registration task", &on_fatal, registration.run()),
            spawn_critical(
                "the upgrade task",
                &on_fatal,
                self.upgrader.clone().raise_old_cluster(self.removal.subscribe()),
            ),
            spawn_critical("the placement leader task", &on_fatal, self.leader.clone().run()),
            spawn_critical("the placement reconciler", &on_fatal, self.reconciler.clone().run()),
        ]
    }

    pub(crate) fn skewed_clocks(&self) -> Vec<NodeName> {
        Vec::from_iter(self.leader.skewed_clocks())
    }
}
