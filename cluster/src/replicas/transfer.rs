//! Transfers the leadership of a group to another of its voters.
//!
//! It never transfers leadership to the current leader: openraft would stop taking writes permanently.

use crate::{
    base::limits::{
        HEARTBEAT_SLACK_MS, HEARTBEAT_TIMEOUT_FACTOR, HEARTBEATS_MISSED_MAX, PROBE_DEADLINE_MS, TRANSFER_DEADLINE_MS,
    },
    protocol::types::TypeConfig,
    replicas::{pacing::heartbeat_period, proposer::Group},
};
use futures::future::BoxFuture;
use openraft::{
    async_runtime::{Instant as _, watch::WatchReceiver},
    metrics::RaftMetrics,
};
use rollcall_presence::{NodeName, PartitionId};
use std::{sync::Arc, time::Duration};
use thiserror::Error;
use tokio::time::Instant;

/// Called before this node transfers the leadership of a partition. The transfer waits for it, for a limited time.
pub type BeforeTransfer = Arc<dyn Fn(PartitionId, NodeName) -> BoxFuture<'static, ()> + Send + Sync>;

/// Why a leadership transfer failed. Except for [`TimedOut`](Self::TimedOut), nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum TransferError {
    /// This node does not lead the group.
    #[error("this node is not the group's leader")]
    NotLeader,
    /// The target has no vote, or is this node.
    #[error("the target is not another voter of the group")]
    NotAnotherVoter,
    /// The group has ended here.
    #[error("the group has stopped")]
    Stopped,
    /// The target does not respond. Its group may not run yet, and writes would stop until the next election.
    #[error("the target voter is not responding")]
    Unresponsive,
    /// The target did not take over in time, but still may.
    #[error("timed out waiting for the target voter to become leader")]
    TimedOut,
}

/// Transfers the leadership of `group` to the voter `to`, and waits until this node sees that voter lead.
///
/// # Errors
/// [`TransferError`].
pub(crate) async fn transfer(group: &Group, to: u64) -> Result<(), TransferError> {
    let mut metrics = group.metrics();
    {
        let now = metrics.borrow_watched();
        if now.current_leader != Some(now.id) {
            return Err(TransferError::NotLeader);
        }
        if to == now.id || !now.membership_config.voter_ids().any(|voter| voter == to) {
            return Err(TransferError::NotAnotherVoter);
        }
    }
    probe(group, to).await?;
    group.trigger().transfer_leader(to).await.map_err(|_| TransferError::Stopped)?;
    let taken_over = async {
        while metrics.borrow_watched().current_leader != Some(to) {
            metrics.changed().await.map_err(|_| TransferError::Stopped)?;
        }
        Ok(())
    };
    let in_time = tokio::time::timeout(Duration::from_millis(TRANSFER_DEADLINE_MS), taken_over).await;
    in_time.unwrap_or(Err(TransferError::TimedOut))
}

/// Whether a node has responded to the leader within a few heartbeats. A leadership transfer to a dead node would stop writes until the
/// next election.
pub(crate) fn is_responsive(metrics: &RaftMetrics<TypeConfig>, group: &Group, id: u64) -> bool {
    let last_ack = metrics.heartbeat.as_ref().and_then(|last_ack| last_ack.get(&id)).and_then(Option::as_ref);
    let beat = heartbeat_period(Duration::from_millis(group.config().heartbeat_interval / HEARTBEAT_TIMEOUT_FACTOR));
    let silence = beat * HEARTBEATS_MISSED_MAX + Duration::from_millis(HEARTBEAT_SLACK_MS);
    last_ack.is_some_and(|last_ack| last_ack.elapsed() < silence)
}

/// The last entry that a member is known to have.
pub(crate) fn matched(metrics: &RaftMetrics<TypeConfig>, id: u64) -> Option<u64> {
    if id == metrics.id {
        return metrics.last_log_index;
    }
    metrics.replication.as_ref()?.get(&id)?.as_ref().map(|log_id| log_id.index)
}

/// Makes sure that the voter `to` responds to this leader now. Its last known response may be from before a restart.
async fn probe(group: &Group, to: u64) -> Result<(), TransferError> {
    let mut metrics = group.metrics();
    let sent_at = Instant::now();
    group.trigger().heartbeat().await.map_err(|_| TransferError::Stopped)?;
    let responded = async {
        loop {
            {
                let now = metrics.borrow_watched();
                let last_ack = now.heartbeat.as_ref().and_then(|last_ack| last_ack.get(&to)).and_then(Option::as_ref);
                if last_ack.is_some_and(|last_ack| last_ack.elapsed() <= sent_at.elapsed()) {
                    return Ok(());
                }
            }
            metrics.changed().await.map_err(|_| TransferError::Stopped)?;
        }
    };
    // An earlier heartbeat may still be in flight, and this one waits for it.
    let deadline_ms = PROBE_DEADLINE_MS.max(2 * group.config().heartbeat_interval);
    let in_time = tokio::time::timeout(Duration::from_millis(deadline_ms), responded).await;
    in_time.unwrap_or(Err(TransferError::Unresponsive))
}
