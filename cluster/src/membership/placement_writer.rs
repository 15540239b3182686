//! Commits changes to the placement group while this node leads it, and the call with which other members propose them.

use super::{
    call::{Call, Caller},
    leader_client::{LeaderCall, LeaderService},
    local_node::LocalNode,
    server::ControlServer,
};
use crate::{base::limits::HEARTBEAT_TIMEOUT_MS, replicas::proposer::ProposeError};
use rollcall_presence::{Applied, PlacementCommand, PlacementRejection, TimedAction, TimedEntry, message_codec};
use std::{sync::Arc, time::Duration};
use tokio::{sync::RwLock, time::timeout};

const NO_LEADER: ProposeError = ProposeError::NotLeader { leader: None };

/// What a committed entry did to the placement.
pub(crate) type PlacementResult = Result<Applied, PlacementRejection>;

/// A change or a report that the placement leader should commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Propose {
    pub action: TimedAction,
}
message_codec!(Propose { action });

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Decided {
    pub result: PlacementResult,
}
message_codec!(Decided { result });

impl Call for Propose {
    const TAG: u8 = 3;
    type Reply = Result<Decided, ProposeError>;

    async fn handle(self, server: &ControlServer, caller: Caller<'_>) -> Option<Self::Reply> {
        caller.member()?;
        Some(server.limited(server.client.decide_here(self)).await)
    }
}

impl LeaderCall for Propose {
    async fn decide(self, LeaderService { writer, .. }: &LeaderService) -> Self::Reply {
        let result = match self.action {
            TimedAction::Command(PlacementCommand::RaiseProtocol { version }) => writer.finalize(version).await?,
            TimedAction::Command(command) => writer.commit(command).await?,
            report @ TimedAction::Report(_) => writer.propose(report).await?,
        };
        Ok(Decided { result })
    }
}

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

    /// Has a quorum confirm that this node leads the placement. What is applied here is then as new as this call.
    pub(super) async fn confirm(&self) -> Result<(), ProposeError> {
        let group = self.node.placement_group().ok_or(NO_LEADER)?;
        let is_confirmed = timeout(Duration::from_millis(HEARTBEAT_TIMEOUT_MS), group.confirm_leadership()).await;
        if is_confirmed == Ok(true) { Ok(()) } else { Err(NO_LEADER) }
    }

    /// Proposes `command` to the placement group, which this node leads.
    pub(super) async fn commit(&self, command: PlacementCommand) -> Result<PlacementResult, ProposeError> {
        let admits = matches!(command, PlacementCommand::Admit(_));
        let _guard = if admits { None } else { Some(self.membership.read().await) };
        tracing::debug!(?command, "proposing a placement change");
        self.propose(TimedAction::Command(command)).await
    }

    /// The leader's part of `rollcall finalize`. No node is admitted between its check and the commit.
    async fn finalize(&self, version: u16) -> Result<PlacementResult, ProposeError> {
        let _guard = self.membership.write().await;
        self.confirm().await?;
        let oldest = self.node.current_placement().members.values().map(|member| member.release().protocol).min();
        match oldest.filter(|oldest| *oldest < version) {
            Some(offered) => Ok(Err(PlacementRejection::IncompatibleProtocol { ours: version, offered })),
            None => self.propose(TimedAction::Command(PlacementCommand::RaiseProtocol { version })).await,
        }
    }

    async fn propose(&self, action: TimedAction) -> Result<PlacementResult, ProposeError> {
        let group = self.node.placement_group().ok_or(NO_LEADER)?;
        group.propose(TimedEntry { at: self.node.unix_ms(), action }).await
    }
}
