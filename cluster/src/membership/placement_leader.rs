//! The work of the placement leader: it declares nodes up or dead, plans the next moves, and commits them.
//!
//! It keeps nothing but leases, so the next leader computes the same from the committed placement. It wakes when something
//! changes or a lease may have run out, and plans at most every 100 ms.

use super::{
    leases::{Heartbeat, HeartbeatResponse, LeaseTable},
    local_node::LocalNode,
    long_wait::LongWait,
    placement_writer::PlacementWriter,
    quorum_contact::Contact,
};
use crate::{
    base::{
        group_ids::PLACEMENT,
        limits::{AWAKE_EVERY_MS, CLOCK_SKEW_MAX_MS, PLAN_EVERY_MS, SWEEP_MS},
        time::{ticks::aligned_interval, wall_clock::WallClock},
    },
    replicas::{proposer::ProposeError, role::Role},
};
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use rollcall_presence::{Move, NodeName, ObservedNodes, Placement, PlacementCommand, apply_placement, plan_moves};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until, timeout},
};

/// Owns the members' leases.
pub(super) struct PlacementLeader {
    node: Arc<LocalNode>,
    contact: Arc<Contact>,
    writer: Arc<PlacementWriter>,
    wall_clock: WallClock,
    /// How long the replicas of a dead node wait for its return, ms.
    replace_after_ms: u64,
    started: Instant,
    leases: Mutex<LeaseTable>,
    /// Wakes the task: a node has resumed its heartbeats, or has started or stopped leading partitions.
    lease_changed: Notify,
}

impl PlacementLeader {
    pub(super) fn new(
        node: Arc<LocalNode>,
        contact: Arc<Contact>,
        writer: Arc<PlacementWriter>,
        wall_clock: WallClock,
        replace_after_ms: u64,
    ) -> Self {
        Self {
            node,
            contact,
            writer,
            wall_clock,
            replace_after_ms,
            started: Instant::now(),
            leases: Mutex::default(),
            lease_changed: Notify::new(),
        }
    }

    /// Does the leader's work whenever this node leads the placement.
    pub(super) async fn run(self: Arc<Self>) {
        let mut role = self.node.replica_set.placement_role_watch();
        let mut placement = self.node.placement();
        loop {
            role.borrow_and_update();
            let Some(term) = self.node.leader_term(PLACEMENT) else {
                if role.changed().await.is_err() {
                    return;
                }
                continue;
            };
            // Leases are not transferred: a new leader needs a heartbeat from every node first. That also holds if another node led only
            // for a short time.
            *self.leases.lock() = LeaseTable::default();
            self.contact.request_heartbeat();
            tracing::info!(node = %self.node.me(), term, "this node became the placement leader");
            tokio::select! {
                () = self.lead_term(term, &mut role, &mut placement) => {}
                () = self.detect_pauses() => {}
            }
        }
    }

    async fn lead_term(
        &self,
        term: u64,
        role: &mut watch::Receiver<Role>,
        placement: &mut watch::Receiver<Arc<Placement>>,
    ) {
        let mut clock_wait = None;
        while self.node.leader_term(PLACEMENT) == Some(term) {
            let begun = Instant::now();
            let now = placement.borrow_and_update().clone();
            let due = self.lead_once(term, now, &mut clock_wait).await;
            sleep_until(begun + Duration::from_millis(PLAN_EVERY_MS)).await;
            let changed = async {
                tokio::select! {
                    _ = placement.changed() => {}
                    _ = role.changed() => {}
                    () = self.lease_changed.notified() => {}
                }
            };
            let _ = timeout(due, changed).await;
        }
    }

    /// Records at intervals that this process is awake, even while other work waits. That shows when the process was suspended. Never
    /// returns.
    async fn detect_pauses(&self) {
        let mut tick = aligned_interval(Duration::from_millis(AWAKE_EVERY_MS));
        loop {
            tick.tick().await;
            self.leases.lock().record_awake(self.now_ms());
        }
    }

    fn verdicts(&self, placement: &Placement) -> Vec<PlacementCommand> {
        let (mut leases, now_ms) = (self.leases.lock(), self.now_ms());
        leases.sync_members(placement, now_ms);
        leases.verdicts(placement, now_ms, self.replace_after_ms)
    }

    /// Does one iteration of the leader's work. Returns the time at which the next one is due if nothing happens before.
    async fn lead_once(&self, term: u64, mut placement: Arc<Placement>, clock_wait: &mut Option<LongWait>) -> Duration {
        if !placement.is_bootstrapped() {
            return Duration::from_millis(SWEEP_MS);
        }
        for verdict in self.verdicts(&placement) {
            // The last commit took time. The node may have sent a heartbeat since, or another node may lead.
            if self.node.leader_term(PLACEMENT) != Some(term) || !self.verdicts(&placement).contains(&verdict) {
                return Duration::from_millis(PLAN_EVERY_MS);
            }
            if !self.commit_if_it_changes(&mut placement, verdict).await {
                return Duration::from_millis(PLAN_EVERY_MS);
            }
        }
        let (moves, spared) = {
            let (leases, now_ms) = (self.leases.lock(), self.now_ms());
            let (live, trusted) = (leases.live(&placement, now_ms), leases.trusted(&placement, now_ms));
            let view = ObservedNodes { live: &live, trusted: &trusted, leading: &leases.leading(&placement) };
            let moves = plan_moves(&placement, view);
            // Until the clocks are known, a live leader keeps its partitions: they might go to a node whose clock is wrong.
            (moves, if leases.has_clock_verdicts(&placement, now_ms) { BTreeSet::new() } else { live })
        };
        log_clock_wait(clock_wait, !spared.is_empty());
        let mut is_held_back = false;
        for step in moves {
            let waits = match &step {
                // A forgotten node stops its groups, and the placement group could not continue without its vote.
                Move::Forget { name } => self.votes_on_placement(&placement, name),
                Move::Lead { partition, .. } => {
                    let leader = placement.assignment(*partition).and_then(|at| at.leader.as_ref());
                    leader.is_some_and(|leader| spared.contains(leader))
                }
                _ => false,
            };
            if waits {
                is_held_back = true;
                continue;
            }
            if !self.commit_if_it_changes(&mut placement, step.into()).await {
                return Duration::from_millis(PLAN_EVERY_MS);
            }
        }
        if is_held_back {
            return Duration::from_millis(PLAN_EVERY_MS);
        }
        let (leases, now_ms) = (self.leases.lock(), self.now_ms());
        let due = leases.next_due_ms(&placement, self.replace_after_ms).unwrap_or(u64::MAX);
        // If something was due and did not happen, there is no reason to hurry.
        let wait_ms = if due <= now_ms { SWEEP_MS } else { due - now_ms };
        Duration::from_millis(wait_ms.clamp(PLAN_EVERY_MS, 60 * SWEEP_MS))
    }

    /// Whether the placement group counts on a member's vote, in its latest or its committed membership.
    fn votes_on_placement(&self, placement: &Placement, name: &NodeName) -> bool {
        let Some(member) = placement.members.get(name) else { return false };
        let Some(group) = self.node.replica_set.group(PLACEMENT) else { return true };
        let metrics = group.metrics();
        let metrics = metrics.borrow_watched();
        let known = [&metrics.membership_config, &metrics.committed_membership_config];
        known.iter().any(|config| config.voter_ids().any(|voter| voter == member.raft_id))
    }

    /// Commits `command`, unless a dry run on a copy shows that it would be rejected or change nothing. `false` when the leader should
    /// commit nothing more for now.
    async fn commit_if_it_changes(&self, placement: &mut Arc<Placement>, command: PlacementCommand) -> bool {
        let mut copy = Placement::clone(placement);
        match apply_placement(&mut copy, &command) {
            Ok(rollcall_presence::Applied::Changed) => {}
            Ok(rollcall_presence::Applied::Unchanged) => return true,
            Err(rejection) => {
                tracing::debug!(?command, %rejection, "skipping a placement change that would be rejected");
                return true;
            }
        }
        let response = self.writer.commit(command.clone()).await;
        *placement = self.node.current_placement();
        match response {
            Ok(Ok(_)) => {
                tracing::debug!(?command, epoch = placement.epoch, "placement changed");
                true
            }
            // The next leader commits it. Until there is one, this happens repeatedly.
            Err(ProposeError::NotLeader { .. }) => {
                tracing::debug!(
                    ?command,
                    "placement change not committed: this node is no longer the placement leader"
                );
                false
            }
            response => {
                tracing::info!(?command, ?response, "placement change not applied");
                response.is_ok()
            }
        }
    }

    /// The nodes whose clocks are far from the median. Unless this node leads, it knows that only of itself.
    pub(super) fn skewed_clocks(&self) -> BTreeSet<NodeName> {
        if self.node.leads_placement() {
            let placement = self.node.current_placement();
            return self.leases.lock().skewed(&placement, self.now_ms());
        }
        let median = self.node.cluster_time().median();
        let is_skewed = median.is_some_and(|median| median.abs_diff((self.wall_clock)()) > CLOCK_SKEW_MAX_MS);
        BTreeSet::from_iter(is_skewed.then(|| self.node.me().clone()))
    }

    /// Handles a heartbeat, and responds once a quorum has confirmed the leadership. `None` if the sender is not a member.
    pub(super) async fn renew_lease(&self, heartbeat: &Heartbeat) -> Result<Option<HeartbeatResponse>, ProposeError> {
        if self.leases.lock().record_heartbeat(heartbeat.raft_id, heartbeat, self.now_ms(), (self.wall_clock)()) {
            self.lease_changed.notify_one();
        }
        self.writer.confirm().await?;
        let placement = self.node.current_placement();
        if placement.members.get(&heartbeat.name).is_none_or(|member| member.raft_id != heartbeat.raft_id) {
            return Ok(None);
        }
        let median_unix_ms = self.leases.lock().median_unix_ms(&placement, self.now_ms(), (self.wall_clock)());
        Ok(Some(HeartbeatResponse { epoch: placement.epoch, median_unix_ms }))
    }

    /// Time since the start, ms.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Tracks for how long leaderships have been held back until the clocks are known, and logs a long wait.
fn log_clock_wait(wait: &mut Option<LongWait>, is_waiting: bool) {
    *wait = is_waiting.then(|| wait.unwrap_or_else(LongWait::begin));
    if let Some(waited_s) = wait.as_mut().and_then(LongWait::take_due) {
        tracing::info!(waited_s, "leadership transfers are not planned: the clock of a live node is not checked yet");
    }
}
