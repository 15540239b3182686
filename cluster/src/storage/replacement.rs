//! Replaces sled's files with a verified copy. That takes several renames, so a marker commits it, and a start finishes it after a crash.
//!
//! Neither database may be opened without its index. sled would begin its recovery at the newest segment that a header calls stable. An
//! earlier start may have erased that segment as unused, and sled then takes the whole file for a torn write and empties it.

use super::files::{COPY_DIR, indexes};
use std::{
    fs::{self, File},
    io,
    path::Path,
};

/// The marker is inside the copy's directory, which earlier releases remove before they write to the old database.
const MARKER: &str = "committed";

/// A step of a compaction or a migration that is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CompactionStep {
    /// All rows are in the copy, which is synced.
    Copied,
    /// The copy was read from the disk, and is intact.
    Checked,
    /// The old database has no page index anymore. The index would not fit the copy.
    Unindexed,
    /// The copy has taken the place of the old database.
    Replaced,
}

/// Commits to the copy. Nothing may be written to the old database afterward.
pub(super) fn commit(store: &Path) -> io::Result<()> {
    let copy = store.join(COPY_DIR);
    for path in indexes(&copy)?.into_iter().chain([copy.clone(), store.to_owned()]) {
        File::open(path)?.sync_all()?;
    }
    File::create(copy.join(MARKER)).map(drop)
}

/// Performs the remaining steps of a committed replacement, if there is one.
pub(super) fn finish(store: &Path, done: impl Fn(CompactionStep)) -> io::Result<()> {
    let copy = store.join(COPY_DIR);
    if !copy.join(MARKER).try_exists()? {
        return Ok(());
    }
    let sync = || [store, &copy].into_iter().try_for_each(|dir| File::open(dir)?.sync_all());
    sync()?;
    if copy.join("db").try_exists()? {
        indexes(store)?.into_iter().try_for_each(fs::remove_file)?;
        sync()?;
        done(CompactionStep::Unindexed);
        fs::rename(copy.join("db"), store.join("db"))?;
        sync()?;
        done(CompactionStep::Replaced);
    }
    for index in indexes(&copy)? {
        fs::rename(&index, store.join(index.file_name().unwrap_or_default()))?;
    }
    sync()
}
