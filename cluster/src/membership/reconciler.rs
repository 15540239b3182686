//! Reconciles the placement with the groups that this node leads.
//!
//! A group with nothing to do costs nothing. A group with something to do has a task of its own, which compares the group with the
//! placement, takes the [`next_step`], and compares again. It never acts on a placement that is older than this node's leadership of the
//! group: an earlier leader may have applied a later change already.

use super::{
    fence::{EpochFence, Freshness},
    leader_choice::{Fitness, fitness_of, successor},
    leader_client::LeaderClient,
    local_node::{LocalNode, name_by_id},
    long_wait::LongWait,
    next_step::{DesiredGroup, ObservedGroup, Step, next_step, transfer_blocker},
    quorum_contact::Contact,
    vote_probe::are_voters_ready,
};
use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        injected::{self, InjectedClusterBug},
        limits::{REMOVAL_ACK_TIMEOUT_MS, STEP_MS, SWEEP_MS, TRANSFER_HOOK_TIMEOUT_MS},
        tasks::spawn_boxed,
        time::ticks::aligned_interval,
    },
    health::detector::Detector,
    protocol::types::{GroupMember, TypeConfig},
    replicas::{
        proposer::Group,
        role::Role,
        transfer::{BeforeTransfer, is_responsive, matched, transfer},
    },
};
use futures::{StreamExt, stream::FuturesUnordered};
use openraft::{ChangeMembers, ReadPolicy, async_runtime::watch::WatchReceiver, metrics::RaftMetrics};
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId, Placement, PlacementCommand, placement_voters};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    task::AbortHandle,
    time::{Instant, timeout},
};

/// The leadership transfers that this node has yet to make, by group and Raft id of the target.
type PendingTransfers = BTreeMap<(PartitionId, u64), LongWait>;

/// The state of one group's task.
struct GroupTask {
    id: PartitionId,
    group: Group,
    catch_up_goals: BTreeMap<u64, u64>,
    /// No leadership transfer is tried before this time, because the last one failed.
    transfer_backoff_until: Instant,
    /// Since when nodes wait for their removal, and the entry that they should have received by then.
    pending_removal: Option<(Instant, u64)>,
}

/// Changes the members and the leaders of the groups that this node leads.
pub(super) struct Reconciler {
    node: Arc<LocalNode>,
    contact: Arc<Contact>,
    client: Arc<LeaderClient>,
    health: Arc<Mutex<Detector>>,
    fence: Arc<Mutex<EpochFence>>,
    before_transfer: Option<BeforeTransfer>,
    /// The tasks of the groups that have something to do.
    busy: Mutex<BTreeMap<PartitionId, AbortHandle>>,
}

impl Reconciler {
    pub(super) fn new(
        node: Arc<LocalNode>,
        contact: Arc<Contact>,
        client: Arc<LeaderClient>,
        health: Arc<Mutex<Detector>>,
        fence: Arc<Mutex<EpochFence>>,
        before_transfer: Option<BeforeTransfer>,
    ) -> Self {
        Self { node, contact, client, health, fence, before_transfer, busy: Mutex::default() }
    }

    /// Starts the tasks of the groups. Runs until it is aborted.
    pub(super) async fn run(self: Arc<Self>) {
        let mut roles: FuturesUnordered<_> = FuturesUnordered::new();
        let next =
            |mut role: tokio::sync::watch::Receiver<Role>| async move { role.changed().await.ok().map(|()| role) };
        roles.extend(self.node.replica_set.partitions().iter().map(|partition| next(partition.role())));
        roles.push(next(self.node.replica_set.placement_role_watch()));
        let mut placement = self.node.placement();
        let mut sweep = aligned_interval(Duration::from_millis(SWEEP_MS));
        let mut transfers = BTreeMap::new();
        loop {
            let now = placement.borrow_and_update().clone();
            transfers = self.start_pending_tasks(&now, &transfers);
            tokio::select! {
                Some(Some(role)) = roles.next() => roles.push(next(role)),
                _ = placement.changed() => {}
                _ = sweep.tick() => {}
            }
        }
    }

    /// Starts a task for each group that has something to do and no task yet. Returns the pending leadership transfers; `earlier` are
    /// those of the previous call.
    fn start_pending_tasks(self: &Arc<Self>, placement: &Placement, earlier: &PendingTransfers) -> PendingTransfers {
        let mut transfers = PendingTransfers::new();
        if !placement.is_bootstrapped() {
            return transfers;
        }
        let all = self.node.replica_set.partitions().iter().map(|partition| partition.id()).chain([PLACEMENT]);
        for id in all {
            let Some(term) = self.node.leader_term(id) else {
                self.fence.lock().lost(id);
                continue;
            };
            self.fence.lock().leads(id, term, Instant::now());
            let Some(group) = self.node.replica_set.group(id) else { continue };
            let Some(desired) = self.desired(placement, id, &group) else { continue };
            if let Some(to) = desired.leader {
                let mut wait = earlier.get(&(id, to)).copied().unwrap_or_else(LongWait::begin);
                if let Some(waited_s) = wait.take_due() {
                    let observed = observed(&group.metrics().borrow_watched(), &group, &desired, &mut BTreeMap::new());
                    let freshness = self.freshness(id, term, placement);
                    tracing::info!(
                        group = name_of(id),
                        to = name_by_id(placement, to).map(tracing::field::display),
                        waited_s,
                        term,
                        committed = observed.committed,
                        matched = observed.matched.get(&to).copied(),
                        "leadership transfer is pending: {}",
                        pending_reason(freshness, &desired, &observed, to)
                    );
                }
                transfers.insert((id, to), wait);
            }
            if desired.changing || desired.leader.is_some() {
                self.start_task(id, group);
            }
        }
        transfers
    }

    fn start_task(self: &Arc<Self>, id: PartitionId, group: Group) {
        let mut busy = self.busy.lock();
        if busy.contains_key(&id) {
            return;
        }
        let reconciler = Arc::clone(self);
        let task = spawn_boxed(async move {
            let group_task = GroupTask {
                id,
                group,
                catch_up_goals: BTreeMap::new(),
                transfer_backoff_until: Instant::now(),
                pending_removal: None,
            };
            let _guard = BusyGuard(&reconciler, id);
            reconciler.reconcile(group_task).await;
        });
        busy.insert(id, task.abort_handle());
    }

    /// Takes steps until there is nothing to do, or another node leads.
    async fn reconcile(&self, mut group_task: GroupTask) {
        let mut placement = self.node.placement();
        let mut metrics = group_task.group.metrics();
        loop {
            let now = placement.borrow_and_update().clone();
            let Some(term) = self.node.leader_term(group_task.id) else { return };
            if metrics.borrow_watched().running_state.is_err() {
                return; // a repair has replaced this replica
            }
            let Some(mut desired) = self.desired(&now, group_task.id, &group_task.group) else { return };
            let freshness = self.freshness(group_task.id, term, &now);
            if freshness != Freshness::Fresh {
                tracing::debug!(
                    group = name_of(group_task.id),
                    epoch = now.epoch,
                    ?freshness,
                    "waiting for an up-to-date placement"
                );
                if freshness == Freshness::Unconfirmed {
                    self.contact.request_heartbeat();
                }
                let mut confirmed = self.contact.confirmations();
                let changed = async {
                    tokio::select! {
                        _ = placement.changed() => {}
                        _ = confirmed.changed() => {}
                    }
                };
                let _ = timeout(Duration::from_millis(SWEEP_MS), changed).await;
                continue;
            }
            let observed =
                observed(&metrics.borrow_watched(), &group_task.group, &desired, &mut group_task.catch_up_goals);
            if group_task.transfer_backoff_until > Instant::now()
                || injected::is_active(InjectedClusterBug::PreferredLeaderIgnored)
            {
                desired.leader = None;
            }
            let step = next_step(&desired, &observed);
            tracing::debug!(group = name_of(group_task.id), ?step, ?desired, ?observed, "next reconciliation step");
            if step == Step::Idle || (step == Step::Report && group_task.id == PLACEMENT) {
                if group_task.transfer_backoff_until > Instant::now() {
                    let _ = timeout(Duration::from_millis(SWEEP_MS), placement.changed()).await;
                    continue;
                }
                return;
            }
            let may_execute = match &step {
                Step::Voters(voters) => {
                    are_voters_ready(&self.node, group_task.id, &group_task.group, voters, &desired, &observed).await
                }
                Step::Report => self.still_leads(&group_task, term).await,
                _ => true,
            };
            // Only the placement shows the result of a report. The metrics change with every confirmation, and would repeat it at once.
            let awaits_placement = step == Step::Report;
            if !may_execute || !self.execute_step(&mut group_task, step, &observed, &now).await {
                let changed = async {
                    tokio::select! {
                        _ = placement.changed() => {}
                        _ = metrics.changed(), if !awaits_placement => {}
                    }
                };
                let _ = timeout(Duration::from_millis(SWEEP_MS), changed).await;
            }
        }
    }

    /// Takes one step. Returns whether it was taken, so that the next one can follow at once.
    async fn execute_step(
        &self,
        group_task: &mut GroupTask,
        step: Step,
        observed: &ObservedGroup,
        placement: &Placement,
    ) -> bool {
        let group = &group_task.group;
        let done = match step {
            Step::Idle | Step::AwaitCatchUp(_) | Step::AwaitCommit => return false,
            Step::Report => return self.report(group_task.id, placement).await,
            Step::TransferLeader(to) => {
                let done = self.transfer_leadership(group_task.id, group, to, placement).await;
                if !done {
                    group_task.transfer_backoff_until = Instant::now() + Duration::from_millis(SWEEP_MS);
                }
                return done;
            }
            Step::AddLearner(id) => {
                let Some(name) = name_by_id(placement, id) else { return false };
                let added = group.add_learner(id, GroupMember { name }, false);
                with_step_timeout(added).await
            }
            Step::Voters(voters) => {
                with_step_timeout(group.change_membership(ChangeMembers::ReplaceAllVoters(voters), true)).await
            }
            Step::Remove(gone) => {
                if group_task.id == PLACEMENT && !is_removal_delivered(&mut group_task.pending_removal, &gone, observed)
                {
                    return false;
                }
                with_step_timeout(group.change_membership(ChangeMembers::RemoveNodes(gone), true)).await
            }
        };
        if let Err(reason) = done {
            tracing::debug!(group = name_of(group_task.id), reason, "reconciliation step failed");
            tokio::time::sleep(Duration::from_millis(SWEEP_MS / 10)).await;
            return false;
        }
        true
    }

    /// Whether a quorum confirms this node's leadership in `term`. A deposed leader must not report: its outdated members can equal the
    /// target after a change and its reversal, while its successor still has others.
    async fn still_leads(&self, group_task: &GroupTask, term: u64) -> bool {
        with_step_timeout(group_task.group.ensure_linearizable(ReadPolicy::ReadIndex)).await.is_ok()
            && self.node.leader_term(group_task.id) == Some(term)
    }

    async fn report(&self, id: PartitionId, placement: &Placement) -> bool {
        let Some(target) = placement.assignment(id).and_then(|at| at.target.clone()) else { return false };
        let reached = PlacementCommand::Reached {
            partition: id,
            change: target.change,
            voters: target.voters,
            learners: target.learners,
        };
        match self.client.propose(reached).await {
            Ok(Ok(_)) => {}
            response => tracing::debug!(partition = %id, ?response, "failed to report a completed membership change"),
        }
        // Whether the report was accepted or not, the placement as applied here will show it soon.
        false
    }

    async fn transfer_leadership(&self, id: PartitionId, group: &Group, to: u64, placement: &Placement) -> bool {
        let Some(name) = name_by_id(placement, to) else { return false };
        if let Some(hook) = self.before_transfer.as_ref().filter(|_| id != PLACEMENT) {
            let prepared = hook(id, name.clone());
            if timeout(Duration::from_millis(TRANSFER_HOOK_TIMEOUT_MS), prepared).await.is_err() {
                tracing::warn!(group = name_of(id), "timed out sending the sessions' last-seen times to the next home");
            }
        }
        match transfer(group, to).await {
            Ok(()) => {
                tracing::debug!(group = name_of(id), to = %name, "transferred leadership");
                true
            }
            Err(error) => {
                tracing::info!(group = name_of(id), to = %name, %error, "leadership transfer failed");
                false
            }
        }
    }

    /// Whether `placement` is new enough for this node's leadership of the group in `term`.
    fn freshness(&self, id: PartitionId, term: u64, placement: &Placement) -> Freshness {
        if id == PLACEMENT {
            return Freshness::Fresh;
        }
        let mut fence = self.fence.lock();
        // The leadership may have been lost and regained since the last check.
        fence.leads(id, term, Instant::now());
        fence.freshness(id, term, placement.epoch)
    }

    fn desired(&self, placement: &Placement, id: PartitionId, group: &Group) -> Option<DesiredGroup> {
        let metrics = group.metrics();
        let (mut desired, voters) = match id {
            PLACEMENT => self.desired_placement_group(placement, &metrics.borrow_watched()),
            _ => (self.desired_partition(placement, id)?, placement.assignment(id)?.voters.clone()),
        };
        let members = metrics.borrow_watched().membership_config.clone();
        desired.changing |=
            desired.has_stray_learner(members.membership().get_joint_config(), members.nodes().map(|(id, _)| *id));
        let voters = fitness_of(&self.node, &self.health, placement, id, &voters);
        desired.unfit =
            voters.iter().filter(|(_, fitness)| *fitness != Fitness::Fit).map(|(voter, _)| *voter).collect();
        let is_ready = |to| {
            let observed = observed(&metrics.borrow_watched(), group, &desired, &mut BTreeMap::new());
            transfer_blocker(&desired, &observed, to).is_none()
                && name_by_id(placement, to).is_some_and(|name| self.node.link().reaches(&name, to))
        };
        // If a partition's assigned leader is down or leaving, the planner is about to choose another.
        if id == PLACEMENT || desired.leader.is_some() {
            desired.leader = successor(id, desired.me, desired.leader, &voters, is_ready);
        }
        Some(desired)
    }

    fn desired_partition(&self, placement: &Placement, id: PartitionId) -> Option<DesiredGroup> {
        let at = placement.assignment(id)?;
        let ids = raft_ids(placement);
        let all =
            |names: &[NodeName]| names.iter().map(|name| ids.get(name).copied()).collect::<Option<BTreeSet<u64>>>();
        let wanted = at.wanted();
        let assigned = at.leader.as_ref().and_then(|name| placement.members.get(name));
        // A learner that gains a vote has to catch up like a new replica.
        let known = at.voters.iter().chain(at.learners.iter().filter(|learner| wanted.learners.contains(learner)));
        Some(DesiredGroup {
            me: self.node.this_node.raft_id,
            voters: all(wanted.voters)?,
            learners: all(wanted.learners)?,
            existing: known.filter_map(|name| ids.get(name).copied()).collect(),
            changing: at.target.is_some(),
            leader: assigned.filter(|member| member.accepts_replicas()).map(|member| member.raft_id),
            unfit: BTreeSet::new(),
        })
    }

    /// The desired replicas of the placement group, and its current voters.
    fn desired_placement_group(
        &self,
        placement: &Placement,
        metrics: &RaftMetrics<TypeConfig>,
    ) -> (DesiredGroup, Vec<NodeName>) {
        let me = self.node.this_node.raft_id;
        let ids = raft_ids(placement);
        let group = &metrics.membership_config;
        let is_current =
            |name: &&NodeName| ids.get(*name).is_some_and(|id| group.voter_ids().any(|voter| voter == *id));
        let current: Vec<NodeName> = placement.members.keys().filter(is_current).cloned().collect();
        let voters: BTreeSet<u64> =
            placement_voters(placement, &current).iter().filter_map(|name| ids.get(name).copied()).collect();
        let learners: BTreeSet<u64> = ids.values().copied().filter(|id| !voters.contains(id)).collect();
        let wanted: BTreeSet<u64> = voters.union(&learners).copied().collect();
        let nodes: BTreeSet<u64> = group.nodes().map(|(id, _)| *id).collect();
        let configs = group.membership().get_joint_config();
        // If no member could vote, the group is left as it is.
        let changing =
            !voters.is_empty() && (configs.len() != 1 || configs.first() != Some(&voters) || nodes != wanted);
        let desired =
            DesiredGroup { me, voters, existing: learners.clone(), learners, changing, ..DesiredGroup::default() };
        (desired, current)
    }

    /// Aborts the tasks of the groups.
    pub(super) fn stop(&self) {
        for task in std::mem::take(&mut *self.busy.lock()).into_values() {
            task.abort();
        }
    }
}

/// Lets the next task of a group begin, however the current one ends.
struct BusyGuard<'a>(&'a Reconciler, PartitionId);

impl Drop for BusyGuard<'_> {
    fn drop(&mut self) {
        self.0.busy.lock().remove(&self.1);
    }
}

/// The Raft ids of all members, by name.
fn raft_ids(placement: &Placement) -> BTreeMap<&NodeName, u64> {
    placement.members.iter().map(|(name, member)| (name, member.raft_id)).collect()
}

/// Why the leadership has not been transferred to `to`, for the log.
fn pending_reason(freshness: Freshness, desired: &DesiredGroup, observed: &ObservedGroup, to: u64) -> String {
    match (freshness, transfer_blocker(desired, observed, to)) {
        (Freshness::Unconfirmed, _) => {
            "the placement leader has not responded since this node became the leader".into()
        }
        (Freshness::Behind, _) => "this node's placement is outdated".into(),
        (Freshness::Fresh, Some(blocker)) => blocker.to_string(),
        (Freshness::Fresh, None) => "the target is ready, but no attempt has succeeded".into(),
    }
}

/// Whether all removed nodes have received their removal, or had enough time for it.
fn is_removal_delivered(
    pending_removal: &mut Option<(Instant, u64)>,
    gone: &BTreeSet<u64>,
    observed: &ObservedGroup,
) -> bool {
    let (since, goal) = *pending_removal.get_or_insert((Instant::now(), observed.committed));
    let has_received = |id: &u64| observed.matched.get(id).is_some_and(|matched| *matched >= goal);
    let is_over = since.elapsed() >= Duration::from_millis(REMOVAL_ACK_TIMEOUT_MS);
    if is_over || gone.iter().all(has_received) {
        *pending_removal = None;
        return true;
    }
    false
}

fn observed(
    metrics: &RaftMetrics<TypeConfig>,
    raft: &Group,
    desired: &DesiredGroup,
    catch_up_goals: &mut BTreeMap<u64, u64>,
) -> ObservedGroup {
    let group = &metrics.membership_config;
    let nodes: BTreeSet<u64> = group.nodes().map(|(id, _)| *id).collect();
    let committed = metrics.local_committed.map_or(0, |id| id.index);
    for id in desired.voters.iter().chain(&desired.learners).filter(|id| nodes.contains(id)) {
        catch_up_goals.entry(*id).or_insert(committed);
    }
    catch_up_goals.retain(|id, _| nodes.contains(id));
    ObservedGroup {
        configs: group.membership().get_joint_config().clone(),
        is_committed: metrics.committed_membership_config.log_id() == group.log_id(),
        committed,
        matched: nodes.iter().filter_map(|id| Some((*id, matched(metrics, *id)?))).collect(),
        catch_up_goals: catch_up_goals.clone(),
        responsive: nodes.iter().copied().filter(|id| is_responsive(metrics, raft, *id)).collect(),
        nodes,
    }
}

/// Waits for a membership change, for as long as a step may take.
async fn with_step_timeout<T, E: std::fmt::Display>(change: impl Future<Output = Result<T, E>>) -> Result<(), String> {
    match timeout(Duration::from_millis(STEP_MS), change).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("timed out".to_owned()),
    }
}
