//! Coordinates a repair: surveys the survivors, and takes the next step.

use super::{RepairError, RepairPlan, RepairStage, plan::Survey};
use crate::{
    base::limits::{REPAIR_RESURVEY_MS, REPAIR_SURVEY_MS},
    membership::{
        call::call_member,
        leader_client::LeaderClient,
        local_node::LocalNode,
        removal::Removal,
        survivor::{PlacementRestart, SurveyRequest, Survivor},
        survivor_report::SurvivorReport,
    },
};
use futures::future::join_all;
use rollcall_presence::{NodeName, Placement, PlacementCommand};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

/// The coordinator of a repair. It keeps no state.
pub(crate) struct RepairDriver<'a> {
    pub(crate) node: &'a LocalNode,
    pub(crate) removal: &'a Removal,
    pub(crate) client: &'a LeaderClient,
    pub(crate) survivor: &'a Survivor,
}

impl RepairDriver<'_> {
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
        let (restart, source) = (second.restart_point(self.node.unix_ms()), second.placement_source());
        if source != first.placement_source() {
            return Ok(());
        }
        if let Some((node, last_term)) = source {
            let lost = second.lost_ids().collect();
            let restart = Some(PlacementRestart { last_term, term: restart.term, lost });
            return self
                .request_survivor(&node, SurveyRequest { restart })
                .await
                .map(drop)
                .ok_or(RepairError::Interrupted);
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
        match self.client.propose(command).await {
            Ok(Ok(_)) => Ok(()),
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
        let known = self.node.current_placement();
        if self.removal.is_removed() || !known.members.contains_key(self.node.me()) {
            return Err(RepairError::NotMember);
        }
        let pending = survivors(&known, lost).map(|node| async move {
            Some((node.clone(), self.request_survivor(node, SurveyRequest { restart: None }).await?))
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
            if let Some(witness) = witness.or((node == self.node.me()).then_some(node)) {
                return Err(RepairError::StillResponding { lost: node.clone(), witness: witness.clone() });
            }
        }
        if let Some(silent) = survivors(&placement, lost).find(|node| !reports.contains_key(*node)) {
            return Err(RepairError::Unreachable(silent.clone()));
        }
        reports.retain(|node, _| survivors(&placement, lost).any(|survivor| survivor == node));
        Ok(Survey { placement, reports })
    }

    async fn request_survivor(&self, node: &NodeName, request: SurveyRequest) -> Option<SurvivorReport> {
        if node == self.node.me() {
            return self.survivor.survey(request).await;
        }
        call_member(self.node.link(), node, &request, Duration::from_millis(REPAIR_SURVEY_MS)).await.ok()
    }
}

/// The members that are neither listed as lost nor fenced by an earlier repair.
fn survivors<'a>(placement: &'a Placement, lost: &'a [NodeName]) -> impl Iterator<Item = &'a NodeName> {
    let names = placement.members.keys();
    names.filter(move |name| !lost.contains(name) && !placement.is_fenced(placement.members[*name].raft_id))
}
