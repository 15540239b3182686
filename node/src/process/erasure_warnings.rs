//! Warns while this node fails to erase deleted data from its files, or is late with that.

use rollcall_api::warnings::{WarningCode, Warnings};
use rollcall_cluster::{Cluster, ErasureStatus, aligned_sleep};
use std::{sync::Arc, time::Duration};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is aborted. `within_s` is `cluster.erase_within_s`.
pub(super) async fn run(cluster: Arc<Cluster>, within_s: u64, warnings: Warnings) {
    loop {
        let ErasureStatus { pending_since, failure } = cluster.erasure();
        let is_late =
            pending_since.is_some_and(|since| cluster.steady_unix_ms().saturating_sub(since) > within_s * 1_000);
        let late = "that takes longer than cluster.erase_within_s; raise it, unless the node was down";
        match failure.as_deref().or(is_late.then_some(late)) {
            Some(why) => warnings.raise(
                WarningCode::ErasureLate,
                "",
                format!("deleted data is not erased from the files yet: {why}"),
            ),
            None => warnings.clear(WarningCode::ErasureLate, ""),
        }
        aligned_sleep(CHECK_INTERVAL).await;
    }
}
