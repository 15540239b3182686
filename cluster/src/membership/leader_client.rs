//! Sends requests to the placement leader, and finds out which node that is.
//!
//! Every request is idempotent, so it is retried until it gets a response or times out.

use super::{
    leader_service::LeaderService,
    local_node::LocalNode,
    message::{MembershipRequest, MembershipResponse},
};
use crate::{
    base::limits::LEADER_RETRY_MS,
    transport::interface::{LinkError, Peer},
};
use rollcall_presence::NodeName;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// Why there is no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaderRequestError {
    /// No placement leader was reached. Nothing was changed.
    NoLeader,
    /// A placement leader was reached, but the result is unknown.
    OutcomeUnknown,
}

/// A client of the placement leader, which may be this node.
pub(crate) struct LeaderClient {
    pub(super) node: Arc<LocalNode>,
    pub(super) service: Arc<LeaderService>,
}

impl LeaderClient {
    /// Sends a request to the placement leader, and retries for up to `max_wait`.
    ///
    /// # Errors
    /// [`LeaderRequestError`].
    pub(crate) async fn request_leader(
        &self,
        request: &MembershipRequest,
        max_wait: Duration,
    ) -> Result<MembershipResponse, LeaderRequestError> {
        let deadline = Instant::now() + max_wait;
        let mut sent = false;
        let mut hint = None;
        loop {
            let follows_hint = hint.is_some();
            let leader = hint.take().or_else(|| self.node.placement_leader());
            if let Some(leader) = leader.clone() {
                match timeout_at(deadline, self.request_node(&leader, request, deadline)).await {
                    Ok(Ok(MembershipResponse::NotLeader { leader: other })) => {
                        hint = other.filter(|other| *other != leader);
                    }
                    Ok(Ok(MembershipResponse::OutcomeUnknown)) | Ok(Err(LinkError::NoResponse(_))) | Err(_) => {
                        sent = true
                    }
                    Ok(Ok(MembershipResponse::Busy)) | Ok(Err(LinkError::Unreachable(_))) => {}
                    Ok(Ok(response)) => return Ok(response),
                }
            }
            if Instant::now() >= deadline {
                return Err(if sent { LeaderRequestError::OutcomeUnknown } else { LeaderRequestError::NoLeader });
            }
            if hint.is_none() || follows_hint {
                // No leader is known, or two nodes may name each other. Wait for a new role, or for the link to come up.
                let mut role = self.node.replica_set.placement_role_watch();
                let changed = timeout(Duration::from_millis(LEADER_RETRY_MS), role.changed());
                let _ = timeout_at(deadline, changed).await;
            }
        }
    }

    /// Sends a request to one node, which may be this one.
    async fn request_node(
        &self,
        node: &NodeName,
        request: &MembershipRequest,
        deadline: Instant,
    ) -> Result<MembershipResponse, LinkError> {
        if node == self.node.me() {
            let me = &self.node.this_node;
            let from = Peer { name: me.name.clone(), raft_id: me.raft_id, generation: me.generation };
            return Ok(self.service.handle_as_leader(Some(&from), request.clone()).await);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        let response = self.node.link().control(node, request.sealed(), left).await?;
        MembershipResponse::opened(&response).ok_or_else(|| LinkError::NoResponse(node.clone()))
    }
}
