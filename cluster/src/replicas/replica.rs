//! One replica of a group on this node: its Raft group, its state and its log.
//!
//! [`ReplicaSet`](crate::replicas::replica_set::ReplicaSet) creates and stops it. Callers must not hold a replica while it stops.

use super::{
    catch_up,
    context::ReplicaContext,
    deferred_commits::DeferredCommits,
    last_append::LastAppend,
    on_disk::OnDisk,
    partition_time::PartitionTime,
    probation::Probation,
    proposer::{EntryContext, Group, Proposer},
    vote_promise,
};
use crate::{
    base::{group_ids::PLACEMENT, tasks::spawn_boxed, time::instant::MachineClock},
    protocol::{
        messages::AppendResponse,
        types::{GroupMember, TypeConfig},
        wire::StoredLogId,
    },
    raft::{
        commit_point::{self, Agreement, CommitPoint, Leadership},
        link::GroupNetwork,
        log::{LogStore, SharedLog},
        machine::{ApplyReceiver, StateMachine},
        read_lease::ReadLease,
        snapshot_transfers::SnapshotTransfers,
        writer_guard::{WriterGuard, WriterTracker, track_writers},
    },
    state::shared_state::SharedState,
    storage::{
        work::{LogWork, completion},
        writer::Writer,
    },
};
use openraft::{
    Config, Raft, ReadPolicy, ServerState, async_runtime::watch::WatchReceiver, metrics::RaftMetrics,
    raft::AppendEntriesRequest,
};
use rollcall_presence::{PartitionId, Placement};
use siphasher::sip::SipHasher13;
use std::{
    collections::BTreeMap,
    hash::{Hash, Hasher},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::Instant,
};

pub(crate) struct Replica {
    id: PartitionId,
    group: Group,
    state: Arc<SharedState>,
    log: Arc<SharedLog>,
    /// The log may not have recorded that this entry is committed.
    applied_at_start: Option<StoredLogId>,
    writer: Arc<Writer>,
    proposer: Proposer,
    writers: WriterTracker,
    ending: watch::Sender<bool>,
    install_permit: Arc<Semaphore>,
    /// Whether peers get no responses.
    closed: AtomicBool,
    probation: Arc<Probation>,
    deferred_commits: DeferredCommits,
    /// The replica votes for no other node before this time.
    withhold_vote_until: Option<Instant>,
    last_append: LastAppend,
    lease: Arc<ReadLease>,
}

/// The permit to install a snapshot in a replica. The replica does not end while this exists.
pub(crate) struct SnapshotInstall {
    pub(crate) replica: Arc<Replica>,
    _turn: OwnedSemaphorePermit,
    _guard: WriterGuard,
}

impl Replica {
    /// Starts the replica from what is on disk.
    ///
    /// # Errors
    /// With the reason, when the group does not start.
    pub(crate) async fn start(
        id: PartitionId,
        on_disk: OnDisk,
        receiver: ApplyReceiver,
        placement: watch::Receiver<Arc<Placement>>,
        transfers: Arc<SnapshotTransfers>,
        context: &ReplicaContext,
    ) -> Result<Self, String> {
        let OnDisk { state, log, log_summary } = on_disk;
        let applied_at_start = state.applied;
        let probation = Probation::new(log_summary.on_probation || (log.last.is_none() && log.purged.is_none()));
        let probation = Arc::new(probation);
        // Before the restart this node may have confirmed a leader, which reads under its lease without another round trip. Until that
        // lease has run out, this replica must not vote for another leader.
        let withheld =
            vote_promise::withheld_at_start(&*context.disks.log, &context.config).map_err(|e| e.to_string())?;
        let mut withhold_vote_until = log.vote.map(|_| Instant::now() + withheld);
        let budget = if matches!(receiver, ApplyReceiver::Observer(_)) { context.resident.clone() } else { 0.into() };
        let state = SharedState::new(id, Arc::clone(&context.disks.state), state, budget);
        let log = SharedLog::new(id, Arc::clone(&context.disks.log), &log, log_summary);
        let (guard, writers) = track_writers();
        let mut store = LogStore::new(Arc::clone(&log), Arc::clone(&context.writer), guard.clone());
        store.drop_replaced_tail(applied_at_start).await.map_err(|e| e.to_string())?;
        let machine =
            StateMachine::new(Arc::clone(&state), Arc::clone(&log), Arc::clone(&context.writer), receiver, guard)
                .map_err(|e| e.to_string())?;
        let promised_ms = vote_promise::promised_ms(&context.config);
        let lease = Arc::new(ReadLease::new(context.raft_id, promised_ms, Arc::clone(&context.clock_jumps)));
        let ReplicaContext { link, budgets, gate, writer, .. } = context;
        let links = GroupNetwork::new(id, Arc::clone(link), Arc::clone(&lease), transfers, budgets, gate, writer);
        // Set before the group starts, so that it starts no election before that.
        let enable_elect = probation.is_over() && withhold_vote_until.is_none();
        let config = Config { enable_elect, ..Config::clone(&context.config) };
        let group = Raft::new(context.raft_id, Arc::new(config), links, store, machine);
        let group = MachineClock::scope(context.clock_jumps.machine(), group).await;
        let group: Group = group.map_err(|e| e.to_string())?;
        // The metrics are empty until the group has read its log. It responds after that.
        group.is_initialized().await.map_err(|e| e.to_string())?;
        // The only voter of a group has no other leader's lease to wait for.
        let alone = group.metrics().borrow_watched().membership_config.voter_ids().eq([context.raft_id]);
        if alone && probation.is_over() {
            gate.state().participate();
            withhold_vote_until = None;
            // In the other order, the group could campaign twice.
            group.trigger().elect(false).await.map_err(|e| e.to_string())?;
            group.is_initialized().await.map_err(|e| e.to_string())?;
            group.runtime_config().elect(true);
        }
        if let Some(until) = withhold_vote_until {
            allow_campaigns_after(until, id, group.clone(), Arc::clone(&probation), context);
        }
        let entry_context =
            EntryContext { policy: context.policy.clone(), placement, oldest_protocol: context.oldest_protocol };
        let time = PartitionTime::new(Arc::clone(&context.cluster_time), Arc::clone(&state));
        let proposer = Proposer::start(group.clone(), entry_context, time, context.writes_in_flight);
        let install_permit = Arc::new(Semaphore::new(1));
        let (ending, closed) = (watch::Sender::new(false), AtomicBool::new(false));
        let writer = Arc::clone(writer);
        let replica = Self {
            id,
            group,
            state,
            log,
            applied_at_start,
            writer,
            proposer,
            writers,
            ending,
            install_permit,
            closed,
            probation,
            withhold_vote_until,
            deferred_commits: DeferredCommits::default(),
            last_append: LastAppend::none(),
            lease,
        };
        if log_summary.on_probation {
            replica.record_probation();
        }
        Ok(replica)
    }

    /// Whether the replica takes part in elections. A new replica does so once it holds what its group had committed when it came.
    pub(crate) fn is_participating(&self) -> bool {
        self.probation.is_over()
    }

    /// Whether the replica may vote now. After a restart it waits until the lease of a leader that it had confirmed has run out.
    pub(crate) fn may_vote(&self) -> bool {
        self.is_participating() && self.withhold_vote_until.is_none_or(|until| until <= Instant::now())
    }

    /// Makes this node the only voter of its group, unless the group has members already. The first replica of a group has forgotten
    /// nothing, so its probation ends.
    ///
    /// # Errors
    /// With the reason, when the group has ended.
    pub(crate) async fn bootstrap(&self, raft_id: u64, member: GroupMember) -> Result<(), String> {
        if self.group.is_initialized().await.map_err(|e| e.to_string())? {
            return Ok(());
        }
        if !self.end_probation().await {
            return Err("the disk failed".into());
        }
        let initialized = self.group.initialize(BTreeMap::from([(raft_id, member)])).await;
        initialized.map_err(|e| e.to_string())
    }

    /// Handles an append from a leader. It may end the probation. The leader gets its response once that is on disk, so that no group
    /// counts on a replica that a restart would put on probation again. `None` when the group or the writer has ended, or when
    /// the replica must first apply what it has.
    pub(crate) async fn append(&self, mut append: AppendEntriesRequest<TypeConfig>) -> Option<AppendResponse> {
        catch_up::admit(&self.group, &self.log, &append).await.then_some(())?;
        if self.is_participating() {
            // Every node waits for each step of the placement.
            if self.id != PLACEMENT {
                self.deferred_commits.defer(&mut append);
            }
            let response = self.group.append_entries(append).await.ok()?.into();
            self.record_append(&response);
            return Some(response);
        }
        self.record_probation();
        let (term, committed) = (append.vote.leader_id.term, append.leader_commit.map(StoredLogId::from));
        let response = self.group.append_entries(append).await.ok()?.into();
        if self.record_append(&response) && self.probation.on_append(term, committed, self.log.durable_end()) {
            self.end_probation().await.then_some(())?;
        }
        Some(response)
    }

    /// Records the response to an append. Returns whether the sender leads the group.
    fn record_append(&self, response: &AppendResponse) -> bool {
        let from_leader = !matches!(response, AppendResponse::HigherVote(_));
        if from_leader {
            self.last_append.accepted();
        }
        from_leader
    }

    /// Ends the probation permanently; `false` when that could not be written.
    async fn end_probation(&self) -> bool {
        let (done, wait) = completion();
        self.writer.queue().log(LogWork::Probation(self.id, false, done));
        let written = wait.await.is_ok();
        if written {
            self.probation.end();
            if self.may_vote() {
                self.group.runtime_config().elect(true);
            }
        }
        written
    }

    /// Records on disk that the replica is on probation, if it is. Later writes come after that record.
    pub(crate) fn record_probation(&self) {
        if self.probation.needs_recording() {
            self.writer.queue().log(LogWork::Probation(self.id, true, Box::new(|| {})));
        }
    }

    /// Stops or resumes responding to peers. While a replica is closed, no group counts on it.
    pub(crate) fn set_closed(&self, closed: bool) {
        self.closed.store(closed, Ordering::SeqCst);
    }

    /// Whether peers get no responses.
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    /// Whether this replica surely still leads in `term`, decided without a round trip. `false` only means that one is needed.
    ///
    /// No other leader is elected while the promises of a quorum hold. This node's own vote is read from the log, because the group's
    /// metrics may lag behind it.
    pub(crate) fn holds_lease(&self, term: u64) -> bool {
        let server = self.group.server_metrics();
        let server = server.borrow_watched();
        server.state == ServerState::Leader
            && self.lease.has_lease(term, server.membership_config.membership().get_joint_config())
            && self.log.last_voted_in(term)
    }

    /// Whether this replica still leads, so that reads from now on see every acknowledged write. Without a valid lease, a round trip to a
    /// quorum confirms it.
    pub(crate) async fn confirm_leadership(&self) -> bool {
        let term = self.group.server_metrics().borrow_watched().vote.leader_id.term;
        let holds_lease = self.holds_lease(term);
        // openraft's lease assumes this node's timeout for all voters, so it proves nothing. This call waits until committed entries
        // are applied, and fails fast on a leader that has lost its quorum.
        self.group.ensure_linearizable(ReadPolicy::LeaseRead).await.is_ok()
            && (holds_lease || self.group.ensure_linearizable(ReadPolicy::ReadIndex).await.is_ok())
    }

    fn committed(&self) -> Option<StoredLogId> {
        self.log.committed_id().max(self.applied_at_start)
    }

    /// The last entry that this replica knows to be committed.
    pub(crate) fn commit_point(&self) -> Option<CommitPoint> {
        let id = self.committed()?;
        let entry = self.log.entry(id.index).as_ref().map(CommitPoint::from);
        let leader = self.leadership().filter(|it| it.term == id.term).map(|it| it.leader);
        let at = entry.filter(|entry| entry.id == id).and_then(|entry| entry.at);
        Some(CommitPoint { id, at, leader, first_write: self.state.first_write_up_to(id.index) })
    }

    fn leadership(&self) -> Option<Leadership> {
        // Read first: a log is truncated only after a vote in a later term.
        let end = self.log.last_id().map(|last| last.index);
        let server = self.group.server_metrics();
        let server = server.borrow_watched();
        let (term, leader) = (server.vote.leader_id.term, server.vote.leader_id.voted_for);
        let leads = server.state == ServerState::Leader && self.log.last_voted_in(term);
        server.vote.committed.then_some(Leadership { term, leader, end: end.filter(|_| leads) })
    }

    /// Looks for the commit point of another replica in this one's log and its history of terms.
    pub(crate) fn compare(&self, theirs: CommitPoint) -> Agreement {
        if self.leadership().is_some_and(|it| it.is_reuse_of(theirs)) {
            return Agreement::Conflict;
        }
        let read = |index| self.log.entry(index).as_ref().map(CommitPoint::from);
        let Some(committed) = self.committed() else { return Agreement::Consistent };
        commit_point::compare(committed, theirs, read, self.state.has_applied(theirs.id, theirs.first_write))
    }

    /// Whether a leader of `term` whose log has the entries `ids` lacks one that this replica knows to be committed. A deposed leader may.
    pub(crate) fn is_contradicted(&self, term: u64, mut ids: impl Iterator<Item = StoredLogId>) -> bool {
        self.committed().is_some_and(|committed| {
            ids.any(|id| commit_point::contradict(committed, id))
                && committed.term <= term
                && self.log.last_voted_in(term)
        })
    }

    /// Whether `append` shows that a term was used twice, so that openraft would take different entries for the same. The term then has
    /// another leader here, or this replica has committed another entry with the same id.
    pub(crate) fn is_term_reused(&self, append: &AppendEntriesRequest<TypeConfig>) -> bool {
        let own = self.group.server_metrics().borrow_watched().vote;
        if own.committed && own.leader_id.term == append.vote.leader_id.term && own != append.vote {
            return true;
        }
        let Some(committed) = self.committed() else { return false };
        let overlap = append.entries.iter().take_while(|entry| entry.log_id.index <= committed.index);
        overlap.map(CommitPoint::from).filter(|theirs| theirs.at.is_some()).last().is_some_and(|theirs| {
            let ours = self.log.entry(theirs.id.index).as_ref().map(CommitPoint::from);
            ours.is_some_and(|ours| ours.id == theirs.id && ours.at != theirs.at)
        })
    }

    /// Whether this replica leads a quorum, or follows a leader of which it has committed an entry.
    pub(crate) fn is_serving(&self, config: &Config) -> bool {
        let term = self.group.server_metrics().borrow_watched().vote.leader_id.term;
        let follows = self.last_append.is_within(Duration::from_millis(config.election_timeout_max));
        self.holds_lease(term) || (follows && self.committed().is_some_and(|committed| committed.term == term))
    }

    /// The last entry, if this replica can be elected.
    pub(crate) fn electable_end(&self) -> Option<StoredLogId> {
        let server = self.group.server_metrics();
        let server = server.borrow_watched();
        let is_voter = server.membership_config.voter_ids().any(|id| id == server.id);
        self.log.last_id().filter(|_| is_voter && self.is_participating() && !self.is_closed())
    }

    /// Whether the group, as this replica knows it, has the node `raft_id`.
    pub(crate) fn has_member(&self, raft_id: u64) -> bool {
        self.group.server_metrics().borrow_watched().membership_config.membership().get_node(&raft_id).is_some()
    }

    /// When this replica last accepted an append of its leader.
    pub(crate) fn last_append(&self) -> &LastAppend {
        &self.last_append
    }

    /// Whether this replica leads its group, as far as it knows.
    pub(crate) fn is_leader(&self) -> bool {
        self.group.server_metrics().borrow_watched().state == ServerState::Leader
    }

    pub(crate) fn id(&self) -> PartitionId {
        self.id
    }

    pub(crate) fn state(&self) -> &Arc<SharedState> {
        &self.state
    }

    pub(crate) fn log(&self) -> &SharedLog {
        &self.log
    }

    /// The proposer for the group's log.
    pub(crate) fn proposer(&self) -> &Proposer {
        &self.proposer
    }

    /// The current metrics of the group.
    pub(crate) fn metrics(&self) -> RaftMetrics<TypeConfig> {
        self.group.metrics().borrow_watched().clone()
    }

    /// The permit to install a snapshot; `None` while another one is being installed.
    pub(crate) fn begin_install(self: &Arc<Self>) -> Option<SnapshotInstall> {
        let turn = Arc::clone(&self.install_permit).try_acquire_owned().ok()?;
        Some(SnapshotInstall { replica: Arc::clone(self), _turn: turn, _guard: self.writers.guard() })
    }

    /// Returns once the replica is about to end.
    pub(crate) async fn ending(&self) {
        // The replica owns the sender, so this wait cannot fail.
        let _ = self.ending.subscribe().wait_for(|ending| *ending).await;
    }

    /// Stops the group, and returns once no part of it can write anymore.
    pub(crate) async fn shutdown(&self) {
        self.ending.send_replace(true);
        if let Err(error) = self.group.shutdown().await {
            tracing::warn!(%error, "a Raft group did not shut down cleanly");
        }
        self.writers.all_dropped().await;
    }
}

/// Lets a restarted replica start elections soon after `until`.
fn allow_campaigns_after(
    until: Instant,
    id: PartitionId,
    group: Group,
    probation: Arc<Probation>,
    context: &ReplicaContext,
) {
    // Spread out, so that replicas which start together do not start an election together.
    let campaign_at = until + Duration::from_millis(jitter(context.raft_id, id, context.config.election_timeout_min));
    spawn_boxed(async move {
        tokio::time::sleep_until(campaign_at).await;
        if probation.is_over() {
            group.runtime_config().elect(true);
        }
    });
}

/// A number below `below` that differs between nodes and partitions.
pub(super) fn jitter(raft_id: u64, id: PartitionId, below: u64) -> u64 {
    let mut hasher = SipHasher13::new();
    (raft_id, id.0).hash(&mut hasher);
    hasher.finish() % below.max(1)
}
