//! The placement group: the one small Raft group that commits the members of the cluster and the replicas that each one hosts.
//!
//! It is a group like the others, in the same store, with a number that no partition has. The placement that it shows is
//! committed, and as applied on this node: it may lag, but never goes back while the process lives.

use crate::{
    base::limits::PROPOSE_DEADLINE_MS,
    protocol::types::Proposal,
    replicas::{
        proposer::{Group, ProposeError},
        replica::Replica,
    },
    state::{event_rows::newest_events, read_error::ReadError},
};
use openraft::errors::{ClientWriteError, RaftError};
use rollcall_presence::{Applied, ClusterEvent, PlacementRejection};
use std::{sync::Arc, time::Duration};
use tokio::sync::Semaphore;

/// The placement group as it runs here.
pub(crate) struct PlacementGroup {
    replica: Arc<Replica>,
    /// Shared by all values of this type, since each is created for a few calls only.
    admission: Arc<Semaphore>,
}

impl PlacementGroup {
    pub(crate) fn new(replica: Arc<Replica>, admission: Arc<Semaphore>) -> Self {
        Self { replica, admission }
    }

    pub(crate) fn group(&self) -> &Group {
        self.replica.group()
    }

    /// Whether this node still leads the group. What is applied here is then as new as this call.
    pub(crate) async fn confirm_leadership(&self) -> bool {
        self.replica.confirm_leadership().await
    }

    /// The number of committed voters; `None` in a joint configuration.
    pub(crate) fn voter_count(&self) -> Option<usize> {
        match &self.replica.metrics().committed_membership_config.membership().get_joint_config()[..] {
            [voters] => Some(voters.len()),
            _ => None,
        }
    }

    /// Up to `limit` cluster events as applied here, newest first.
    ///
    /// # Errors
    /// When they cannot be read.
    pub(crate) fn events(&self, limit: usize) -> Result<Vec<ClusterEvent>, ReadError> {
        self.replica.state().with_rows(|rows| newest_events(rows, limit))
    }

    /// Proposes an entry here, and waits until it is applied here.
    ///
    /// # Errors
    /// [`ProposeError`]; each variant says what may have happened. The inner error is the rejection of the placement: nothing changed.
    pub(crate) async fn propose(
        &self,
        proposal: impl Into<Proposal>,
    ) -> Result<Result<Applied, PlacementRejection>, ProposeError> {
        let _admitted = self.admission.try_acquire().map_err(|_| ProposeError::Busy)?;
        let written = self.group().client_write(proposal.into());
        match tokio::time::timeout(Duration::from_millis(PROPOSE_DEADLINE_MS), written).await {
            Ok(Ok(written)) => written.data.placement.ok_or(ProposeError::Unknown),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_node.map(|member| member.name) })
            }
            Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
        }
    }
}
