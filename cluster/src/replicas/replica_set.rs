//! The replicas that this node runs: opens, bootstraps and drops them, and passes them the requests of peers.
//!
//! It relies on its caller to drop a replica only once its group has committed a membership without this node, and the leader has stopped
//! sending to it. It keeps one replica of a group at a time. A dropped replica leaves only its last vote, even after a crash, and nothing
//! goes through a replica that is being dropped.

use super::{
    catch_up::is_far_behind,
    context::ReplicaContext,
    forced_restart::ForcedRestart,
    on_disk::{OnDisk, StoredGroups},
    partition::Partition,
    placement_group::PlacementGroup,
    proposer::Group,
    replica::Replica,
    role::Role,
    stats::{ReplicaLag, ReplicationStats},
    vote_promise::{self, transferring_leader},
};
use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        injected::{self, InjectedClusterBug},
        limits::{self, PLACEMENT_WRITES_IN_FLIGHT, REPLICA_STOP_TIMEOUT_MS},
        tasks::spawn_boxed,
    },
    protocol::{
        messages::{AppendResponse, RaftRequest, RaftResponse},
        types::{GroupMember, LogId},
    },
    raft::{
        gate_state::Closure,
        incoming_snapshot::{delete_range, stage},
        machine::ApplyReceiver,
        placement_watch::PlacementWatch,
        snapshot_transfers::SnapshotTransfers,
    },
    state::resident::budget::ResidentStats,
    storage::{
        key,
        start_error::StartError,
        work::{LastVote, completion},
    },
    transport::interface::{GroupSnapshot, GroupSnapshotResponse, LeaderVote, Peer, PeerLink},
};
use futures::future::{join_all, try_join_all};
use openraft::{Config, SnapshotPolicy, async_runtime::watch::WatchReceiver};
use parking_lot::Mutex;
use rollcall_presence::{EventSummary, NodeName, PartitionId, Placement};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use thiserror::Error;
use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// Why a replica is not dropped completely. A repeated call continues where this one stopped.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum DropError {
    /// There is no such partition, or this node is stopping.
    #[error("the partition does not exist, or this node is stopping")]
    Gone,
    /// The group still uses its store. Nothing was removed.
    #[error("timed out waiting for the group to stop")]
    StillRunning,
    /// The disk failed, which terminates the process.
    #[error("the disk failed")]
    Disk,
}

/// A group's slot on this node.
struct ReplicaSlot {
    partition: Arc<Partition>,
    /// Held while the replica is opened, bootstrapped or dropped.
    lock: Semaphore,
    /// A replica that is being dropped. It is out of use, but its rows are not all removed yet.
    dropping: Mutex<Option<Arc<Replica>>>,
}

pub(crate) struct ReplicaSet {
    context: ReplicaContext,
    partitions: Vec<Arc<Partition>>,
    slots: BTreeMap<PartitionId, ReplicaSlot>,
    stored: Mutex<StoredGroups>,
    placement: PlacementWatch,
    placement_writes: Arc<Semaphore>,
    /// Held for reading by each forced restart.
    restarts: tokio::sync::RwLock<()>,
    transfers: Arc<SnapshotTransfers>,
    /// The lag of other replicas and the bytes retained for them, as of the last check.
    followers: Mutex<(Vec<ReplicaLag>, u64)>,
}

/// The settings that every group runs with.
///
/// # Errors
/// When the settings contradict each other.
pub(crate) fn config(heartbeat_ms: u64, election_ms: u64) -> Result<Arc<Config>, StartError> {
    let config = Config {
        cluster_name: "rollcall".into(),
        // `pacing` sends the heartbeats. This is their timeout.
        heartbeat_interval: heartbeat_ms * limits::HEARTBEAT_TIMEOUT_FACTOR,
        enable_tick: false,
        election_timeout_min: election_ms,
        election_timeout_max: election_ms * 2,
        // A restarted leader would campaign at once, even while it must withhold its vote.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // A replica can be dropped and opened again while its leader still sends to it. Without this setting the leader would panic. A
        // voter that loses its log is dangerous, and this setting hides it: the gate fences it, and `keeps_commits` protects the others.
        allow_log_reversion: Some(true),
        // `maintenance` triggers the snapshots, one group at a time.
        snapshot_policy: SnapshotPolicy::Never,
        // `retention` triggers the purges. openraft would purge entries that a follower still needs.
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: limits::RAFT_PAYLOAD_ENTRIES,
        max_append_entries: Some(limits::RAFT_BATCH_ENTRIES),
        replication_lag_threshold: limits::RAFT_LAG_ENTRIES,
        api_channel_size: Some(limits::RAFT_CHANNEL_SIZE),
        api_batch_capacity: Some(limits::RAFT_BATCH_ENTRIES),
        // openraft remembers when each of its last entries reached each stage. This crate does not use that.
        log_stage_capacity: Some(1),
        state_machine_channel_size: Some(limits::RAFT_CHANNEL_SIZE),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| StartError::Setting(error.to_string()))
}

impl ReplicaSet {
    /// Creates empty slots for `partitions` partitions and the placement group. `stored` is what their replicas are opened with.
    #[must_use]
    pub(crate) fn new(context: ReplicaContext, partitions: u16, stored: StoredGroups) -> Arc<Self> {
        let slot = |id| {
            let partition = Arc::new(Partition::new(id));
            (id, ReplicaSlot { partition, lock: Semaphore::new(1), dropping: Mutex::new(None) })
        };
        let slots: BTreeMap<_, _> = (0..partitions).map(PartitionId).chain([PLACEMENT]).map(slot).collect();
        let partitions = (0..partitions).map(PartitionId).map(|id| Arc::clone(&slots[&id].partition)).collect();
        let placement = PlacementWatch::new(context.node.clone(), context.generation, context.oldest_protocol);
        let placement_writes = Arc::new(Semaphore::new(PLACEMENT_WRITES_IN_FLIGHT));
        Arc::new(Self {
            context,
            partitions,
            slots,
            stored: Mutex::new(stored),
            placement,
            placement_writes,
            restarts: tokio::sync::RwLock::default(),
            transfers: Arc::default(),
            followers: Mutex::default(),
        })
    }

    pub(crate) fn context(&self) -> &ReplicaContext {
        &self.context
    }

    /// The links to other nodes.
    pub(crate) fn link(&self) -> &dyn PeerLink {
        &*self.context.link
    }

    /// The snapshots that are being sent and received.
    pub(crate) fn transfers(&self) -> &SnapshotTransfers {
        &self.transfers
    }

    /// Records the lag of other replicas, and the bytes that are retained for them.
    pub(crate) fn record_followers(&self, lags: Vec<ReplicaLag>, retained_log_bytes: u64) {
        *self.followers.lock() = (lags, retained_log_bytes);
    }

    /// The nodes that are over `behind_ms` behind in a partition that this node leads.
    pub(crate) fn nodes_behind(&self, behind_ms: u64) -> BTreeSet<NodeName> {
        self.followers.lock().0.iter().filter(|lag| lag.behind_ms > behind_ms).map(|lag| lag.node.clone()).collect()
    }

    /// The statistics of the replicas and their store.
    pub(crate) fn stats(&self) -> ReplicationStats {
        let (lags, retained_log_bytes) = self.followers.lock().clone();
        let (checkpoint_waits, checkpoint_wait_time) = self.context.disks.log.checkpoint_waits();
        let (sent, received) = (self.transfers.sent(), self.transfers.received());
        ReplicationStats {
            sent,
            received,
            lags,
            retained_log_bytes,
            checkpoint_waits,
            checkpoint_wait_time,
            unerased_since: self.context.writer.queue().pending_erasure().status().pending_since,
            resident: self.resident_stats(),
        }
    }

    /// What the replicas hold in memory.
    pub(crate) fn resident_stats(&self) -> ResidentStats {
        let mut stats = self.context.resident.stats();
        for replica in self.partitions.iter().filter_map(|partition| partition.replica()) {
            replica.state().with_rows(|rows| rows.add_resident_stats(&mut stats));
        }
        stats
    }

    /// Starts every replica that is on disk. That of the placement group comes first, because the others' roles depend on it.
    ///
    /// # Errors
    /// [`StartError`].
    pub(crate) async fn open_stored(&self) -> Result<(), StartError> {
        let held: Vec<PartitionId> = self.stored.lock().held();
        if held.contains(&PLACEMENT) {
            self.open(PLACEMENT).await?;
        }
        try_join_all(held.into_iter().map(|id| self.open(id))).await.map(|_| ())
    }

    /// Bootstraps a cluster of this node alone, or continues with that after a crash. The placement group comes last: once it exists, every
    /// partition was bootstrapped, and may have changed since.
    ///
    /// # Errors
    /// [`StartError`].
    pub(crate) async fn bootstrap_all(&self) -> Result<(), StartError> {
        self.open(PLACEMENT).await?;
        let placement = self.group(PLACEMENT).ok_or_else(|| stopping(PLACEMENT))?;
        if !placement.is_initialized().await.map_err(|e| failed(PLACEMENT, &e))? {
            try_join_all(self.partitions.iter().map(|p| self.bootstrap(p.id()))).await?;
            self.bootstrap(PLACEMENT).await?;
        }
        Ok(())
    }

    /// Starts a replica with what is on disk, or an empty one, which belongs to no group until a leader sends to it. Does nothing if one
    /// runs.
    ///
    /// # Errors
    /// [`StartError`].
    pub(crate) async fn open(&self, id: PartitionId) -> Result<(), StartError> {
        let (slot, _lock) = self.lock(id).await.ok_or_else(|| stopping(id))?;
        if slot.partition.is_hosted() {
            return Ok(());
        }
        self.finish_drop(id, slot).await.map_err(|e| failed(id, &e))?;
        let on_disk = self.stored.lock().take(id);
        self.start_replica(id, slot, on_disk).await
    }

    /// Restarts a replica as the only voter of its group, unless that was done already or this node is stopping.
    ///
    /// # Errors
    /// [`StartError`]. The replica is then out of use until the node starts again.
    pub(crate) async fn force_restart(&self, id: PartitionId, restart: ForcedRestart) -> Result<(), StartError> {
        let Some((slot, _lock)) = self.lock(id).await else { return Ok(()) };
        let Some(replica) = slot.partition.replica().filter(|replica| restart.is_due(replica)) else { return Ok(()) };
        let _restarting = self.restarts.read().await;
        slot.partition.detach();
        replica.shutdown().await;
        let on_disk = restart.write(&replica, &self.context).await.map_err(|reason| failed(id, &reason))?;
        tracing::warn!(group = name_of(id), "repair: the group restarts with this node as its only voter");
        self.start_replica(id, slot, on_disk).await
    }

    /// Like [`replicas`](Self::replicas), but waits for forced restarts, so that no replica is missed while it is out of use.
    pub(crate) async fn idle_replicas(&self) -> Vec<(PartitionId, Arc<Replica>)> {
        let _no_restart = self.restarts.write().await;
        self.replicas()
    }

    async fn start_replica(&self, id: PartitionId, slot: &ReplicaSlot, on_disk: OnDisk) -> Result<(), StartError> {
        let receiver = match id {
            PLACEMENT => ApplyReceiver::Placement(self.placement.clone()),
            _ => ApplyReceiver::Observer(Arc::clone(&self.context.observer)),
        };
        let transfers = Arc::clone(&self.transfers);
        let replica = Replica::start(id, on_disk, receiver, self.placement(), transfers, &self.context).await;
        let replica = replica.map_err(|reason| failed(id, &reason))?;
        slot.partition.attach(Arc::new(replica), self.context.health.clone(), self.awaits_upgrade());
        Ok(())
    }

    /// Starts a replica, and makes this node the only voter of its group unless the group has members already.
    ///
    /// # Errors
    /// [`StartError`].
    pub(crate) async fn bootstrap(&self, id: PartitionId) -> Result<(), StartError> {
        self.open(id).await?;
        let replica = self.replica(id).ok_or_else(|| stopping(id))?;
        let member = GroupMember { name: self.context.node.clone() };
        replica.bootstrap(self.context.raft_id, member).await.map_err(|e| failed(id, &e))?;
        Ok(())
    }

    /// Stops the group here, and removes its log and state from the disk permanently. Its last vote stays. Does nothing if there is no
    /// replica. After a crash on the way the next start finds the whole replica or none.
    ///
    /// # Errors
    /// [`DropError`]. A repeated call continues where this one stopped.
    pub(crate) async fn drop_replica(&self, id: PartitionId) -> Result<(), DropError> {
        let (slot, _lock) = self.lock(id).await.ok_or(DropError::Gone)?;
        if let Some(replica) = slot.partition.detach() {
            *slot.dropping.lock() = Some(replica);
        }
        self.finish_drop(id, slot).await
    }

    /// Stops a replica that is out of use, and removes its rows.
    async fn finish_drop(&self, id: PartitionId, slot: &ReplicaSlot) -> Result<(), DropError> {
        let Some(replica) = slot.dropping.lock().clone() else { return Ok(()) };
        let ending = Arc::clone(&replica);
        // In a task of its own, because openraft panics later if no caller waits for the end of a group.
        let ending = spawn_boxed(async move { ending.shutdown().await });
        let ended = tokio::time::timeout(Duration::from_millis(REPLICA_STOP_TIMEOUT_MS), ending).await;
        ended.map_err(|_| DropError::StillRunning)?.map_err(|_| DropError::StillRunning)?;
        let (done, forgotten) = completion();
        self.context.writer.queue().drop_replica(id, LastVote::Keep, done);
        forgotten.await.map_err(|_| DropError::Disk)?;
        if let Some(vote) = replica.log().vote() {
            self.stored.lock().last_votes.insert(id, vote);
        }
        for (from, to) in key::replica_ranges(id) {
            delete_range(&self.context.writer, from, to).await.map_err(|_| DropError::Disk)?;
        }
        *slot.dropping.lock() = None;
        tracing::info!(group = name_of(id), "dropped a replica");
        Ok(())
    }

    async fn lock(&self, id: PartitionId) -> Option<(&ReplicaSlot, SemaphorePermit<'_>)> {
        let slot = self.slots.get(&id)?;
        Some((slot, slot.lock.acquire().await.ok()?))
    }

    /// The Raft group of a partition, or of the placement, if it runs here.
    pub(crate) fn group(&self, id: PartitionId) -> Option<Group> {
        self.replica(id).map(|replica| replica.group().clone())
    }

    /// The replica that runs here, unless it is closed to peers.
    fn open_replica(&self, id: PartitionId) -> Option<Arc<Replica>> {
        self.replica(id).filter(|replica| !replica.is_closed())
    }

    /// The replica that runs here, if any.
    pub(crate) fn replica(&self, id: PartitionId) -> Option<Arc<Replica>> {
        self.slots.get(&id)?.partition.replica()
    }

    /// The partitions of which a replica runs here. The placement group is not among them.
    pub(crate) fn held(&self) -> Vec<PartitionId> {
        self.partitions.iter().filter(|partition| partition.is_hosted()).map(|partition| partition.id()).collect()
    }

    /// All partitions, in the order of their numbers.
    pub(crate) fn partitions(&self) -> &[Arc<Partition>] {
        &self.partitions
    }

    /// The replicas that run here, including that of the placement group.
    pub(crate) fn replicas(&self) -> Vec<(PartitionId, Arc<Replica>)> {
        self.slots.iter().filter_map(|(id, slot)| Some((*id, slot.partition.replica()?))).collect()
    }

    /// The placement group, if it runs here.
    pub(crate) fn placement_group(&self) -> Option<PlacementGroup> {
        Some(PlacementGroup::new(self.replica(PLACEMENT)?, Arc::clone(&self.placement_writes)))
    }

    /// The term in which this node leads a group, if it does.
    pub(crate) fn elected_term(&self, id: PartitionId) -> Option<u64> {
        self.slots.get(&id)?.partition.elected_term()
    }

    /// The role of this node in the placement group.
    pub(crate) fn placement_role(&self) -> Role {
        self.slots.get(&PLACEMENT).map_or(Role::Follower { leader: None }, |slot| slot.partition.current_role())
    }

    /// The role of this node in the placement group, as it changes.
    pub(crate) fn placement_role_watch(&self) -> watch::Receiver<Role> {
        self.slots.get(&PLACEMENT).map_or_else(
            || watch::Sender::new(Role::Follower { leader: None }).subscribe(),
            |slot| slot.partition.role(),
        )
    }

    /// The placement as applied here; the default one until a placement is known.
    pub(crate) fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.placement.subscribe()
    }

    /// Whether the placement as applied here has a protocol version that is too old to serve with.
    pub(crate) fn awaits_upgrade(&self) -> watch::Receiver<bool> {
        self.placement.awaits_upgrade()
    }

    /// The summary of the cluster's events, as applied here.
    pub(crate) fn event_summary(&self) -> Arc<EventSummary> {
        self.placement.event_summary()
    }

    /// How often the placement declared this node instance dead, or may have.
    pub(crate) fn death_count(&self) -> u64 {
        self.placement.death_count()
    }

    /// The response of the group `id` to a peer; `None` if the group does not run here, or the request names another node as its sender.
    pub(crate) async fn raft(&self, from: &Peer, id: PartitionId, request: RaftRequest) -> Option<RaftResponse> {
        let (ReplicaContext { gate, writer, .. }, (position, request)) = (&self.context, request.split());
        self.open_replica(id)?;
        gate.pass_incoming((&from.name, from.raft_id), position, id, &request).await.then_some(())?;
        let response = self.respond(from, id, request).await?;
        // Taken afterward, so that it includes what the response acknowledges.
        Some(response.at(gate.position(writer.synced_batch())))
    }

    /// Whether `replica` can follow the leader `from` of `term`, whose log has the entries `ids`. Otherwise this node has diverged.
    fn keeps_commits(&self, replica: &Replica, from: &Peer, term: u64, ids: impl Iterator<Item = LogId>) -> bool {
        let is_lost = replica.is_contradicted(term, ids.map(Into::into))
            && !injected::is_active(InjectedClusterBug::CommittedEntriesGivenUp);
        if is_lost {
            self.context.gate.close(Closure::Diverged(replica.id(), from.name.clone()));
        }
        !is_lost
    }

    async fn respond(&self, from: &Peer, id: PartitionId, request: RaftRequest) -> Option<RaftResponse> {
        let replica = self.open_replica(id)?;
        let group = replica.group();
        let sender = match &request {
            RaftRequest::Append(rpc) => rpc.vote.leader_id.voted_for,
            RaftRequest::Vote(rpc) | RaftRequest::PreVote(rpc) => rpc.vote.leader_id.voted_for,
            RaftRequest::TransferLeader(rpc) => rpc.from_leader().leader_id.voted_for,
            RaftRequest::At(..) => return None,
        };
        if sender != from.raft_id {
            return None;
        }
        match request {
            RaftRequest::Append(rpc)
                if !rpc.entries.is_empty() && !self.slots.get(&id)?.partition.may_replicate(is_far_behind(&rpc)) =>
            {
                None
            }
            // The two had one history when they verified each other. The next verification decides which of them has diverged.
            RaftRequest::Append(rpc) if replica.is_term_reused(&rpc) => {
                self.context.gate.state().revoke(from.raft_id);
                None
            }
            RaftRequest::Append(rpc) => {
                let ids = rpc.prev_log_id.into_iter().chain(rpc.entries.iter().map(|entry| entry.log_id));
                self.keeps_commits(&replica, from, rpc.vote.leader_id.term, ids).then_some(())?;
                replica.append(rpc).await.map(|response| self.with_promise(response))
            }
            RaftRequest::At(..) => None,
            _ if !replica.is_participating() => None,
            RaftRequest::TransferLeader(rpc) => {
                group.handle_transfer_leader(rpc).await.ok().map(RaftResponse::TransferLeader)
            }
            // A leader that transfers leadership no longer reads under its lease, so the vote for its successor need not wait for that.
            RaftRequest::Vote(mut rpc) => {
                rpc.leadership_transfer_from = transferring_leader(&rpc, group.server_metrics().borrow_watched().vote);
                (rpc.leadership_transfer_from.is_some() || replica.may_vote()).then_some(())?;
                group.vote(rpc).await.ok().map(RaftResponse::Vote)
            }
            _ if !replica.may_vote() => None,
            RaftRequest::PreVote(rpc) => {
                let response = group.pre_vote(rpc).await.ok()?;
                if !response.vote_granted {
                    replica.last_append().record_rejection();
                }
                Some(RaftResponse::Vote(response))
            }
        }
    }

    /// Adds this node's promise to the response to a successful append.
    fn with_promise(&self, response: AppendResponse) -> RaftResponse {
        let is_success = matches!(response, AppendResponse::Success);
        if !is_success {
            return RaftResponse::Append(response);
        }
        let withheld_ms = u32::try_from(vote_promise::promised_ms(&self.context.config)).unwrap_or(u32::MAX);
        RaftResponse::Promised { withheld_ms }
    }

    /// Installs a snapshot from a peer when it is its turn; `None` if the group does not run here, cannot install it or is installing
    /// another one, or if the vote names another node.
    pub(crate) async fn snapshot(
        &self,
        from: &Peer,
        id: PartitionId,
        vote: LeaderVote,
        snapshot: GroupSnapshot,
    ) -> Option<GroupSnapshotResponse> {
        if vote.leader_id.voted_for != from.raft_id
            || self.open_replica(id).is_none()
            || !self.slots.get(&id)?.partition.may_replicate(true)
        {
            return None;
        }
        let turn = self.transfers.turn_to_receive(id).await;
        self.context.gate.pass_snapshot((&from.name, from.raft_id), from.generation, id).await.then_some(())?;
        // The replica may have been closed meanwhile.
        let (replica, last) = (self.open_replica(id)?, snapshot.meta.last_log_id);
        self.keeps_commits(&replica, from, vote.leader_id.term, last.into_iter()).then_some(())?;
        drop(replica);
        let install = self.slots.get(&id)?.partition.begin_install()?;
        install.replica.record_probation();
        let writer = Arc::clone(&self.context.writer);
        // In a task of its own: the sender may go away, but the group uses the snapshot until it is installed.
        let installed = spawn_boxed(async move {
            // Moves the whole value into the task. Otherwise the task would take only the fields that it uses, and the permit to install
            // would end with the caller.
            let install = install;
            let GroupSnapshot { meta, snapshot } = snapshot;
            let staged = tokio::select! {
                staged = stage(install.replica.state(), &writer, turn.counted(snapshot)) => staged,
                () = install.replica.ending() => return None,
            };
            let response = match staged {
                Ok(snapshot) => {
                    let snapshot = GroupSnapshot { meta, snapshot };
                    install.replica.group().install_full_snapshot(vote, snapshot).await.ok()
                }
                Err(error) => {
                    tracing::warn!(group = name_of(id), %error, "receiving a snapshot failed");
                    None
                }
            };
            turn.finish(response.is_some());
            response
        });
        installed.await.ok().flatten()
    }

    /// Stops all groups permanently. The data on disk stays.
    pub(crate) async fn stop(&self) {
        self.context.resident.close();
        self.context.capacity.stop();
        join_all(self.slots.iter().map(|(id, slot)| async move {
            let lock = slot.lock.acquire().await;
            if let Some(replica) = slot.partition.replica()
                && let Err(error) = replica.group().shutdown().await
            {
                tracing::warn!(group = name_of(*id), %error, "a Raft group did not shut down cleanly");
            }
            slot.lock.close();
            drop(lock);
        }))
        .await;
    }
}

fn failed(id: PartitionId, reason: &dyn std::fmt::Display) -> StartError {
    StartError::Group { group: name_of(id), reason: reason.to_string() }
}

fn stopping(id: PartitionId) -> StartError {
    failed(id, &"the partition does not exist, or this node is stopping")
}
