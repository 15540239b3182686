//! Background work next to the writes: watching the writer and the groups, taking snapshots of one group after the other, and purging logs
//! behind them and where they hold data of a deleted user.

use super::{
    lag::LagTracker,
    proposer::Group,
    replica::Replica,
    replica_set::ReplicaSet,
    retention::LogRetention,
    transfer::{is_responsive, matched},
};
use crate::{
    base::{
        group_ids::name_of,
        limits::{
            ERASE_STEP_MS, LOG_RETAINED_MAX_BYTES, SNAPSHOT_CHECK_MS, SNAPSHOT_LOG_MAX_BYTES, SNAPSHOT_LOG_MAX_ENTRIES,
            STALL_CHECK_MS, STALL_FATAL_MS, STALL_YIELD_MS,
        },
        tasks::OnFatal,
        time::ticks::aligned_interval,
    },
    protocol::types::{LogId, TypeConfig},
    storage::{watched_disk::FailedRead, writer::Writer},
};
use futures::{FutureExt, future::join_all};
use openraft::{async_runtime::watch::WatchReceiver, errors::Fatal};
use rollcall_presence::PartitionId;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::unconstrained,
    time::{Instant, timeout},
};

/// How long a batch of the writer has waited for the disk. Pauses of the whole process are subtracted, since the disk does not cause them.
#[derive(Debug, Default)]
struct Stall {
    paused_ms: u64,
}

impl Stall {
    /// Called at each check, `since_ms` after the previous one. Returns how long the current batch, which has run for `busy_ms`, has waited
    /// for the disk.
    fn waited(&mut self, busy_ms: u64, since_ms: u64) -> u64 {
        if busy_ms <= since_ms {
            self.paused_ms = 0; // the batch began after the previous check
        }
        let late_ms = since_ms.saturating_sub(STALL_CHECK_MS);
        self.paused_ms += late_ms.min(busy_ms); // only the part of the pause that fell into the batch
        busy_ms.saturating_sub(self.paused_ms)
    }
}

/// Gives up the leaderships of this node while its writer is stalled. Terminates the process if the stall lasts, if something stored could
/// not be read, or if a group has failed: its partition would have no home until the node is restarted.
pub(crate) async fn watch_store(
    (writer, failed_read): (Arc<Writer>, FailedRead),
    replica_set: Arc<ReplicaSet>,
    healthy: watch::Sender<bool>,
    on_fatal: OnFatal,
) {
    let mut ticks = aligned_interval(Duration::from_millis(STALL_CHECK_MS));
    let (mut stall, mut checked_at) = (Stall::default(), Instant::now());
    loop {
        ticks.tick().await;
        let since = std::mem::replace(&mut checked_at, Instant::now()).elapsed();
        let busy_ms = stall.waited(writer.busy_ms(), u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
        if busy_ms >= STALL_FATAL_MS {
            on_fatal(&format!("the disk has not responded for {busy_ms} ms"));
            return;
        }
        if let Some(reason) = failed_read.get() {
            on_fatal(&format!(
                "cannot read stored data: {reason}. Restart the node: the startup check reports what to do"
            ));
            return;
        }
        // A writer that failed has reported that itself, and its groups fail with it.
        let group_failure = replica_set.replicas().iter().find_map(|(id, replica)| group_failure(*id, replica));
        if let Some(reason) = group_failure.filter(|_| !writer.queue().is_dead()) {
            on_fatal(&reason);
            return;
        }
        let is_healthy = busy_ms < STALL_YIELD_MS;
        if *healthy.borrow() != is_healthy {
            healthy.send_replace(is_healthy);
            if is_healthy {
                tracing::warn!("the disk is responding again");
            } else {
                tracing::error!(busy_ms, "the disk is not responding; giving up all leaderships");
                transfer_leaderships(&replica_set).await;
                checked_at = Instant::now(); // waiting for the leadership transfer does not count as a pause of the process
            }
        }
    }
}

/// Why the group no longer runs or takes no writes, unless it was stopped on purpose.
pub(crate) fn group_failure(id: PartitionId, replica: &Replica) -> Option<String> {
    let has_exited = has_exited(replica.group());
    let metrics = replica.group().metrics();
    match &metrics.borrow_watched().running_state {
        Ok(()) if has_exited => Some(format!("{} stopped: its Raft task panicked", name_of(id))),
        Ok(()) if !replica.proposer().is_running() => {
            Some(format!("{} stopped: the task that proposes its writes panicked", name_of(id)))
        }
        Ok(()) | Err(Fatal::Stopped) => None,
        Err(fatal) => Some(format!("{} stopped: {fatal}", name_of(id))),
    }
}

/// Whether the group's task has ended: that task owns the sending end of the metrics.
fn has_exited(group: &Group) -> bool {
    let mut metrics = group.metrics();
    loop {
        // Unconstrained, because tokio's budget would make a task that checks many groups wait for its next turn.
        match unconstrained(metrics.changed()).now_or_never() {
            Some(Ok(())) => {}
            Some(Err(_)) => return true,
            None => return false,
        }
    }
}

/// Transfers each group that this node leads to the responsive voter with the longest log. A group that waits for the disk may not process
/// the request, so each request has a time limit.
async fn transfer_leaderships(replica_set: &ReplicaSet) {
    let all = replica_set.replicas().into_iter().map(|(id, replica)| async move {
        let to = {
            let metrics = replica.group().metrics();
            let metrics = metrics.borrow_watched();
            let leads = metrics.current_leader == Some(metrics.id);
            let others = metrics.membership_config.voter_ids().filter(|voter| leads && *voter != metrics.id);
            let others = others.filter(|voter| is_responsive(&metrics, replica.group(), *voter));
            others.max_by_key(|voter| matched(&metrics, *voter))
        };
        let Some(to) = to else { return };
        let trigger = replica.group().trigger();
        match timeout(Duration::from_millis(STALL_CHECK_MS), trigger.transfer_leader(to)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(group = name_of(id), %error, "leadership transfer failed"),
            Err(_) => {
                tracing::warn!(group = name_of(id), "leadership transfer failed: the Raft group is not responding")
            }
        }
    });
    join_all(all).await;
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct LogLimits {
    /// The growth of a log after which a snapshot is taken.
    snapshot_entries: u64,
    /// What the node retains for replicas that are behind.
    retained_bytes: u64,
}

impl LogLimits {
    /// The defaults, except for the limits that are given.
    pub(crate) fn new(snapshot_entries: Option<u64>, retained_bytes: Option<u64>) -> Self {
        Self {
            snapshot_entries: snapshot_entries.unwrap_or(SNAPSHOT_LOG_MAX_ENTRIES),
            retained_bytes: retained_bytes.unwrap_or(LOG_RETAINED_MAX_BYTES),
        }
    }
}

/// Keeps the logs short. It records the state of a group as its snapshot once its log has grown enough, one group at a time, and purges
/// what no other replica needs. It also measures how far those are behind.
pub(crate) async fn maintain_logs(replica_set: Arc<ReplicaSet>, limits: LogLimits) {
    let mut retention = LogRetention::new(limits.retained_bytes);
    let mut lags = LagTracker::default();
    let mut ticks = aligned_interval(Duration::from_millis(SNAPSHOT_CHECK_MS));
    let mut turn = None;
    loop {
        ticks.tick().await;
        replica_set.record_followers(lags.measure(&replica_set), retention.purge(&replica_set));
        let mut grown = replica_set.replicas();
        grown.retain(|(_, replica)| {
            let (bytes, entries) = replica.log().growth();
            bytes >= SNAPSHOT_LOG_MAX_BYTES || entries >= limits.snapshot_entries
        });
        // The groups take turns, however fast one of them grows.
        let next = grown.iter().find(|(id, _)| Some(*id) > turn).or(grown.first());
        if let Some((id, replica)) = next {
            turn = Some(*id);
            replica.log().reset_growth();
            if let Err(error) = replica.group().trigger().snapshot().await {
                tracing::warn!(group = name_of(*id), %error, "failed to take a snapshot");
            }
        }
    }
}

/// Purges the logs in which a user was deleted, one group at a time. It starts after half of `within`, and has the other half to finish. It
/// also covers idle groups. Every replica does this for its own log.
pub(crate) async fn erase(replica_set: Arc<ReplicaSet>, within: Duration) {
    let mut ticks = aligned_interval(Duration::from_millis(SNAPSHOT_CHECK_MS));
    loop {
        ticks.tick().await;
        for (id, replica) in replica_set.replicas() {
            let Some(upto) = replica.log().erasure_due(within / 2) else { continue };
            let group = replica.group().clone();
            // A replica can only end when no caller holds it.
            drop(replica);
            if let Err(error) = erase_log(&group, upto).await {
                tracing::warn!(group = name_of(id), %error, "failed to purge a Raft log; retrying later");
            }
        }
    }
}

/// Purges the log up to `upto` once a snapshot covers that. Without a snapshot openraft would purge less, and not report it.
pub(super) async fn erase_log(group: &Group, upto: u64) -> Result<(), Fatal<TypeConfig>> {
    let reached = |id: Option<LogId>| id.is_some_and(|id| id.index >= upto);
    let (applied, snapshot) = {
        let metrics = group.metrics();
        let metrics = metrics.borrow_watched();
        (reached(metrics.last_applied), reached(metrics.snapshot))
    };
    if !applied {
        return Ok(()); // found at the start, and not known to be committed yet
    }
    if !snapshot {
        group.trigger().snapshot().await?;
        let max_wait = Some(Duration::from_millis(ERASE_STEP_MS));
        if group
            .wait(max_wait)
            .metrics(|metrics| reached(metrics.snapshot), "a snapshot that allows the purge")
            .await
            .is_err()
        {
            return Ok(()); // the next check finds it
        }
    }
    group.trigger().purge_log(upto).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_disk_is_distinguished_from_a_paused_process() {
        let mut stall = Stall::default();
        let frozen: Vec<u64> = (1..=70).map(|look| stall.waited(look * STALL_CHECK_MS, STALL_CHECK_MS)).collect();
        assert_eq!((frozen[0], frozen[69]), (STALL_CHECK_MS, 70 * STALL_CHECK_MS));
        assert!(frozen[69] >= STALL_FATAL_MS);

        // The process is suspended for two minutes in a batch that had just begun.
        let mut stall = Stall::default();
        assert!(stall.waited(120_010, 120_300) <= STALL_CHECK_MS);
        // The same batch continues, and now the disk is the cause.
        assert!(stall.waited(120_510, 500) < STALL_YIELD_MS);
        assert!(stall.waited(120_010 + 31_000, 500) >= STALL_FATAL_MS);
        // The next batch starts from zero.
        assert_eq!(stall.waited(3, 500), 3);

        // A batch that begins after the pause, but before the check, gets no extra time.
        let mut stall = Stall::default();
        assert_eq!(stall.waited(20, 45_000), 0);
        assert!(stall.waited(31_000, 500) >= STALL_FATAL_MS);
    }
}
