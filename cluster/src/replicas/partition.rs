//! One partition on this node: proposing, confirming, reading and reporting.
//!
//! It lives as long as the process, and wraps the replica that is hosted here at the moment, if any. Nothing goes through a replica that is
//! being dropped.

use super::{
    proposer::{OnOutcome, ProposeError},
    replica::{Replica, SnapshotInstall},
    role::{self, Role, RoleWatch},
};
use crate::{
    base::{
        injected::{self, InjectedClusterBug},
        limits::PROPOSE_DEADLINE_MS,
        off_worker::HandoffLock,
        pressure::Pressure,
    },
    protocol::types::TypeConfig,
    state::{read_error::NotHosted, shared_state::SharedState, view::View},
};
use futures::future::BoxFuture;
use openraft::metrics::RaftMetrics;
use parking_lot::Mutex;
use rollcall_presence::{Command, NodeName, Outcome, PartitionId, UnixMs};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use thiserror::Error;
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

/// This node cannot confirm that it is the partition's home.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("this node cannot confirm that it is the home of the partition")]
pub struct NotLeader {
    /// The home, if this node knows it.
    pub leader: Option<NodeName>,
}

/// One replica of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaReport {
    pub node: NodeName,
    pub voter: bool,
    /// The last entry that is known to be on its disk. Only the leader knows that.
    pub matched: Option<u64>,
}

/// A partition as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReport {
    pub id: PartitionId,
    pub leader: Option<NodeName>,
    pub term: u64,
    pub replicas: Vec<ReplicaReport>,
    /// The last entry known to be committed.
    pub committed: Option<u64>,
    /// The last entry applied here; `None` until the stored rows are checked, since the replica does not serve before.
    pub applied: Option<u64>,
    /// The last entry of the log that was purged, behind a snapshot.
    pub purged: Option<u64>,
    /// Users with stored data.
    pub users: u64,
    /// Users with a live session.
    pub online: u64,
    /// Whether the group runs here, and has a leader.
    pub healthy: bool,
}

/// One partition on this node. It stays while replicas of it come and go.
pub struct Partition {
    id: PartitionId,
    replica: HandoffLock<Option<Arc<Replica>>>,
    role_watch: Arc<RoleWatch>,
    is_unchecked: AtomicBool,
    proposed: AtomicU64,
    committed: Arc<AtomicU64>,
    /// The pressure on this node, and on a majority of the voters.
    pub(crate) pressure: Mutex<(Pressure, Pressure)>,
}

impl Partition {
    /// A partition without a replica here.
    #[must_use]
    pub(crate) fn new(id: PartitionId) -> Self {
        Self {
            id,
            replica: HandoffLock::new(None),
            role_watch: Arc::new(RoleWatch::new()),
            is_unchecked: AtomicBool::new(false),
            proposed: AtomicU64::new(0),
            committed: Arc::default(),
            pressure: Mutex::default(),
        }
    }

    /// Uses `replica` from now on. This node is the home only with `health`, which says whether the disk keeps up, and unless the cluster
    /// `awaits_upgrade`.
    pub(crate) fn attach(
        &self,
        replica: Arc<Replica>,
        health: watch::Receiver<bool>,
        awaits_upgrade: watch::Receiver<bool>,
    ) {
        let mut slot = self.replica.write();
        role::follow(replica.group(), replica.state().term(), health, awaits_upgrade, Arc::clone(&self.role_watch));
        *slot = Some(replica);
    }

    /// Stops using the replica, and returns it. All readers have finished by then.
    pub(crate) fn detach(&self) -> Option<Arc<Replica>> {
        let replica = self.replica.write().take();
        if replica.is_some() {
            self.role_watch.next_replica();
        }
        replica
    }

    /// Records whether the stored rows have yet to be compared with their digest. Until then the replica takes part in its group, but is
    /// neither read nor the home: a lost row could be a block.
    pub(crate) fn set_unchecked(&self, is_unchecked: bool) {
        self.is_unchecked.store(is_unchecked, Ordering::Release);
        self.role_watch.set_unchecked(is_unchecked);
    }

    pub(crate) fn is_unchecked(&self) -> bool {
        self.is_unchecked.load(Ordering::Acquire)
    }

    /// The replica, if one is hosted here.
    pub(crate) fn replica(&self) -> Option<Arc<Replica>> {
        self.replica.read().clone()
    }

    /// The permit to install a snapshot in the local replica; `None` if there is no replica, or another snapshot is being installed.
    pub(crate) fn begin_install(&self) -> Option<SnapshotInstall> {
        // Taken under the lock, so a caller that removes the replica also waits for this install.
        let slot = self.replica.read();
        slot.as_ref().and_then(Replica::begin_install)
    }

    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// The pressure that limits the writes that this node may propose.
    pub fn write_pressure(&self) -> Pressure {
        let (own, majority) = *self.pressure.lock();
        if own == Pressure::Exhausted { own } else { majority }
    }

    /// Whether the disk has room for new entries, or for catching up. If a majority is exhausted, the leader limits its writes.
    pub(super) fn may_replicate(&self, is_catching_up: bool) -> bool {
        let (own, majority) = *self.pressure.lock();
        own < Pressure::Exhausted || (majority == own && !is_catching_up)
    }

    /// Whether a replica is hosted here.
    pub fn is_hosted(&self) -> bool {
        self.replica.read().is_some()
    }

    /// The role of this node in the partition, as it changes, across all replicas of it that come and go here.
    pub fn role(&self) -> watch::Receiver<Role> {
        self.role_watch.role()
    }

    /// The role of this node in the partition at the moment.
    pub(crate) fn current_role(&self) -> Role {
        self.role_watch.now()
    }

    /// See [`RoleWatch::elected_term`].
    pub(crate) fn elected_term(&self) -> Option<u64> {
        self.role_watch.elected_term()
    }

    /// Records the leader that other nodes name. It counts while no replica here knows better.
    pub fn set_leader_hint(&self, leader: Option<NodeName>) {
        self.role_watch.hint(leader);
    }

    /// Proposes `command` and waits until it is applied here, for at most 5 s.
    ///
    /// # Errors
    /// [`ProposeError`]; each variant says what may have happened.
    pub fn propose(&self, command: Command) -> BoxFuture<'_, Result<Arc<Outcome>, ProposeError>> {
        Box::pin(async move {
            let applied =
                timeout(Duration::from_millis(PROPOSE_DEADLINE_MS), self.propose_until_applied(command)).await;
            applied.unwrap_or(Err(ProposeError::Unknown))
        })
    }

    /// Proposes `command` and waits until it is applied here, or never will be under this home. There is no time limit: a group that loses
    /// its quorum and regains it under the same leader continues with its pending commands. Callers whose timers and connections depend on
    /// the outcome must learn of it, however late.
    ///
    /// The command is queued before this function returns, so commands are applied in the order of the calls, whenever their futures are
    /// polled.
    ///
    /// # Errors
    /// [`ProposeError`]; each variant says what may have happened.
    pub fn propose_until_applied(&self, command: Command) -> BoxFuture<'static, Result<Arc<Outcome>, ProposeError>> {
        let (reply, outcome) = oneshot::channel();
        self.propose_then(command, Box::new(|result| drop(reply.send(result))));
        Box::pin(async { outcome.await.unwrap_or(Err(ProposeError::Unknown)) })
    }

    /// The same with a callback, so that no task has to wait. `then` is called exactly once, possibly before this function returns.
    pub fn propose_then(&self, command: Command, then: OnOutcome) {
        tracing::trace!(target: "rollcall::path", hop = "Partition::propose_then");
        let replica = match self.home_term().and_then(|_| self.replica().ok_or(NotLeader { leader: None })) {
            Ok(replica) => replica,
            Err(NotLeader { leader }) => return then(Err(ProposeError::NotLeader { leader })),
        };
        self.proposed.fetch_add(1, Ordering::Relaxed);
        let committed = Arc::clone(&self.committed);
        let counted: OnOutcome = Box::new(move |result| {
            committed.fetch_add(result.is_ok().into(), Ordering::Relaxed);
            then(result);
        });
        replica.proposer().propose(command, counted);
    }

    /// Corrects the time of the partition if it is ahead of the current time and this node is the home. This works even if no client
    /// writes.
    pub(crate) fn check_time(&self) {
        if let (Role::Leader { .. }, Some(replica)) = (self.current_role(), self.replica()) {
            replica.proposer().time().check();
        }
    }

    /// Makes all replicas forget that time had been ahead up to `until`. To be called once no stored time is ahead anymore.
    pub fn forget_ahead(&self, until: UnixMs) {
        if let Some(replica) = self.replica() {
            replica.proposer().time().forget(until);
        }
    }

    /// How many commands were proposed here since the process started, and how many of them were committed and applied.
    pub fn proposals(&self) -> (u64, u64) {
        (self.proposed.load(Ordering::Relaxed), self.committed.load(Ordering::Relaxed))
    }

    /// Confirms that this node is still the home, and returns the term. Reads from now on see every acknowledged write. This is cheap
    /// while the leader's lease is valid. Without one it takes a round trip to a quorum.
    ///
    /// # Errors
    /// [`NotLeader`] if it is not the home, or cannot confirm it.
    pub fn confirm(&self) -> BoxFuture<'_, Result<u64, NotLeader>> {
        Box::pin(self.confirm_term())
    }

    /// Confirms without waiting that this node is still the home, and returns its term. `None` means that [`confirm`](Self::confirm) may
    /// know more.
    pub fn confirmed(&self) -> Option<u64> {
        let term = self.home_term().ok()?;
        let holds_lease = self.replica.read().as_ref().is_some_and(|replica| replica.holds_lease(term));
        (holds_lease || injected::is_active(InjectedClusterBug::LeaseReadsWhilePaused)).then_some(term)
    }

    async fn confirm_term(&self) -> Result<u64, NotLeader> {
        if let Some(term) = self.confirmed() {
            return Ok(term);
        }
        let term = self.home_term()?;
        let Some(replica) = self.replica() else { return Err(NotLeader { leader: None }) };
        let leads = replica.confirm_leadership().await;
        // A term that began meanwhile belongs to another home, or its first entry has not reached the caller yet.
        if leads && self.home_term() == Ok(term) { Ok(term) } else { Err(NotLeader { leader: None }) }
    }

    fn home_term(&self) -> Result<u64, NotLeader> {
        match self.role_watch.now() {
            Role::Leader { term } => Ok(term),
            Role::Follower { leader } => Err(NotLeader { leader }),
        }
    }

    /// Reads one consistent view. No entry is applied meanwhile, so `read` must be brief. It must not call this function again.
    ///
    /// # Errors
    /// [`NotHosted`] when no replica is hosted here, or its stored rows are not checked yet.
    pub fn read<T>(&self, read: impl FnOnce(&View<'_>) -> T) -> Result<T, NotHosted> {
        // The lock is held while reading, because the rows of a dropped replica vanish one by one.
        let slot = self.replica.read();
        Ok(slot.as_ref().filter(|_| !self.is_unchecked()).ok_or(NotHosted)?.state().read(read))
    }

    /// Works on the state of the local replica. The replica cannot be dropped meanwhile, so `work` must be brief.
    ///
    /// # Errors
    /// [`NotHosted`] when no replica is hosted here.
    pub(crate) fn with_state<T>(&self, work: impl FnOnce(&Arc<SharedState>) -> T) -> Result<T, NotHosted> {
        let slot = self.replica.read();
        Ok(work(slot.as_ref().ok_or(NotHosted)?.state()))
    }

    /// The partition as the local replica sees it; `None` without a replica.
    pub fn status(&self) -> Option<PartitionReport> {
        let replica = self.replica()?;
        let ledger = replica.state().read(|view| view.ledger());
        let metrics = replica.metrics();
        let members = &metrics.membership_config;
        let name = |id: u64| members.get_node(&id).map(|member| member.name.clone());
        let replicas = members.nodes().map(|(id, member)| ReplicaReport {
            node: member.name.clone(),
            voter: members.voter_ids().any(|voter| voter == *id),
            matched: matched(&metrics, *id),
        });
        Some(PartitionReport {
            id: self.id,
            leader: metrics.current_leader.and_then(name),
            term: metrics.current_term,
            replicas: replicas.collect(),
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index).filter(|_| !self.is_unchecked()),
            purged: metrics.purged.map(|id| id.index),
            users: ledger.users,
            online: ledger.online,
            healthy: metrics.running_state.is_ok() && metrics.current_leader.is_some(),
        })
    }
}

/// The last entry that is known to be on a member's disk.
fn matched(metrics: &RaftMetrics<TypeConfig>, id: u64) -> Option<u64> {
    if id == metrics.id {
        return metrics.last_log_index;
    }
    metrics.replication.as_ref()?.get(&id)?.as_ref().map(|log_id| log_id.index)
}
