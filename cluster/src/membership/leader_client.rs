//! Sends requests to the placement leader, and finds out which node that is.
//!
//! Every request is idempotent, so it is retried until it gets a response or times out.

use super::{
    address_book::AddressBook,
    call::{Call, call_member},
    local_node::LocalNode,
    placement_leader::PlacementLeader,
    placement_writer::{PlacementResult, PlacementWriter, Propose},
};
use crate::{
    base::limits::{LEADER_REQUEST_TIMEOUT_MS, LEADER_RETRY_MS},
    replicas::proposer::ProposeError,
    transport::interface::LinkError,
};
use rollcall_presence::{NodeName, PlacementCommand, TimedAction};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// A call that only the placement leader decides.
pub(super) trait LeaderCall: Call + Clone {
    /// The reply of a node that leads the placement, as far as it knows.
    fn decide(self, service: &LeaderService) -> impl Future<Output = Self::Reply> + Send;
}

/// The parts with which the placement leader decides.
pub(super) struct LeaderService {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) leader: Arc<PlacementLeader>,
}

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
            return self.decide_here(request.clone()).await;
        }
        match call_member(self.node.link(), node, request, deadline.saturating_duration_since(Instant::now())).await {
            Ok(reply) => reply,
            Err(LinkError::Unreachable(_)) => Err(ProposeError::NotLeader { leader: None }),
            Err(LinkError::NoResponse(_)) => Err(ProposeError::Unknown),
        }
    }

    /// Decides a request if this node leads the placement.
    pub(super) async fn decide_here<T>(
        &self,
        request: impl LeaderCall<Reply = Result<T, ProposeError>>,
    ) -> Result<T, ProposeError> {
        if !self.node.leads_placement() {
            return Err(ProposeError::NotLeader { leader: self.node.placement_leader() });
        }
        request.decide(&self.service).await
    }
}
