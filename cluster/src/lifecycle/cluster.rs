//! A running node of the cluster: its partitions over one store, its links, and its part in the placement.

use super::{
    options::{Environment, Options},
    startup::{self, NodeIdentity, Started},
};
use crate::{
    base::{limits::FORMER_PEERS_WAIT, pressure::Pressure},
    health::{capacity::MemoryUsage, report::HealthStats},
    membership::{AdminError, QuorumContact, control_plane::ControlPlane, verification::PeerFindings},
    raft::observer::Observer,
    recovery::{
        repair::{RepairError, RepairPlan, driver::RepairDriver},
        scrub::CompactionAdvice,
    },
    replicas::{partition::Partition, replica_set::ReplicaSet, stats::ReplicationStats},
    storage::erasure::pending::ErasureStatus,
    storage::{
        disk::Disks,
        lock::DirectoryLock,
        reserve::DiskState,
        start_error::StartError,
        writer::{Writer, close_store},
    },
    transport::{
        PeersError, TlsPem,
        interface::{LinkError, NoPresence, PeerLink, PresenceLane},
    },
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rollcall_presence::{ClusterEvent, EventReport, EventSummary, NodeName, PartitionId, Placement, UnixMs, UserId};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, timeout},
};

/// A running node, with all its partitions.
pub struct Cluster {
    identity: NodeIdentity,
    replica_set: Arc<ReplicaSet>,
    control: ControlPlane,
    link: Arc<dyn PeerLink>,
    peer_addr: SocketAddr,
    writer: Arc<Writer>,
    disks: Disks,
    healthy: watch::Receiver<bool>,
    advice: watch::Receiver<Option<CompactionAdvice>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    lock: Mutex<Option<DirectoryLock>>,
}

impl Cluster {
    /// Opens, checks and recovers the store, and starts every group. A node without data joins a cluster, or bootstraps one if it has no
    /// addresses to join.
    ///
    /// # Errors
    /// [`StartError`], which says what to do.
    pub fn start(options: Options, observer: Arc<dyn Observer>) -> BoxFuture<'static, Result<Arc<Self>, StartError>> {
        Self::start_with(options, observer, Arc::new(NoPresence), Environment::default())
    }

    /// Like [`start`](Self::start), with the presence lane and the environment (links, disk, clocks, process exit) passed in.
    ///
    /// # Errors
    /// [`StartError`], which says what to do.
    pub fn start_with(
        options: Options,
        observer: Arc<dyn Observer>,
        lane: Arc<dyn PresenceLane>,
        environment: Environment,
    ) -> BoxFuture<'static, Result<Arc<Self>, StartError>> {
        Box::pin(async move {
            let started = startup::start(options, observer, lane, environment).await?;
            let Started {
                identity,
                replica_set,
                control,
                link,
                peer_addr,
                writer,
                disks,
                healthy,
                advice,
                tasks,
                lock,
            } = started;
            let (tasks, lock) = (Mutex::new(tasks), Mutex::new(Some(lock)));
            Ok(Arc::new(Self {
                identity,
                replica_set,
                control,
                link,
                peer_addr,
                writer,
                disks,
                healthy,
                advice,
                tasks,
                lock,
            }))
        })
    }

    pub fn identity(&self) -> &NodeIdentity {
        &self.identity
    }

    pub fn partitions(&self) -> u16 {
        u16::try_from(self.replica_set.partitions().len()).unwrap_or(u16::MAX)
    }

    /// A partition.
    ///
    /// # Panics
    /// When `id` is not below [`partitions`](Self::partitions).
    pub fn partition(&self, id: PartitionId) -> &Arc<Partition> {
        &self.replica_set.partitions()[usize::from(id.0)]
    }

    /// The placement as applied here: the members of the cluster, and which of them host which replicas. It may lag.
    pub fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.control.node.placement()
    }

    /// The partitions of which this node hosts a replica.
    pub fn hosted_partitions(&self) -> Vec<PartitionId> {
        self.replica_set.held()
    }

    /// Whether this node has learned that it is no longer a member. Its groups have ended then, or are about to.
    pub fn is_removed(&self) -> bool {
        self.control.removal.is_removed()
    }

    /// Becomes `true` when this node learns that it is no longer a member.
    pub fn removal(&self) -> watch::Receiver<bool> {
        self.control.removal.subscribe()
    }

    /// What this node has found out about its peers that needs an operator.
    pub fn peer_findings(&self) -> PeerFindings {
        self.control.verifier().findings()
    }

    /// Whether this node must reject clients, because it has founded an empty cluster while another one calls it as its member.
    pub fn is_suspended(&self) -> bool {
        self.control.verifier().copy.foreign.is_suspended()
    }

    /// Gives the members of an earlier cluster time to call, which [suspends](Self::is_suspended) this node. A cluster that has other
    /// members or awaits a restore is never suspended, so that ends the wait.
    pub async fn wait_for_former_peers(&self) {
        let mut placement = self.placement();
        let is_intended = placement.wait_for(|placement| placement.members.len() > 1 || placement.awaits_restore);
        let _ = timeout(FORMER_PEERS_WAIT, is_intended).await;
    }

    /// Whether this node must reject clients, because its data has an old protocol version and no quorum has raised that yet.
    pub fn awaits_upgrade(&self) -> watch::Receiver<bool> {
        self.replica_set.awaits_upgrade()
    }

    /// The members that ran Rollcall 0.6.0 or older when they were last dialed.
    pub fn earlier_releases(&self) -> Vec<NodeName> {
        self.link.earlier_releases()
    }

    /// The leader of the placement group, as far as this node knows.
    pub fn placement_leader(&self) -> Option<NodeName> {
        self.control.node.placement_leader()
    }

    /// The number of voters in the placement group, as committed on this node; `None` while they change.
    pub fn placement_voter_count(&self) -> Option<usize> {
        self.control.node.placement_group()?.voter_count()
    }

    /// Whether this node has a link to the member `node`.
    pub fn reaches(&self, node: &NodeName) -> bool {
        let raft_id = self.placement().borrow().members.get(node).map(|member| member.raft_id);
        raft_id.is_some_and(|raft_id| self.link.reaches(node, raft_id))
    }

    /// Whether this node reaches a majority of the members, and a placement leader with a quorum. Wakes when that changes.
    pub fn quorum_contact(&self) -> watch::Receiver<QuorumContact> {
        self.control.contact.subscribe()
    }

    /// The current time, ms since the epoch: this node's clock, unless the clocks of a majority say that it is wrong.
    pub fn unix_ms(&self) -> UnixMs {
        self.control.node.unix_ms()
    }

    /// Like [`unix_ms`](Self::unix_ms), but advances steadily while the node verifies a jump of its clock. Token expiry uses this time.
    pub fn steady_unix_ms(&self) -> UnixMs {
        self.control.node.steady_unix_ms()
    }

    /// Whether the current time is known from the clocks of a majority. It is unknown for up to a second after this node's clock has
    /// jumped, and while no placement leader knows it.
    pub fn is_time_synced(&self) -> bool {
        self.control.node.is_time_synced()
    }

    /// The nodes whose clocks were last measured over 2 s from the median. The placement leader checks all nodes, and others only themselves.
    pub fn skewed_clocks(&self) -> Vec<NodeName> {
        self.control.skewed_clocks()
    }

    /// How often the placement declared this node instance dead, or may have. A node is declared up again as soon as its next heartbeat
    /// arrives, so its member state alone does not show this.
    pub fn death_count(&self) -> u64 {
        self.replica_set.death_count()
    }

    /// Sends a request to another node on the presence lane, and waits for the response.
    ///
    /// # Errors
    /// [`LinkError`], saying whether the request was sent.
    pub async fn request(&self, node: &NodeName, request: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, LinkError> {
        self.link.request_presence(node, request, deadline).await
    }

    /// Sends a message to another node on the presence lane, without a response; `false` when there is no link.
    pub fn notify(&self, node: &NodeName, message: Vec<u8>) -> bool {
        self.link.notify_presence(node, message)
    }

    /// Replaces the [keys](Options::cluster_keys) of the cluster. Open links stay open.
    pub fn replace_keys(&self, keys: &[Vec<u8>]) {
        self.link.replace_keys(keys);
    }

    /// Replaces the [certificates](Options::peer_tls) of the links. Open links stay open.
    ///
    /// # Errors
    /// The certificates cannot be used. The old ones stay in use.
    pub fn replace_certificates(&self, pem: &TlsPem) -> Result<(), PeersError> {
        self.link.replace_certificates(pem)
    }

    /// The address on which this node listens for peers.
    pub fn peer_addr(&self) -> SocketAddr {
        self.peer_addr
    }

    /// Makes `node` transfer its leaderships. It keeps its replicas. Its next start ends the drain.
    ///
    /// # Errors
    /// [`AdminError`].
    pub fn drain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminError>> {
        Box::pin(self.control.admin.drain(node))
    }

    /// Cancels the drain of `node`, whether it has finished or not. Does nothing if the node is not draining.
    ///
    /// # Errors
    /// [`AdminError`].
    pub fn undrain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminError>> {
        Box::pin(self.control.admin.undrain(node))
    }

    /// Changes the replication factor. The replicas move afterward.
    ///
    /// # Errors
    /// [`AdminError`], also if fewer nodes are up.
    pub fn set_replication(&self, replication: u8) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(self.control.admin.set_replication(replication))
    }

    /// Ends the cluster's wait for a restore, if it awaits one.
    ///
    /// # Errors
    /// [`AdminError`].
    pub fn complete_restore(&self) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(self.control.admin.complete_restore())
    }

    /// Raises the cluster to this binary's protocol version, and returns it. Earlier releases cannot rejoin afterward.
    ///
    /// # Errors
    /// [`AdminError`], which names the members that are older or down.
    pub fn finalize(&self) -> BoxFuture<'_, Result<u16, AdminError>> {
        Box::pin(self.control.upgrader.finalize())
    }

    /// Up to `limit` cluster events as applied here, newest first. This needs no quorum. `None` if this node has no readable replica of
    /// the placement group.
    pub fn events(&self, limit: usize) -> Option<Vec<ClusterEvent>> {
        let events = self.replica_set.placement_group()?.events(limit);
        events.inspect_err(|error| tracing::error!(%error, "failed to read the cluster events")).ok()
    }

    /// The summary of the cluster's events, as applied here. This does not read the disk.
    pub fn event_summary(&self) -> Arc<EventSummary> {
        self.replica_set.event_summary()
    }

    /// Records a backup or a restore in the placement group. Without a placement leader, it gives up after a few seconds.
    pub fn report(&self, report: EventReport) -> BoxFuture<'_, ()> {
        Box::pin(self.control.events.report_event(report))
    }

    /// Removes `node` from the cluster permanently, after it has transferred its leaderships and replicas.
    ///
    /// # Errors
    /// [`AdminError`].
    pub fn remove<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminError>> {
        Box::pin(self.control.admin.remove(node))
    }

    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step; call it until the
    /// plan is done.
    ///
    /// # Errors
    /// [`RepairError`].
    pub fn repair<'a>(&'a self, lost: &'a [NodeName], dry_run: bool) -> BoxFuture<'a, Result<RepairPlan, RepairError>> {
        let ControlPlane { node, removal, client, survivor, .. } = &self.control;
        Box::pin(async move { RepairDriver { node, removal, client, survivor }.repair(lost, dry_run).await })
    }

    /// Drains this node and waits until it leads nothing that another node could lead. Returns at once if it is the only member. Returns
    /// whether it got there within `max_wait`.
    pub fn leave(&self, max_wait: Duration) -> BoxFuture<'_, bool> {
        Box::pin(self.control.admin.leave(max_wait))
    }

    /// Whether the disk keeps up. A node with a stalled disk is the home of no partition.
    pub fn healthy(&self) -> watch::Receiver<bool> {
        self.healthy.clone()
    }

    /// The copy of an id that this node's replicas share, if any of their lists has it.
    pub fn interned_id(&self, user: &UserId) -> Option<UserId> {
        self.replica_set.context().resident.interned_id(user)
    }

    pub fn memory(&self) -> MemoryUsage {
        self.replica_set.context().capacity.memory()
    }

    /// The pressure on the memory limit that socket buffers count against. It takes no lock.
    pub fn socket_pressure(&self) -> Pressure {
        self.replica_set.context().capacity.socket_pressure()
    }

    /// The disk of the store.
    pub fn disk(&self) -> DiskState {
        self.replica_set.context().capacity.disk()
    }

    /// What this node has yet to erase from its files.
    pub fn erasure(&self) -> ErasureStatus {
        self.writer.queue().pending_erasure().status()
    }

    /// Whether compaction would at least halve a large database file, according to the last scrub.
    pub fn compaction_advice(&self) -> watch::Receiver<Option<CompactionAdvice>> {
        self.advice.clone()
    }

    /// Spaces the WAL's batches for a moment, which saves CPU time. Call it repeatedly while work waits for the CPU.
    pub fn report_cpu_shortage(&self) {
        self.writer.report_cpu_shortage();
    }

    /// How many batches the store's writer has written since the start.
    pub fn batches_written(&self) -> u64 {
        self.writer.batches()
    }

    /// The statistics of this node's replicas and store. The lags are at most half a second old.
    pub fn replication_stats(&self) -> ReplicationStats {
        self.replica_set.stats()
    }

    /// The latencies of the nodes, and which of them are slow.
    pub fn health(&self) -> HealthStats {
        self.control.health.lock().stats(Instant::now())
    }

    /// Stops all groups, makes waiting writes durable, closes the store and releases the directory. A second call does nothing.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.shutdown())
    }

    async fn shutdown(&self) {
        let mut tasks = std::mem::take(&mut *self.tasks.lock()).into_iter();
        // The first task watches the disk. It runs until the end, since a disk that hangs could block every step below.
        let watch = tasks.next();
        tasks.for_each(|task| task.abort());
        self.control.stop();
        self.link.stop().await;
        self.replica_set.stop().await;
        self.control.verifier().copy.store_records();
        close_store(&self.writer, &self.disks).await;
        drop(self.lock.lock().take());
        if let Some(watch) = watch {
            watch.abort();
        }
    }
}
