//! Loads the states into memory in the background after a start or a snapshot, and evicts users when a replica's share has shrunk.

use super::{partition::Partition, replica_set::ReplicaSet};
use crate::{
    base::{
        limits::{LOAD_PAUSE_MAX_MS, LOAD_SLICES_PER_PAUSE, RESIDENT_CHECK_MS},
        off_worker::off_worker,
        time::ticks::aligned_interval,
    },
    state::{resident::budget::ResidentStats, rows::Rows},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// Runs until it is aborted.
pub(crate) async fn run(replica_set: Arc<ReplicaSet>) {
    let (since, mut has_warned) = (Instant::now(), false);
    if load_all(&replica_set).await {
        let ResidentStats { users, bytes, .. } = replica_set.resident_stats();
        tracing::info!(users, bytes, took_ms = since.elapsed().as_millis(), "loaded the state into memory");
    }
    let mut ticks = aligned_interval(Duration::from_millis(RESIDENT_CHECK_MS));
    loop {
        ticks.tick().await;
        load_all(&replica_set).await;
        if !has_warned && let ResidentStats { evictions: 1.., limit_bytes, .. } = replica_set.resident_stats() {
            has_warned = true;
            tracing::warn!(
                limit_bytes,
                "the users do not fit in limits.resident_bytes, so some are read from disk, which is slower"
            );
        }
    }
}

/// Returns whether there was any work.
async fn load_all(replica_set: &ReplicaSet) -> bool {
    let mut has_worked = false;
    for partition in replica_set.partitions() {
        let mut has_more = partition.with_state(|state| state.needs_loading()) == Ok(true);
        has_worked |= has_more;
        while has_more {
            let since = Instant::now();
            has_more = off_worker(|| (0..LOAD_SLICES_PER_PAUSE).all(|_| load_slice(partition)));
            sleep(since.elapsed().min(Duration::from_millis(LOAD_PAUSE_MAX_MS))).await;
        }
    }
    has_worked
}

/// Returns whether there is more to do. After a failed read, the disk monitor ends the process.
fn load_slice(partition: &Partition) -> bool {
    matches!(partition.with_state(|state| state.with_rows(Rows::load_slice)), Ok(Ok(true)))
}
