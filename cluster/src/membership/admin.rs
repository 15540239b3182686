//! The requests of operators, which any node takes: drain and remove. Also a node's own leaving.

use super::{
    Control,
    asking::NoAnswer,
    message::{MembershipAnswer, MembershipQuestion},
};
use crate::{
    group_ids::PLACEMENT,
    limits::{ASK_LEADER_MS, SWEEP_MS},
};
use openraft::async_runtime::watch::WatchReceiver;
use rollcall_presence::{NodeName, PartitionId, PlacementCommand, PlacementRejection};
use std::time::Duration;
use thiserror::Error;
use tokio::time::{Instant, timeout_at};

/// Why an operator's request failed. Unless the variant says otherwise, nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AdminError {
    /// No member has this name.
    #[error("no member has this name")]
    Unknown,
    /// The node keeps the last replica of a partition, or is the only one that can hand it over.
    #[error("the node holds the last replica of a partition, or is the only node that can transfer it")]
    LastReplica,
    /// The placement rejects it in its current state.
    #[error("{0}")]
    Refused(String),
    /// No placement leader was reached.
    #[error("this node cannot reach a placement leader")]
    NoLeader,
    /// The request may have been taken, or may still be.
    #[error("the outcome of the request is unknown; check `rollcall status` and retry")]
    Unsure,
}

impl Control {
    pub(crate) async fn drain(&self, node: &NodeName) -> Result<(), AdminError> {
        self.wish_for(PlacementCommand::Drain { name: node.clone() }).await
    }

    pub(crate) async fn remove(&self, node: &NodeName) -> Result<(), AdminError> {
        self.wish_for(PlacementCommand::Remove { name: node.clone() }).await
    }

    async fn wish_for(&self, command: PlacementCommand) -> Result<(), AdminError> {
        let question = MembershipQuestion::Propose(command);
        match self.ask_leader(&question, Duration::from_millis(ASK_LEADER_MS)).await {
            Ok(MembershipAnswer::Done(Ok(_))) => Ok(()),
            Ok(MembershipAnswer::Done(Err(PlacementRejection::UnknownMember(_)))) => Err(AdminError::Unknown),
            Ok(MembershipAnswer::Done(Err(PlacementRejection::LastReplica(_)))) => Err(AdminError::LastReplica),
            Ok(MembershipAnswer::Done(Err(refusal))) => Err(AdminError::Refused(refusal.to_string())),
            Ok(_) | Err(NoAnswer::Unsure) => Err(AdminError::Unsure),
            Err(NoAnswer::NoLeader) => Err(AdminError::NoLeader),
        }
    }

    /// Drains this node and waits until it leads nothing that another node could lead, including the placement. Returns whether it got
    /// there within `patience`.
    pub(crate) async fn leave(&self, patience: Duration) -> bool {
        let deadline = Instant::now() + patience;
        if self.placement_now().members.len() <= 1 || self.is_removed() {
            return true;
        }
        if let Err(error) = self.drain(&self.me().clone()).await {
            tracing::warn!(%error, "failed to drain this node");
        }
        let mut placement = self.placement();
        loop {
            placement.borrow_and_update();
            if self.leads_nothing_of_use() {
                return true;
            }
            if Instant::now() >= deadline {
                return false;
            }
            // A change of leaders does not change the placement, so this also checks at intervals.
            let next = deadline.min(Instant::now() + Duration::from_millis(SWEEP_MS / 20));
            let _ = timeout_at(next, placement.changed()).await;
        }
    }

    fn leads_nothing_of_use(&self) -> bool {
        let led = self.led().into_iter().chain(self.leads_placement().then_some(PLACEMENT));
        led.into_iter().all(|id| !self.has_heir(id))
    }

    /// Whether another living member could lead the group. In a partition a learner counts too, since it gets a vote while
    /// this node drains. In the placement group the votes stay where they are.
    fn has_heir(&self, id: PartitionId) -> bool {
        let placement = self.placement_now();
        let Some(group) = self.base.hosting.group(id) else { return false };
        let metrics = group.metrics();
        let metrics = metrics.borrow_watched();
        let all: Vec<u64> = match id {
            PLACEMENT => metrics.membership_config.voter_ids().collect(),
            _ => metrics.membership_config.nodes().map(|(id, _)| *id).collect(),
        };
        let takes = |name: &NodeName, raft_id: u64| name != self.me() && all.contains(&raft_id);
        placement.members.iter().any(|(name, member)| member.accepts_replicas() && takes(name, member.raft_id))
    }
}
