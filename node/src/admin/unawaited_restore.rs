//! Warns if this node joined a new cluster with `cluster.await_restore`, but the cluster was created without it.
//!
//! Only the setting at the node's first start counts, and a marker file remembers it. The cluster's events show the rest.

use super::{backups::restore::raise_revisions, report::any_node_warns, reporter::Reporter};
use crate::base::limits::{CATCH_UP_MS, RETRY_AFTER_MS};
use rollcall_api::{
    service::ServiceError,
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::{Cluster, atomic_file, spawn_boxed};
use rollcall_config::Settings;
use rollcall_presence::{EventDetail, EventReport, limits::PAGE_MAX};
use std::{fs, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

/// The marker in the data directory.
const FILE: &str = "expects-restore";
/// How long a cluster counts as new, ms. Nodes that are added later usually have the setting only as a precaution.
const NEW_CLUSTER_MS: u64 = 3_600_000;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const DETAIL: &str = "the node joined with cluster.await_restore, but the cluster was created without it and admits clients. Until a \
    restore, they lack their blocks and invisibility. Set it on every node and start over with empty data directories, or run \
    `rollcall restore --complete` to keep this cluster";

/// Returns the task that maintains the warning, if this node expects a restore.
pub(crate) fn spawn(settings: &Settings, cluster: &Arc<Cluster>, warnings: &Warnings) -> Option<JoinHandle<()>> {
    let marker = settings.node.data_dir.join(FILE);
    if settings.cluster.await_restore && cluster.identity().is_first_start {
        if let Err(error) = atomic_file::create_new(&marker, &[]) {
            tracing::warn!(%error, "cannot record that this node expects a restore; check the data directory");
        }
    } else if !marker.exists() {
        return None;
    }
    Some(spawn_boxed(maintain_warning(cluster.clone(), warnings.clone(), marker)))
}

async fn maintain_warning(cluster: Arc<Cluster>, warnings: Warnings, marker: PathBuf) {
    loop {
        match is_unawaited(&cluster) {
            Some(true) => warnings.raise(WarningCode::RestoreNotAwaited, "", DETAIL),
            Some(false) => break,
            None => {}
        }
        sleep(POLL_INTERVAL).await;
    }
    let _ = fs::remove_file(marker); // otherwise the next start checks again
    warnings.clear(WarningCode::RestoreNotAwaited, "");
}

/// `None` until this node has applied its own admission.
fn is_unawaited(cluster: &Cluster) -> Option<bool> {
    let (placement, this) = (cluster.placement().borrow().clone(), cluster.identity());
    placement.members.get(&this.node).filter(|member| member.raft_id == this.raft_id)?;
    if placement.awaits_restore {
        return Some(false);
    }
    let events = cluster.events(PAGE_MAX)?;
    let created = events.iter().find(|event| event.detail == EventDetail::ClusterCreated);
    let joined =
        events.iter().find(|event| event.detail == EventDetail::NodeJoined && event.node.as_ref() == Some(&this.node));
    let was_new =
        created.zip(joined).is_some_and(|(created, joined)| joined.at.saturating_sub(created.at) < NEW_CLUSTER_MS);
    Some(was_new && events.iter().all(|event| event.detail != EventDetail::RestoreCompleted))
}

/// Clears the warning on all nodes, if a reachable one has it. The cluster replaces a lost one then, so its versions are raised.
///
/// # Errors
/// `Unavailable` if the warning remains.
pub(crate) async fn dismiss(reporter: &Reporter) -> Result<(), ServiceError> {
    if !any_node_warns(reporter, WarningCode::RestoreNotAwaited).await {
        return Ok(());
    }
    raise_revisions(&reporter.node.homes).await?;
    reporter.node.homes.peers().links().report(EventReport::RestoreCompleted).await;
    let cleared = async {
        while any_node_warns(reporter, WarningCode::RestoreNotAwaited).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    let why = "not all nodes have confirmed that the restore is complete";
    timeout(Duration::from_millis(CATCH_UP_MS), cleared)
        .await
        .map_err(|_| ServiceError::Unavailable { why, after_ms: RETRY_AFTER_MS })
}
