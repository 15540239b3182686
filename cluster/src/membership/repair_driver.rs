//! Runs [a repair](crate::recovery::repair): surveys the survivors, takes the next step, and restarts the groups assigned to this node.

use super::{
    Controller,
    message::{MembershipRequest, MembershipResponse},
    survivor_report::{ReplicaState, SurvivorReport},
};
use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        limits::{LEADER_REQUEST_TIMEOUT_MS, REPAIR_RESURVEY_MS, REPAIR_SURVEY_MS},
        tasks::spawn_boxed,
    },
    protocol::types::Proposal,
    recovery::repair::{RepairError, RepairPlan, RepairStage, plan::Survey},
    replicas::forced_restart::ForcedRestart,
};
use futures::future::join_all;
use rollcall_presence::{NodeName, PROTOCOL_WITH_REPAIR, PartitionId, Placement, PlacementCommand};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

impl Controller {
    /// Returns what a repair without the nodes `lost` still has to do. Unless `dry_run`, it also takes the next step.
    pub(crate) async fn repair(&self, lost: &[NodeName], dry_run: bool) -> Result<RepairPlan, RepairError> {
        let first = self.survey_with_retry(lost).await?;
        let plan = first.plan();
        if dry_run || plan.stage != RepairStage::Repairing {
            return Ok(plan);
        }
        // Reports are not taken at the same instant, so one survey can mistake a changing group for one without a quorum.
        sleep(Duration::from_millis(REPAIR_RESURVEY_MS)).await;
        let second = self.survey(lost).await?;
        self.take_repair_step(&first, &second).await?;
        Ok(second.plan())
    }

    /// Takes the next step on which both surveys agree, if there is one.
    async fn take_repair_step(&self, first: &Survey, second: &Survey) -> Result<(), RepairError> {
        let (restart, source) = (second.restart_point(), second.placement_source());
        if source != first.placement_source() {
            return Ok(());
        }
        if let Some((node, last_term)) = source {
            let lost = second.lost_ids().collect();
            let request = MembershipRequest::RestartPlacement { last_term, term: restart.term, lost };
            return self.request_survivor(&node, request).await.map(drop).ok_or(RepairError::Interrupted);
        }
        let (raft_ids, previous) = (second.unfenced(), first.placement.repairs.restart);
        let command = if raft_ids.is_empty() {
            let (agreed, mut partitions) = (first.repairs(), second.repairs());
            // A stray replica could rejoin the group with entries that the source lacks. It is dropped within a heartbeat.
            partitions.retain(|repair| agreed.contains(repair) && !second.has_stray_replica(repair.partition));
            if partitions.is_empty() {
                return Ok(());
            }
            PlacementCommand::Repair { previous, restart, partitions }
        } else {
            PlacementCommand::Fence { raft_ids }
        };
        tracing::warn!(?command, "repairing the cluster");
        match self
            .request_leader(&MembershipRequest::Propose(command), Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS))
            .await
        {
            Ok(MembershipResponse::Done(Ok(_))) => Ok(()),
            _ => Err(RepairError::Interrupted),
        }
    }

    /// Links lag behind a node that has just started or stopped, so a failed survey is repeated for a moment.
    async fn survey_with_retry(&self, lost: &[NodeName]) -> Result<Survey, RepairError> {
        let deadline = Instant::now() + Duration::from_millis(REPAIR_SURVEY_MS);
        loop {
            match self.survey(lost).await {
                Err(RepairError::Unreachable(_) | RepairError::StillResponding { .. }) if Instant::now() < deadline => {
                    sleep(Duration::from_millis(REPAIR_RESURVEY_MS)).await;
                }
                surveyed => return surveyed,
            }
        }
    }

    async fn survey(&self, lost: &[NodeName]) -> Result<Survey, RepairError> {
        let known = self.current_placement();
        if self.is_removed() || !known.members.contains_key(self.me()) {
            return Err(RepairError::NotMember);
        }
        let pending = survivors(&known, lost).map(|node| async move {
            match self.request_survivor(node, MembershipRequest::Survey).await {
                Some(MembershipResponse::Survey(report)) => Some((node.clone(), *report)),
                _ => None,
            }
        });
        let pending: Vec<_> = pending.collect();
        let mut reports: BTreeMap<_, _> = join_all(pending).await.into_iter().flatten().collect();
        let newest = reports.values().map(|report| &report.placement).max_by_key(|placement| placement.epoch);
        let placement = newest.unwrap_or(&known).clone();
        for node in lost {
            if !placement.members.contains_key(node) && !placement.repairs.fenced.iter().any(|(_, name)| name == node) {
                return Err(RepairError::Unknown(node.clone()));
            }
            let witness = reports.iter().find(|(_, report)| report.reaches.contains(node)).map(|(name, _)| name);
            if let Some(witness) = witness.or((node == self.me()).then_some(node)) {
                return Err(RepairError::StillResponding { lost: node.clone(), witness: witness.clone() });
            }
        }
        if let Some(silent) = survivors(&placement, lost).find(|node| !reports.contains_key(*node)) {
            return Err(RepairError::Unreachable(silent.clone()));
        }
        reports.retain(|node, _| survivors(&placement, lost).any(|survivor| survivor == node));
        Ok(Survey { placement, reports })
    }

    async fn request_survivor(&self, node: &NodeName, request: MembershipRequest) -> Option<MembershipResponse> {
        if node == self.me() {
            return self.handle_repair_request(request).await;
        }
        let response = self.context.link.control(node, request.sealed(), Duration::from_millis(REPAIR_SURVEY_MS)).await;
        MembershipResponse::opened(&response.ok()?)
    }

    /// Handles a request of the node that coordinates a repair, and responds with this node's report.
    pub(super) async fn handle_repair_request(&self, request: MembershipRequest) -> Option<MembershipResponse> {
        if let MembershipRequest::RestartPlacement { last_term, term, lost } = request {
            // In the same write as the new membership, so that the restarted group never runs without the fence.
            let fence = PlacementCommand::Fence { raft_ids: lost };
            let first = Proposal::for_placement(fence, PROTOCOL_WITH_REPAIR, self.unix_ms());
            self.force_restart(PLACEMENT, ForcedRestart { last_term_max: last_term, term, first }).await;
        }
        let placement = Placement::clone(&self.current_placement());
        let held = self.context.replica_set.idle_replicas().await;
        let reached = placement.members.iter().filter(|(name, member)| self.context.link.reaches(name, member.raft_id));
        let reaches = reached.map(|(name, _)| name.clone()).collect();
        let mut replicas = BTreeMap::new();
        for (id, replica) in held {
            replicas.insert(id, ReplicaState::of(&replica).ok()?);
        }
        replicas.retain(|_, state| state.last().is_some());
        Some(MembershipResponse::Survey(Box::new(SurvivorReport { placement, reaches, replicas })))
    }

    /// Restarts the partitions whose repair `placement` assigns to this node.
    pub(super) async fn restart_repaired(&self, placement: &Placement) {
        // An older placement, read from disk or replayed from the log, may name repairs that finished long ago.
        if !self.is_registered(placement) {
            return;
        }
        let is_mine = |id: PartitionId| placement.assignment(id).is_some_and(|at| at.voters.contains(self.me()));
        for (id, point) in placement.repairs.pending.iter().filter(|(id, _)| is_mine(**id)) {
            let (last_term_max, first) = (point.term.saturating_sub(1), Proposal::RaiseVersions(point.revision));
            self.force_restart(*id, ForcedRestart { last_term_max, term: point.term, first }).await;
        }
    }

    async fn force_restart(&self, id: PartitionId, restart: ForcedRestart) {
        let (replica_set, on_fatal) = (Arc::clone(&self.context.replica_set), Arc::clone(&self.context.on_fatal));
        // In its own task, so that a caller that gives up cannot leave the replica stopped.
        let restarted = spawn_boxed(async move {
            if let Err(error) = replica_set.force_restart(id, restart).await {
                on_fatal(&format!("the repair of {} failed: {error}; start the node again", name_of(id)));
            }
        });
        if let Err(error) = restarted.await {
            (self.context.on_fatal)(&format!("the repair of {} failed: {error}", name_of(id)));
        }
    }
}

/// The members that are neither listed as lost nor fenced by an earlier repair.
fn survivors<'a>(placement: &'a Placement, lost: &'a [NodeName]) -> impl Iterator<Item = &'a NodeName> {
    let names = placement.members.keys();
    names.filter(move |name| !lost.contains(name) && !placement.is_fenced(placement.members[*name].raft_id))
}
