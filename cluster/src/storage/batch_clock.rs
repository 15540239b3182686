//! Measures how long the writer's current batch has been running, counts the batches, and tells how far the logs are synced.

use super::sync_times::SyncTimes;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// The writer updates it; other threads read it.
#[derive(Debug)]
pub(super) struct BatchClock {
    origin: Instant,
    /// The start of the batch, in milliseconds since `origin` plus one; 0 between batches.
    since_ms: AtomicU64,
    batches: AtomicU64,
    /// A durable batch that is not before the last one that changed a log.
    pub(super) synced: AtomicU64,
    pub(super) syncs: SyncTimes,
}

impl BatchClock {
    pub(super) fn new() -> Self {
        Self {
            origin: Instant::now(),
            since_ms: AtomicU64::new(0),
            batches: AtomicU64::new(0),
            synced: AtomicU64::new(0),
            syncs: SyncTimes::default(),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// A batch begins.
    pub(super) fn begin(&self) {
        self.since_ms.store(self.now_ms() + 1, Ordering::Relaxed);
    }

    /// A batch has succeeded.
    pub(super) fn end(&self) {
        self.set_idle();
        self.batches.fetch_add(1, Ordering::Relaxed);
    }

    /// No batch is running.
    pub(super) fn set_idle(&self) {
        self.since_ms.store(0, Ordering::Relaxed);
    }

    /// How long the current batch has been running, ms; 0 between batches.
    pub(super) fn busy_ms(&self) -> u64 {
        match self.since_ms.load(Ordering::Relaxed) {
            0 => 0,
            since => self.now_ms().saturating_sub(since - 1),
        }
    }

    /// How many batches have succeeded.
    pub(super) fn batches(&self) -> u64 {
        self.batches.load(Ordering::Relaxed)
    }
}
