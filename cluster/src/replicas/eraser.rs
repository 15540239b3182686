//! Decides when the node [erases](crate::storage::erasure) its files, and removes the rows with deleted data first.
//!
//! One erasure covers all deletions so far. It begins at a random time between a quarter and half of the allowed time, so that the
//! replicas of a partition rarely do it together.

use super::{maintenance::erase_log, replica_set::ReplicaSet};
use crate::{
    base::{
        limits::{ERASURE_POLL_MS, ERASURE_RETRY_MAX_MS, SNAPSHOT_CHECK_MS},
        off_worker::off_worker,
        random::random_u64,
        tasks::{OnFatal, spawn_critical},
        time::{ticks::aligned_sleep, wall_clock::unix_ms},
    },
    raft::incoming_snapshot::delete_range,
    storage::{
        erasure::step::{AfterErasureStep, ErasureStep},
        key,
    },
};
use rollcall_presence::{PartitionId, protocol::PROTOCOL_WITH_DELETION_MARKS};
use std::{io, sync::Arc, time::Duration};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::{Instant, sleep},
};

/// Starts the task that erases each deletion within about `within_s`. Simulated disks have no files.
pub(crate) fn spawn(
    replica_set: &Arc<ReplicaSet>,
    within_s: u64,
    after_step: Option<AfterErasureStep>,
    on_fatal: &OnFatal,
) -> Option<JoinHandle<()>> {
    let erasing = run(Arc::clone(replica_set), within_s * 1_000, after_step);
    (!replica_set.context().writer.is_paced()).then(|| spawn_critical("the file erasure task", on_fatal, erasing))
}

async fn run(replica_set: Arc<ReplicaSet>, within_ms: u64, after_step: Option<AfterErasureStep>) {
    let (writer, done) = (&replica_set.context().writer, after_step.unwrap_or_else(|| Arc::new(|_| {})));
    let pending = writer.queue().pending_erasure();
    loop {
        let delay_ms = within_ms / 4 + random_u64() % (within_ms / 4 + 1);
        // A time in the future is that of a wrong clock. Earlier releases, to which the node may still return, mishandle an interrupted erasure.
        while pending.status().pending_since.is_none_or(|since| since.abs_diff(unix_ms()) < delay_ms)
            || writer.protocol_version() < PROTOCOL_WITH_DELETION_MARKS
        {
            aligned_sleep(Duration::from_millis(SNAPSHOT_CHECK_MS)).await;
        }
        pending.begin();
        let began = Instant::now();
        let failure = erase(&replica_set, &done).await.err().map(|error| error.to_string());
        pending.end(failure.clone(), |row| writer.queue().log(row));
        match failure {
            None => tracing::info!(took_ms = began.elapsed().as_millis(), "erased deleted data from the files"),
            Some(_) => sleep(Duration::from_millis((within_ms / 4).min(ERASURE_RETRY_MAX_MS))).await,
        }
    }
}

async fn erase(replica_set: &ReplicaSet, done: &AfterErasureStep) -> io::Result<()> {
    let (writer, disks) = (&replica_set.context().writer, replica_set.context().disks.clone());
    let ends = Vec::from_iter(replica_set.replicas().into_iter().filter_map(|(id, replica)| {
        let applied = replica.state().header().applied?.index;
        Some((id, replica.log().erasure_end(applied)?))
    }));
    for (id, upto) in ends {
        purge(replica_set, id, upto).await?;
    }
    // Ranges are removed in order, so these empty ones wait for those of replicas that were dropped or replaced.
    for prefix in [key::LOGS, key::STATES] {
        delete_range(writer, prefix.to_vec(), prefix.to_vec()).await?;
    }
    let done = Arc::clone(done);
    let erasing = spawn_blocking(move || {
        done(ErasureStep::Purged);
        disks.log.erase(&*done)?;
        disks.state.erase(&*done)
    });
    erasing.await.map_err(io::Error::other)?
}

/// Waits until the log of `id` has no rows up to the entry `upto`. Its state is durable that far then.
async fn purge(replica_set: &ReplicaSet, id: PartitionId, upto: u64) -> io::Result<()> {
    let (disk, from, to) = (&replica_set.context().disks.log, key::log(id, 0, 0), key::log(id, upto + 1, 0));
    while off_worker(|| disk.scan(&from, &to).next()).transpose()?.is_some() {
        // A replica can only end when no caller holds it.
        let group =
            replica_set.replicas().into_iter().find(|(other, _)| *other == id).map(|(_, it)| it.group().clone());
        // The rows of a dropped replica are removed as a range. A new one has a log of its own.
        let Some(group) = group else { return Ok(()) };
        erase_log(&group, upto).await.map_err(io::Error::other)?;
        sleep(Duration::from_millis(ERASURE_POLL_MS)).await;
    }
    Ok(())
}
