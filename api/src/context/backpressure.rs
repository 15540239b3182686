//! Decides whether a connection pauses after a frame.
//!
//! A pause lets changes accumulate, which saves writes and adds latency. That pays only while the connection's socket writer is
//! [behind](crate::base::backlog).

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// The longest flush interval that is skipped while the writer keeps up: the default of `presence.flush_ms`. An operator who sets a longer
/// one wants clients to receive fewer frames, whatever the load.
const SKIPPED_INTERVAL_MAX: Duration = Duration::from_millis(20);

/// Is called again and again while any socket writer of the node is behind.
#[derive(Clone, Default)]
pub(crate) struct BacklogListener(pub(crate) Arc<OnceLock<Box<dyn Fn() + Send + Sync>>>);

impl std::fmt::Debug for BacklogListener {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("BacklogListener")
    }
}

/// Whether one socket writer is behind.
#[derive(Debug, Default)]
pub(crate) struct Backpressure {
    is_behind: AtomicBool,
    listener: BacklogListener,
}

impl Backpressure {
    pub(super) fn new(listener: BacklogListener) -> Self {
        Self { is_behind: AtomicBool::new(false), listener }
    }

    /// Whether a connection that has sent a frame waits for `flush_interval` before the next one.
    pub(crate) fn should_pause(&self, flush_interval: Duration) -> bool {
        flush_interval > SKIPPED_INTERVAL_MAX || self.is_behind.load(Relaxed)
    }

    pub(super) fn set_behind(&self, is_behind: bool) {
        self.is_behind.store(is_behind, Relaxed);
        if is_behind && let Some(listener) = self.listener.0.get() {
            listener();
        }
    }
}
