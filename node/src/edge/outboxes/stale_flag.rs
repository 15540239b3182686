//! Whether the watched users of a partition are stale. Each presence takes the flag over when it is next read.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

/// One setting of the flag: its number, and its value in the lowest bit. A presence that arrives later keeps its own staleness.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct StaleMark(u32);

impl StaleMark {
    pub(super) fn is_stale(self) -> bool {
        self.0 & 1 == 1
    }
}

#[derive(Debug, Default)]
pub(super) struct StaleFlag {
    mark: AtomicU32,
    /// Whether a presence has differed from the flag since it was last set.
    has_exception: AtomicBool,
}

impl StaleFlag {
    pub(super) fn mark(&self) -> StaleMark {
        StaleMark(self.mark.load(SeqCst))
    }

    /// Call this before any watcher can read a presence that differs from the flag.
    pub(super) fn note_exception(&self) {
        self.has_exception.store(true, SeqCst);
    }

    /// Sets the flag for all presences. Returns whether that may have changed one. Calls must not overlap.
    pub(super) fn set(&self, stale: bool) -> bool {
        let old = self.mark();
        // Cleared first, so that an exception to the new mark stays noted. One to the old mark may still come in between.
        let had_exception = self.has_exception.swap(false, SeqCst);
        self.mark.store((old.0 | 1).wrapping_add(1) | u32::from(stale), SeqCst);
        had_exception || self.has_exception.load(SeqCst) || old.is_stale() != stale
    }
}
