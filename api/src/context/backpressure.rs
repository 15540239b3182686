//! Decides whether a connection pauses after a frame.
//!
//! A pause lets changes accumulate, which saves writes and adds latency. That pays only while the connection's socket writer is behind.
//! The writer's delay includes its wait for a worker, so it also shows a node that is busy with other work.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};
use tokio::time::Instant;

/// A writer is behind if a connection waited longer than this for it: half of the default flush interval. From there on, a pause adds
/// little to the latency.
const DELAY_MAX: Duration = Duration::from_millis(10);
/// How long a writer counts as behind after such a delay: five default flush intervals. The pauses shorten the delay, and must not end
/// because of that alone.
const BEHIND_FOR: Duration = Duration::from_millis(100);
/// The longest flush interval that is skipped while the writer keeps up: the default of `presence.flush_ms`. An operator who sets a longer
/// one wants clients to receive fewer frames, whatever the load.
const SKIPPED_INTERVAL_MAX: Duration = Duration::from_millis(20);

/// Whether one socket writer is behind.
#[derive(Debug, Default)]
pub(crate) struct Backpressure {
    is_behind: AtomicBool,
}

impl Backpressure {
    /// Whether a connection that has sent a frame waits for `flush_interval` before the next one.
    pub(crate) fn should_pause(&self, flush_interval: Duration) -> bool {
        flush_interval > SKIPPED_INTERVAL_MAX || self.is_behind.load(Relaxed)
    }

    /// Records that the writer is serving connections that have waited since `since`. `delayed_at` is the writer's own record of its last
    /// long delay.
    pub(super) fn record(&self, since: Instant, delayed_at: &mut Option<Instant>) {
        let now = Instant::now();
        if now.duration_since(since) > DELAY_MAX {
            *delayed_at = Some(now);
        }
        self.is_behind.store(delayed_at.is_some_and(|at| now.duration_since(at) < BEHIND_FOR), Relaxed);
    }
}
