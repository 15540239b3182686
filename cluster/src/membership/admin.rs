//! Admin requests, which any node accepts: drain, undrain, remove, the replication factor and the end of a restore. Also the
//! drain of this node before it stops.

use super::{
    leader_client::{LeaderClient, LeaderRequestError},
    local_node::LocalNode,
    quorum_contact::Contact,
    removal::Removal,
};
use crate::base::{
    group_ids::PLACEMENT,
    limits::{LEADER_REQUEST_TIMEOUT_MS, SWEEP_MS},
};
use openraft::async_runtime::watch::WatchReceiver;
use rollcall_presence::{Member, NodeName, PartitionId, Placement, PlacementCommand, PlacementRejection};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use thiserror::Error;
use tokio::time::{Instant, timeout, timeout_at};

/// Why an operator's request failed. Unless the variant says otherwise, nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AdminError {
    /// No member has this name.
    #[error("no member has this name")]
    Unknown,
    /// The node holds the last replica of a partition, or is the only one that can transfer it.
    #[error("the node holds the last replica of a partition, or is the only node that can transfer it")]
    LastReplica,
    /// The placement rejects it in its current state.
    #[error("{0}")]
    Rejected(String),
    /// No placement leader was reached.
    #[error("this node cannot reach a placement leader")]
    NoLeader,
    /// The request may have taken effect, or may still do so.
    #[error("the outcome of the request is unknown; check `rollcall status` and retry")]
    OutcomeUnknown,
}

/// Checks an operator's requests, and submits them to the placement leader.
pub(crate) struct Admin {
    node: Arc<LocalNode>,
    contact: Arc<Contact>,
    removal: Arc<Removal>,
    client: Arc<LeaderClient>,
    /// Whether this node has drained itself in order to stop.
    is_leaving: AtomicBool,
}

impl Admin {
    pub(super) fn new(
        node: Arc<LocalNode>,
        contact: Arc<Contact>,
        removal: Arc<Removal>,
        client: Arc<LeaderClient>,
    ) -> Self {
        Self { node, contact, removal, client, is_leaving: AtomicBool::new(false) }
    }

    pub(crate) async fn drain(&self, node: &NodeName) -> Result<(), AdminError> {
        self.submit(PlacementCommand::Drain { name: node.clone() }).await
    }

    pub(crate) async fn undrain(&self, node: &NodeName) -> Result<(), AdminError> {
        if self.node.current_placement().members.get(node).is_some_and(Member::is_removing) {
            return Err(AdminError::Rejected(format!(
                "{node} is being removed, which cannot be canceled; afterward it can rejoin with an empty data directory"
            )));
        }
        self.submit(PlacementCommand::Undrain { name: node.clone() }).await
    }

    /// Drains this node again if its drain was canceled while it stops. Otherwise it would stop as the leader of partitions.
    pub(super) async fn keep_leaving(&self, placement: &Placement) {
        if self.is_leaving.load(Ordering::Acquire)
            && placement.members.get(self.node.me()).is_some_and(Member::accepts_replicas)
            && let Err(error) = self.drain(self.node.me()).await
        {
            tracing::debug!(%error, "failed to drain this node again");
        }
    }

    pub(crate) async fn remove(&self, node: &NodeName) -> Result<(), AdminError> {
        self.submit(PlacementCommand::Remove { name: node.clone() }).await
    }

    pub(crate) async fn set_replication(&self, replication: u8) -> Result<(), AdminError> {
        let current = self.node.current_placement();
        if !self.contact.current().reaches_majority && current.members.len() > 1 {
            return Err(AdminError::NoLeader);
        }
        // The links show a failure seconds before the node is declared dead.
        let is_up = |(name, member): &(&NodeName, &Member)| {
            member.accepts_replicas() && (*name == self.node.me() || self.node.link().reaches(name, member.raft_id))
        };
        let up = current.members.iter().filter(is_up).count();
        if up < usize::from(replication) {
            return Err(AdminError::Rejected(format!(
                "{replication} replicas need {replication} nodes that are up, but this node sees {up}: add, start or undrain nodes first"
            )));
        }
        self.submit(PlacementCommand::SetReplication { replication }).await?;
        // The caller's next status request to this node should show the new target.
        let mut placement = self.node.placement();
        let applied = placement.wait_for(|placement| placement.replication == replication);
        let _ = timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), applied).await;
        Ok(())
    }

    pub(crate) async fn complete_restore(&self) -> Result<(), AdminError> {
        let placement = self.node.current_placement();
        if placement.awaits_restore {
            return self.submit(PlacementCommand::CompleteRestore).await;
        }
        if placement.is_bootstrapped() { Ok(()) } else { Err(AdminError::NoLeader) }
    }

    pub(super) async fn submit(&self, command: PlacementCommand) -> Result<(), AdminError> {
        match self.client.propose(command).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(PlacementRejection::UnknownMember(_))) => Err(AdminError::Unknown),
            Ok(Err(PlacementRejection::LastReplica(_))) => Err(AdminError::LastReplica),
            Ok(Err(rejection)) => Err(AdminError::Rejected(rejection.to_string())),
            Err(LeaderRequestError::OutcomeUnknown) => Err(AdminError::OutcomeUnknown),
            Err(LeaderRequestError::NoLeader) => Err(AdminError::NoLeader),
        }
    }

    /// Drains this node and waits until it leads nothing that another node could lead, including the placement. Returns whether it got
    /// there within `max_wait`.
    pub(crate) async fn leave(&self, max_wait: Duration) -> bool {
        let deadline = Instant::now() + max_wait;
        let awaits_upgrade = *self.node.replica_set.awaits_upgrade().borrow();
        if self.node.current_placement().members.len() <= 1 || self.removal.is_removed() || awaits_upgrade {
            return true;
        }
        self.is_leaving.store(true, Ordering::Release);
        if let Err(error) = self.drain(&self.node.me().clone()).await {
            tracing::warn!(%error, "failed to drain this node");
        }
        let mut placement = self.node.placement();
        loop {
            placement.borrow_and_update();
            if self.has_nothing_to_transfer() {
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

    fn has_nothing_to_transfer(&self) -> bool {
        let all = self.node.replica_set.partitions().iter().map(|partition| partition.id()).chain([PLACEMENT]);
        all.filter(|id| self.node.leader_term(*id).is_some()).all(|id| !self.has_successor(id))
    }

    /// Whether another live member could lead the group. In a partition a learner counts too, since it is about to get a vote.
    /// In the placement group the votes stay where they are.
    fn has_successor(&self, id: PartitionId) -> bool {
        let placement = self.node.current_placement();
        let Some(group) = self.node.replica_set.group(id) else { return false };
        let metrics = group.metrics();
        let metrics = metrics.borrow_watched();
        let all: Vec<u64> = match id {
            PLACEMENT => metrics.membership_config.voter_ids().collect(),
            _ => metrics.membership_config.nodes().map(|(id, _)| *id).collect(),
        };
        let is_candidate = |name: &NodeName, raft_id: u64| name != self.node.me() && all.contains(&raft_id);
        placement.members.iter().any(|(name, member)| member.accepts_replicas() && is_candidate(name, member.raft_id))
    }
}
