//! Completes the readmission of an old copy: raises the versions, and ends the exemption from fencing.
//!
//! Open apps may hold versions from after the copy was taken, and would discard every presence below them.

use crate::{base::limits::RETRY_AFTER_MS, requests::change_feed::RaiseRevision, routing::homes::Homes};
use rollcall_cluster::{off_worker, readmit};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::time::sleep;

/// Returns once the revision of every partition is above the clock's floor.
pub(super) async fn raise_versions(homes: Arc<Homes>, data_dir: PathBuf) {
    tracing::warn!("this node was readmitted with an old copy of its data directory, and waits for all members");
    for partition in homes.partitions() {
        while homes.request_partition(partition.id(), RaiseRevision { only_once: false }).await.is_err() {
            sleep(Duration::from_millis(RETRY_AFTER_MS)).await;
        }
    }
    match off_worker(|| readmit::complete(&data_dir)) {
        Ok(()) => tracing::info!("the readmission of this node is complete"),
        Err(error) => {
            tracing::warn!(%error, "cannot delete the file `readmitted` in the data directory; delete it by hand")
        }
    }
}
