//! Frees large tables away from the runtime's workers.

use tokio::runtime::Handle;

/// Drops `table` on the blocking pool. Freeing an entry for each user of a partition takes too long for a worker, or under a lock.
pub(super) fn drop_in_background(table: impl Send + 'static) {
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn_blocking(move || drop(table));
    }
}
