//! Records how long the syncs of the write-ahead log take.

use crate::base::{
    limits::{SYNC_SAMPLE_AGE, SYNC_SAMPLES_MAX},
    samples::Samples,
};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The writer updates it; the health probes read it.
#[derive(Debug, Default)]
pub(crate) struct SyncTimes {
    latest: Mutex<Samples>,
    longest: Mutex<Option<Duration>>,
}

impl SyncTimes {
    /// Records a sync that has just ended.
    pub(super) fn record(&self, began: Instant) {
        let (now, mut latest, mut longest) = (Instant::now(), self.latest.lock(), self.longest.lock());
        latest.push(now - began, now);
        latest.expire(SYNC_SAMPLE_AGE, now);
        latest.keep_newest(SYNC_SAMPLES_MAX);
        *longest = longest.max(Some(now - began));
    }

    /// The longest sync since the previous call.
    pub(crate) fn take_longest(&self) -> Option<Duration> {
        self.longest.lock().take()
    }

    /// The p99 of the latest syncs. It keeps its value while nothing is written.
    pub(crate) fn p99(&self) -> Option<Duration> {
        self.latest.lock().percentile(99)
    }
}
