//! Tracks whether any part of a group may still write: every part that does holds a guard.
//!
//! openraft's tasks end some time after the group was shut down. Once [`WriterTracker::all_dropped`] has returned, no part of the group
//! queues any work, so its rows can be removed.

use tokio::sync::watch;

/// Held by every part of a group that writes.
#[derive(Clone)]
pub(crate) struct WriterGuard(#[allow(dead_code, reason = "only its lifetime matters")] watch::Receiver<()>);

/// The side that waits for the guards.
pub(crate) struct WriterTracker(watch::Sender<()>);

/// A guard, which can be cloned, and the tracker of all its clones.
#[must_use]
pub(crate) fn track_writers() -> (WriterGuard, WriterTracker) {
    let (writers, guard) = watch::channel(());
    (WriterGuard(guard), WriterTracker(writers))
}

impl WriterTracker {
    /// Another guard. It must not be taken while a task waits for all guards to be gone.
    #[must_use]
    pub(crate) fn guard(&self) -> WriterGuard {
        WriterGuard(self.0.subscribe())
    }

    /// Returns once no guard is held anymore.
    pub(crate) async fn all_dropped(&self) {
        self.0.closed().await;
    }
}
