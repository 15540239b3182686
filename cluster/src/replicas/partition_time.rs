//! Corrects the time of a partition after a wrong clock has put it ahead of the current time. The corrections are part of the log's
//! entries.
//!
//! It relies on the current time as a majority of clocks shows it, and does nothing while that is unknown. It corrects the time even if no
//! client writes to the partition.

use crate::{base::time::cluster_time::ClusterTime, state::shared_state::SharedState};
use rollcall_presence::{Command, Correction, UnixMs, ledger::is_ahead};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use tokio::sync::Notify;

/// The time of one partition at its home.
pub(crate) struct PartitionTime {
    cluster_time: Arc<ClusterTime>,
    state: Arc<SharedState>,
    /// The last time that was logged as ahead.
    logged: AtomicU64,
    /// The time up to which the partition had been ahead, once no stored time is ahead anymore; 0 if there is nothing to report.
    done: AtomicU64,
    /// Notified when an entry is due, even without a command.
    due: Notify,
}

impl PartitionTime {
    /// The time of the partition with this `state`.
    #[must_use]
    pub(crate) fn new(cluster_time: Arc<ClusterTime>, state: Arc<SharedState>) -> Arc<Self> {
        let (logged, done) = (AtomicU64::new(0), AtomicU64::new(0));
        Arc::new(Self { cluster_time, state, logged, done, due: Notify::new() })
    }

    /// Makes an entry due if the partition's time is ahead. Without writes there would be no other entry to correct it.
    pub(crate) fn check(&self) {
        if self.cluster_time.median().is_some_and(|cluster_time| is_ahead(self.state.time(), cluster_time)) {
            self.due.notify_one();
        }
    }

    /// Makes all replicas forget that time had been ahead up to `until`. No stored time is ahead anymore.
    pub(crate) fn forget(&self, until: UnixMs) {
        self.done.store(until, Ordering::Relaxed);
        self.due.notify_one();
    }

    /// Returns once an entry is due.
    pub(crate) async fn due(&self) {
        self.due.notified().await;
    }

    /// The correction for the next entry. Also sets back the times of `commands` that are ahead of the current time, if that is known.
    pub(crate) fn correction(&self, commands: &mut [Command]) -> Correction {
        if let Some(cluster_time) = self.cluster_time.median() {
            for command in commands.iter_mut().filter(|command| is_ahead(command.at, cluster_time)) {
                command.at = cluster_time;
            }
            let time = self.state.time();
            if is_ahead(time, cluster_time) {
                self.log(time, cluster_time);
                return Correction::Present(cluster_time);
            }
        }
        match self.done.swap(0, Ordering::Relaxed) {
            0 => Correction::None,
            until => Correction::Done(until),
        }
    }

    fn log(&self, time: UnixMs, cluster_time: UnixMs) {
        if self.logged.swap(time, Ordering::Relaxed) != time {
            let (partition, ahead_ms) = (self.state.partition(), time - cluster_time);
            tracing::warn!(%partition, ahead_ms, "correcting the partition's time, which a wrong clock had moved into the future");
        }
    }
}
