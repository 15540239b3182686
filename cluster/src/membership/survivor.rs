//! This node's part in a repair: it reports its replicas, and restarts the groups that are assigned to it.

use super::{
    call::{Call, Caller},
    local_node::LocalNode,
    survivor_report::{ReplicaState, SurvivorReport},
};
use crate::{
    base::{
        group_ids::{PLACEMENT, name_of},
        tasks::{OnFatal, spawn_boxed},
    },
    protocol::types::Proposal,
    replicas::forced_restart::ForcedRestart,
};
use rollcall_presence::{PartitionId, Placement, PlacementCommand, message_codec};
use std::{collections::BTreeMap, sync::Arc};

/// Requests a survivor's report, after an optional restart.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SurveyRequest {
    pub restart: Option<PlacementRestart>,
}
message_codec!(SurveyRequest { restart });

/// Makes a survivor the only voter of the placement group, and fences the lost nodes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PlacementRestart {
    /// The term of that survivor's last entry, as surveyed. The request is ignored if its log has moved on.
    pub last_term: u64,
    pub term: u64,
    /// The Raft ids of the lost nodes.
    pub lost: Vec<u64>,
}
message_codec!(PlacementRestart { last_term, term, lost });

impl Call for SurveyRequest {
    const TAG: u8 = 7;
    type Reply = SurvivorReport;
    type Server = Survivor;

    async fn handle(self, survivor: &Survivor, caller: Caller<'_>) -> Option<SurvivorReport> {
        caller.member()?;
        survivor.survey(self).await
    }
}

/// This node as a survivor of a lost quorum.
pub(crate) struct Survivor {
    pub(super) node: Arc<LocalNode>,
    pub(super) on_fatal: OnFatal,
}

impl Survivor {
    /// Handles a request of the node that coordinates a repair, and responds with this node's report.
    pub(crate) async fn survey(&self, request: SurveyRequest) -> Option<SurvivorReport> {
        if let Some(PlacementRestart { last_term, term, lost }) = request.restart {
            // In the same write as the new membership, so that the restarted group never runs without the fence.
            let fence = PlacementCommand::Fence { raft_ids: lost };
            let first = Proposal::for_placement(fence, self.node.unix_ms());
            self.force_restart(PLACEMENT, ForcedRestart { last_term_max: last_term, term, first }).await;
        }
        let placement = Placement::clone(&self.node.current_placement());
        let held = self.node.replica_set.idle_replicas().await;
        let reached = placement.members.iter().filter(|(name, member)| self.node.link().reaches(name, member.raft_id));
        // A member that runs an earlier release has no link either, but may still serve with others like it.
        let reaches = reached.map(|(name, _)| name.clone()).chain(self.node.link().earlier_releases()).collect();
        let mut replicas = BTreeMap::new();
        for (id, replica) in held {
            replicas.insert(id, ReplicaState::of(&replica).ok()?);
        }
        replicas.retain(|_, state| state.last().is_some());
        Some(SurvivorReport { placement, reaches, replicas })
    }

    /// Restarts the partitions whose repair `placement` assigns to this node.
    pub(super) async fn restart_repaired(&self, placement: &Placement) {
        // An older placement, read from disk or replayed from the log, may name repairs that finished long ago.
        if !self.node.is_registered(placement) {
            return;
        }
        let is_mine = |id: PartitionId| placement.assignment(id).is_some_and(|at| at.voters.contains(self.node.me()));
        for (id, point) in placement.repairs.pending.iter().filter(|(id, _)| is_mine(**id)) {
            let (last_term_max, first) = (point.term.saturating_sub(1), Proposal::RaiseVersions(point.revision));
            self.force_restart(*id, ForcedRestart { last_term_max, term: point.term, first }).await;
        }
    }

    async fn force_restart(&self, id: PartitionId, restart: ForcedRestart) {
        let (replica_set, on_fatal) = (Arc::clone(&self.node.replica_set), Arc::clone(&self.on_fatal));
        // In its own task, so that a caller that gives up cannot leave the replica stopped.
        let restarted = spawn_boxed(async move {
            if let Err(error) = replica_set.force_restart(id, restart).await {
                on_fatal(&format!("the repair of {} failed: {error}; start the node again", name_of(id)));
            }
        });
        if let Err(error) = restarted.await {
            (self.on_fatal)(&format!("the repair of {} failed: {error}", name_of(id)));
        }
    }
}
