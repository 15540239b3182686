//! Limits the open connections of a listener. Each takes a slot, because each takes a file descriptor.
//!
//! Connections that are idle between two requests never keep new ones out for long. They stay open only while there are plenty
//! of slots, and are closed when none is left.

use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// Slots in addition to those for WebSockets and event streams. They serve requests, above all health checks, and return errors to
/// clients when the node is full.
const BESIDES: u32 = 1_024;
/// How long a new connection waits for a slot before idle connections are closed.
const PATIENCE: Duration = Duration::from_millis(50);

/// The slot of one connection. An upgraded socket keeps it.
pub(crate) type ConnectionPermit = Arc<OwnedSemaphorePermit>;

/// How many of `all` client connections may be WebSockets and event streams. The rest is kept for requests.
#[must_use]
pub fn streams_among(all: u32) -> u32 {
    all - BESIDES.min(all / 2)
}

/// The connection slots of one listener.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    all: u32,
    free: Arc<Semaphore>,
    /// Notifies connections, the oldest first, that other clients need their slot.
    wanted: Notify,
}

impl ConnectionLimit {
    /// Creates slots for `streams` WebSockets and event streams and for requests, but at most `max`.
    pub(crate) fn new(streams: u32, max: u32) -> Self {
        let all = streams.saturating_add(BESIDES).min(max);
        Self { all, free: Arc::new(Semaphore::new(all as usize)), wanted: Notify::new() }
    }

    /// Waits for a slot.
    pub(crate) async fn take(&self) -> Option<ConnectionPermit> {
        loop {
            if let Ok(taken) = timeout(PATIENCE, self.free.clone().acquire_owned()).await {
                return taken.ok().map(Arc::new);
            }
            (0..self.scarce()).for_each(|_| self.wanted.notify_one());
        }
    }

    /// If fewer slots than this are free, connections close after each response.
    fn scarce(&self) -> usize {
        (self.all / 4).min(BESIDES / 2) as usize
    }

    /// Whether connections close after each response.
    pub(crate) fn are_scarce(&self) -> bool {
        self.free.available_permits() < self.scarce()
    }

    /// Ready when the waiting connection should close after its current response.
    pub(crate) async fn are_wanted(&self) {
        self.wanted.notified().await;
    }

    /// Waits until all slots are free.
    pub(crate) async fn all_free(&self) {
        let _ = self.free.acquire_many(self.all).await;
    }
}
