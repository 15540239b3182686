//! Syncs what sled writes while it is only being read.
//!
//! sled leaves the split or merge of a page to the next operation that visits it, so a long scan can write megabytes. It reuses file space
//! two segments after the pages in it have moved, whether or not their new place is synced. A power cut would then lose them.

use std::{
    fs::File,
    io,
    path::Path,
    sync::atomic::{AtomicI64, Ordering},
};

/// Unsynced bytes of sled's log that trigger a sync: half a segment.
const UNSYNCED_MAX_BYTES: i64 = 256 * 1_024;
/// The value of `synced` while a writer is about to sync.
const WRITER_SYNCS: i64 = i64::MAX;

/// Tracks how much of sled's log is synced.
pub(super) struct ReadSync {
    /// A handle of its own: the kernel reports a failed sync once to each handle, and the writer must learn of it too.
    file: File,
    synced: AtomicI64,
}

/// How much of its log sled has handed to the operating system. The field is undocumented, but sled's version is pinned.
pub(super) fn written(db: &sled::Db) -> i64 {
    db.context.pagecache.log.stable_offset()
}

impl ReadSync {
    /// Tracks `db`, which was just opened from the file `path`.
    pub(super) fn new(db: &sled::Db, path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::options().write(true).open(path)?, synced: AtomicI64::new(written(db)) })
    }

    /// Leaves the next sync to the writer of a batch, so that readers do not wait for it.
    pub(super) fn begin_batch(&self) {
        self.synced.store(WRITER_SYNCS, Ordering::Relaxed);
    }

    /// Records that the writer has synced the log up to `offset`.
    pub(super) fn end_batch(&self, offset: i64) {
        self.synced.store(offset, Ordering::Relaxed);
    }

    /// Syncs the file if reads have written enough. Call this after each read.
    pub(super) fn after_read(&self, db: &sled::Db) -> io::Result<()> {
        let written = written(db);
        if written.saturating_sub(self.synced.load(Ordering::Relaxed)) >= UNSYNCED_MAX_BYTES {
            self.file.sync_data()?;
            self.synced.fetch_max(written, Ordering::Relaxed);
        }
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn synced(&self) -> i64 {
        self.synced.load(Ordering::Relaxed)
    }
}
