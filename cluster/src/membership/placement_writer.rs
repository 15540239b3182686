//! Commits changes to the placement group, while this node leads it.

use super::{local_node::LocalNode, message::MembershipResponse};
use crate::{base::limits::HEARTBEAT_TIMEOUT_MS, protocol::types::Proposal, replicas::proposer::ProposeError};
use rollcall_presence::{EventReport, PlacementCommand, PlacementRejection, TimedAction, TimedEntry};
use std::{sync::Arc, time::Duration};
use tokio::sync::RwLock;

/// Proposes entries to the placement group.
pub(super) struct PlacementWriter {
    node: Arc<LocalNode>,
    /// Held for writing from the check that a node is a member until it is admitted again. Changes that may remove a
    /// member hold it for reading, so the node cannot be removed in between. A finalization excludes all admissions the same way.
    pub(super) membership: RwLock<()>,
}

impl PlacementWriter {
    pub(super) fn new(node: Arc<LocalNode>) -> Self {
        Self { node, membership: RwLock::default() }
    }

    /// Whether a quorum confirms that this node leads the placement. What is applied here is then as new as this call.
    pub(super) async fn is_confirmed(&self) -> bool {
        let Some(group) = self.node.placement_group() else { return false };
        tokio::time::timeout(Duration::from_millis(HEARTBEAT_TIMEOUT_MS), group.confirm_leadership())
            .await
            .unwrap_or(false)
    }

    /// Proposes `command` to the placement group, which this node leads.
    pub(super) async fn commit(&self, command: PlacementCommand) -> MembershipResponse {
        let admits = matches!(command, PlacementCommand::Admit(_));
        let _guard = if admits { None } else { Some(self.membership.read().await) };
        tracing::debug!(?command, "proposing a placement change");
        self.propose(Proposal::for_placement(command, self.node.unix_ms())).await
    }

    /// Proposes `report` to the placement group, which this node leads.
    pub(super) async fn commit_report(&self, report: EventReport) -> MembershipResponse {
        self.propose(TimedEntry { at: self.node.unix_ms(), action: TimedAction::Report(report) }.into()).await
    }

    /// The leader's part of `rollcall finalize`. No node is admitted between its check and the commit.
    pub(super) async fn commit_finalize(&self, version: u16) -> MembershipResponse {
        let _guard = self.membership.write().await;
        if !self.is_confirmed().await {
            return MembershipResponse::NotLeader { leader: None };
        }
        let oldest = self.node.current_placement().members.values().map(|member| member.release().protocol).min();
        match oldest.filter(|oldest| *oldest < version) {
            Some(offered) => {
                MembershipResponse::Done(Err(PlacementRejection::IncompatibleProtocol { ours: version, offered }))
            }
            None => self.raise_protocol(version).await,
        }
    }

    pub(super) async fn raise_protocol(&self, version: u16) -> MembershipResponse {
        self.propose(Proposal::for_placement(PlacementCommand::RaiseProtocol { version }, self.node.unix_ms())).await
    }

    async fn propose(&self, proposal: Proposal) -> MembershipResponse {
        let Some(group) = self.node.placement_group() else { return MembershipResponse::NotLeader { leader: None } };
        match group.propose(proposal).await {
            Ok(done) => MembershipResponse::Done(done),
            Err(ProposeError::NotLeader { leader }) => MembershipResponse::NotLeader { leader },
            Err(ProposeError::Busy) => MembershipResponse::Busy,
            Err(ProposeError::Unknown) => MembershipResponse::OutcomeUnknown,
        }
    }
}
