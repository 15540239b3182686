//! Records the time of the last good backup. Only the client knows whether it has stored what a node sent.

use crate::{
    base::limits::{CATCH_UP_MS, RETRY_AFTER_MS},
    edge::node::Node,
};
use rollcall_api::service::ServiceError;
use rollcall_presence::EventReport;
use std::time::Duration;

/// How often a confirmation checks whether this node's replica has applied it.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Commits the current time as that of the last backup, and waits until this node reports it.
///
/// # Errors
/// `Unavailable` without a quorum.
pub(crate) async fn confirm(node: &Node) -> Result<(), ServiceError> {
    let unavailable = |why: &'static str| ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS };
    let peers = node.homes.peers();
    let links = peers.links();
    let reaches_majority = *links.reaches_majority().borrow();
    if !reaches_majority {
        return Err(unavailable("a majority of the cluster is unreachable"));
    }
    let before = links.event_summary().last_backup_at;
    // A report has no result, so the replicated summary shows whether it was committed.
    links.report(EventReport::BackupConfirmed).await;
    let applied = async {
        while links.event_summary().last_backup_at == before {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(Duration::from_millis(CATCH_UP_MS), applied).await.map_err(|_| {
        unavailable("the time of the backup may not be recorded: a majority of the cluster did not respond")
    })
}
