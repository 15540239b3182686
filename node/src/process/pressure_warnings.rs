//! Warns while this node is short of memory or disk space.

use crate::base::limits::TICK_MS;
use rollcall_api::warnings::{WarningCode, Warnings};
use rollcall_cluster::{Cluster, Pressure, aligned_sleep};
use std::{sync::Arc, time::Duration};

/// Runs until it is aborted.
pub(super) async fn run(cluster: Arc<Cluster>, warnings: Warnings) {
    loop {
        let (memory, disk) = (cluster.memory(), cluster.disk());
        if memory.pressure() == Pressure::Normal {
            warnings.clear(WarningCode::MemoryNearlyFull, "");
        } else {
            let detail = format!(
                "over 80% of the memory limit of {} MiB is in use, and growth is rejected from 90%: add nodes, or add memory and \
                 raise limits.memory_bytes",
                memory.limit_bytes >> 20
            );
            warnings.raise(WarningCode::MemoryNearlyFull, "", detail);
        }
        if disk.pressure == Pressure::Normal {
            warnings.clear(WarningCode::DiskFull, "");
        } else {
            let effect =
                if disk.pressure == Pressure::Full { "has no room for growth" } else { "stores no further writes" };
            let needed = disk.needed_bytes.div_ceil(1_000_000);
            let detail =
                format!("the disk of node.data_dir {effect}: free up space or grow it until {needed} MB are available");
            warnings.raise(WarningCode::DiskFull, "", detail);
        }
        aligned_sleep(Duration::from_millis(TICK_MS)).await;
    }
}
