//! Sends requests to the placement leader, and finds out which node that is.
//!
//! Every request is idempotent, so it is retried until it gets a response or times out.

use super::{
    call::call_member,
    leader_service::{LeaderCall, LeaderService},
    local_node::LocalNode,
    placement_writer::PlacementResult,
    propose::Propose,
};
use crate::{
    base::limits::{LEADER_REQUEST_TIMEOUT_MS, LEADER_RETRY_MS},
    replicas::proposer::ProposeError,
    transport::interface::LinkError,
};
use rollcall_presence::{NodeName, PlacementCommand, TimedAction};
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
    pub(super) service: LeaderService,
}

impl LeaderClient {
    /// Has the placement leader commit `command`.
    ///
    /// # Errors
    /// [`LeaderRequestError`]. The inner error is the rejection of the placement.
    pub(crate) async fn propose(&self, command: PlacementCommand) -> Result<PlacementResult, LeaderRequestError> {
        self.propose_action(TimedAction::Command(command)).await
    }

    pub(super) async fn propose_action(&self, action: TimedAction) -> Result<PlacementResult, LeaderRequestError> {
        let decided =
            self.request_leader(&Propose { action }, Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS)).await?;
        Ok(decided.result)
    }

    /// Sends a request to the placement leader, and retries for up to `max_wait`.
    ///
    /// # Errors
    /// [`LeaderRequestError`].
    pub(super) async fn request_leader<T>(
        &self,
        request: &impl LeaderCall<Reply = Result<T, ProposeError>>,
        max_wait: Duration,
    ) -> Result<T, LeaderRequestError> {
        let deadline = Instant::now() + max_wait;
        let mut sent = false;
        let mut hint = None;
        loop {
            let follows_hint = hint.is_some();
            let leader = hint.take().or_else(|| self.node.placement_leader());
            if let Some(leader) = leader.clone() {
                let reply = timeout_at(deadline, self.request_node(&leader, request, deadline)).await;
                match reply.unwrap_or(Err(ProposeError::Unknown)) {
                    Ok(decision) => return Ok(decision),
                    Err(ProposeError::NotLeader { leader: other }) => hint = other.filter(|other| *other != leader),
                    Err(ProposeError::Unknown) => sent = true,
                    Err(ProposeError::Busy) => {}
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
    async fn request_node<T>(
        &self,
        node: &NodeName,
        request: &impl LeaderCall<Reply = Result<T, ProposeError>>,
        deadline: Instant,
    ) -> Result<T, ProposeError> {
        if node == self.node.me() {
            return self.service.decide_here(request.clone()).await;
        }
        match call_member(self.node.link(), node, request, deadline.saturating_duration_since(Instant::now())).await {
            Ok(reply) => reply,
            Err(LinkError::Unreachable(_)) => Err(ProposeError::NotLeader { leader: None }),
            Err(LinkError::NoResponse(_)) => Err(ProposeError::Unknown),
        }
    }
}
