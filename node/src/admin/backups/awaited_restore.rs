//! What a node does while its cluster awaits a restore, and the end of that wait. The placement holds the state.

use super::restore::raise_revisions;
use crate::{
    admin::{operations::Admin, report::any_node_warns, reporter::Reporter},
    base::limits::{CATCH_UP_MS, RETRY_AFTER_MS},
    edge::node::Node,
};
use rollcall_api::{service::ServiceError, warnings::WarningCode};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// How often a completion checks whether all nodes have applied it.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Checks that clients may be served.
///
/// # Errors
/// `Unavailable` if the cluster awaits a restore, or this node cannot know that yet.
pub(crate) fn admit_client(node: &Node) -> Result<(), ServiceError> {
    let why = match node.homes.peers().links().awaits_restore() {
        Some(false) => return Ok(()),
        Some(true) => "the cluster is waiting for a backup to be restored",
        None => "this node is starting",
    };
    Err(ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS })
}

/// Keeps a scheduled backup of an incomplete cluster from becoming the newest one.
///
/// # Errors
/// `Conflict` if the cluster awaits a restore or is a second one, and `Unavailable` if this node cannot know that yet.
pub(crate) fn admit_backup(node: &Node) -> Result<(), ServiceError> {
    if node.homes.peers().placement().awaits_restore {
        let why = "the cluster awaits a restore, so a backup would be incomplete; run `rollcall restore FILE` first";
        return Err(ServiceError::Conflict(why.into()));
    }
    if node.homes.peers().links().is_suspended() {
        let why =
            "this node has founded a second cluster, so a backup would be empty; see the warning `foreign_cluster`";
        return Err(ServiceError::Conflict(why.into()));
    }
    admit_client(node)
}

/// Ends the wait, and gives the reachable nodes a moment to admit clients too.
///
/// # Errors
/// `Unavailable` without a quorum.
pub(crate) async fn complete(node: &Node, admin: &dyn Admin, reporter: &Reporter) -> Result<(), ServiceError> {
    if admit_client(node).is_ok() {
        return Ok(());
    }
    if node.homes.peers().placement().awaits_restore {
        raise_revisions(&node.homes).await?;
    }
    admin.complete_restore().await?;

    let applied = async {
        while any_node_warns(reporter, WarningCode::AwaitingRestore).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    // It is committed, so a node that lags follows later.
    let _ = timeout(Duration::from_millis(CATCH_UP_MS), applied).await;
    Ok(())
}

/// Raises or clears the warning. Returns whether it may change again.
pub(crate) fn update_warning(node: &Node) -> bool {
    const SETTING: &str = "cluster.await_restore";
    let awaits_restore = node.homes.peers().links().awaits_restore();
    if awaits_restore == Some(true) {
        let detail = format!(
            "the cluster was created with {SETTING}, and rejects clients. Run `rollcall restore FILE`, or \
             `rollcall restore --complete` to admit them without a backup"
        );
        node.warnings.raise(WarningCode::AwaitingRestore, SETTING, detail);
    } else {
        node.warnings.clear(WarningCode::AwaitingRestore, SETTING);
    }
    awaits_restore != Some(false)
}

/// Updates the warning until the wait is over.
pub(crate) async fn maintain_warning(node: Arc<Node>) {
    let mut placement = node.homes.peers().links().placement();
    while update_warning(&node) && placement.changed().await.is_ok() {}
}
