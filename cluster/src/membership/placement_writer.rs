//! Commits changes to the placement group while this node leads it.

use super::local_node::LocalNode;
use crate::{base::limits::HEARTBEAT_TIMEOUT_MS, replicas::proposer::ProposeError};
use rollcall_presence::{Applied, PlacementCommand, PlacementRejection, TimedAction, TimedEntry};
use std::{sync::Arc, time::Duration};
use tokio::{sync::RwLock, time::timeout};

const NO_LEADER: ProposeError = ProposeError::NotLeader { leader: None };

/// What a committed entry did to the placement.
pub(crate) type PlacementResult = Result<Applied, PlacementRejection>;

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
    pub(super) async fn finalize(&self, version: u16) -> Result<PlacementResult, ProposeError> {
        let _guard = self.membership.write().await;
        self.confirm().await?;
        let oldest = self.node.current_placement().members.values().map(|member| member.release().protocol).min();
        match oldest.filter(|oldest| *oldest < version) {
            Some(offered) => Ok(Err(PlacementRejection::IncompatibleProtocol { ours: version, offered })),
            None => self.propose(TimedAction::Command(PlacementCommand::RaiseProtocol { version })).await,
        }
    }

    pub(super) async fn propose(&self, action: TimedAction) -> Result<PlacementResult, ProposeError> {
        let group = self.node.placement_group().ok_or(NO_LEADER)?;
        group.propose(TimedEntry { at: self.node.unix_ms(), action }).await
    }
}
