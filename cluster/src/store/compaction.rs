//! Compaction at startup: reclaims disk space by copying a mostly empty database into a smaller file.
//!
//! sled reuses freed space, but rarely shrinks its file. The copy is made in a directory inside the store's directory. So it is on the same
//! file system, even if the store's directory is a link or a mount. Only a copy that was read back intact replaces the database, by one
//! rename. A kill or a power cut at any point leaves one intact database, which earlier versions can open as well.

use super::{
    bulk_load,
    data_dir::{self, OpenedDir, StartError},
    disk::{Disk, SledDisk},
    page_cache::sync_and_evict,
    wal_disk,
};
use crate::limits::{
    COMPACTION_CHECK_BYTES, COMPACTION_ESTIMATE_AFTER_MS, COMPACTION_MIN_BYTES, COMPACTION_SPARE_BYTES,
    SLED_OVERHEAD_PERCENT,
};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt, chown},
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use thiserror::Error;

/// The directory in which a copy is made, inside the store's directory.
const COPY_DIR: &str = "compacting";

/// A step of a compaction that is done.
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

/// Called after each step of a compaction.
pub type AfterStep = Arc<dyn Fn(CompactionStep) + Send + Sync>;

/// The limits of compaction at startup.
pub(crate) struct Compaction {
    /// How long making the copy may take.
    pub time_limit: Duration,
    /// Databases below this size are left alone, bytes.
    pub min_bytes: u64,
    /// Free disk space that must remain beside the compacted copy, bytes.
    pub spare_bytes: u64,
    /// The cache of each open database, bytes.
    pub cache_bytes: u64,
    /// Called after each step.
    pub after: Option<AfterStep>,
}

/// Why a compaction was abandoned.
#[derive(Debug, Error)]
enum CompactionError {
    #[error("compaction needs {} MB of free disk space, but only {} MB are available; free up space, then restart this node", mb(*needed), mb(*free))]
    NoSpace { needed: u64, free: u64 },
    #[error("compaction would take about {} s, above the limit of {} s (the smaller of limits.compaction_s and half of \
     cluster.replace_after_ms)", .expected.as_secs(), .time_limit.as_secs())]
    TooSlow { expected: Duration, time_limit: Duration },
    #[error("the compacted copy is not smaller; set limits.compaction_s = 0 to skip the attempt")]
    NotSmaller,
    #[error("the compacted copy failed verification: {0}")]
    VerificationFailed(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

fn mb(bytes: u64) -> u64 {
    bytes / 1_000_000
}

/// The size of a new database with rows of `row_bytes`.
fn size_of_copy(row_bytes: u64) -> u64 {
    row_bytes.saturating_mul(SLED_OVERHEAD_PERCENT) / 100
}

impl Compaction {
    /// The default limits, with this time limit.
    pub(crate) fn new(time_limit: Duration, cache_bytes: u64) -> Self {
        let (min_bytes, spare_bytes) = (COMPACTION_MIN_BYTES, COMPACTION_SPARE_BYTES);
        Self { time_limit, min_bytes, spare_bytes, cache_bytes, after: None }
    }

    /// Copies the database of the directory `path` if less than half of its file would be left. If that fails, logs the reason and
    /// continues with the database as it is. Blocks.
    ///
    /// # Errors
    /// The database cannot be opened again, as at any start.
    pub(crate) fn run(&self, path: &Path, opened: OpenedDir) -> Result<OpenedDir, StartError> {
        let (store, since) = (path.join("store"), Instant::now());
        let before = size_of(&store);
        let after = size_of_copy(opened.row_bytes);
        if self.time_limit.is_zero() || before < self.min_bytes || after > before / 2 {
            return Ok(opened);
        }
        tracing::info!(
            "compacting the database from {} MB to about {} MB; the node starts serving afterward",
            mb(before),
            mb(after)
        );
        if let Err(reason) = self.copy(&store, &opened, after) {
            tracing::warn!("compaction abandoned, the database stays at {} MB: {reason}", mb(before));
            remove_unfinished(&store);
            return Ok(opened);
        }
        opened.disk.close();
        if let Err(error) = self.replace(&store) {
            tracing::warn!("failed to replace the database with its compacted copy: {error}");
        }
        remove_unfinished(&store);
        let disk = data_dir::open_database(path, &store, |path| wal_disk::open(path, self.cache_bytes))?;
        let (after, took) = (mb(size_of(&store)), since.elapsed().as_millis());
        tracing::info!("compaction finished in {took} ms; the database size is {after} MB");
        Ok(OpenedDir { disk, ..opened })
    }

    fn done(&self, step: CompactionStep) {
        if let Some(after) = &self.after {
            after(step);
        }
    }

    /// Makes a copy, and checks it.
    fn copy(&self, store: &Path, opened: &OpenedDir, size: u64) -> Result<(), CompactionError> {
        self.check_space(store, size)?;
        let dir = store.join(COPY_DIR);
        data_dir::create_private_dir(&dir)?;
        self.copy_rows(opened, &dir)?;
        copy_permissions(store, &dir)?;
        sync_and_evict(&dir)?;
        self.done(CompactionStep::Copied);
        if size_of(&dir) >= size_of(store) {
            return Err(CompactionError::NotSmaller);
        }
        let copy = SledDisk::open(&dir, self.cache_bytes)?;
        let last_batch = data_dir::check_copy(&copy);
        copy.close();
        if last_batch.map_err(CompactionError::VerificationFailed)? != opened.position.last_batch {
            return Err(CompactionError::VerificationFailed("its last batch differs from the original's".into()));
        }
        // Only the one file takes the place of the old one.
        if !SledDisk::blobs(&dir)?.is_empty() {
            return Err(CompactionError::VerificationFailed("it has pages in blob files".into()));
        }
        self.done(CompactionStep::Checked);
        Ok(())
    }

    /// Checks that the disk has room for `more` bytes in addition to the reserve.
    fn check_space(&self, dir: &Path, more: u64) -> Result<(), CompactionError> {
        let (needed, free) = (more.saturating_add(self.spare_bytes), free_bytes(dir)?);
        if free < needed { Err(CompactionError::NoSpace { needed, free }) } else { Ok(()) }
    }

    fn copy_rows(&self, opened: &OpenedDir, dir: &Path) -> Result<(), CompactionError> {
        let (since, mut copied, mut checked, mut abandoned) = (Instant::now(), 0, 0, None);
        let rows = opened.disk.scan(&[], &[u8::MAX]).map(|row| {
            let (key, value) = row?;
            copied += (key.len() + value.len()) as u64;
            if copied - checked >= COMPACTION_CHECK_BYTES {
                checked = copied;
                // The size of a copy was only estimated. Short rows with long keys take several times as much.
                let has_space = self.check_space(dir, size_of_copy(opened.row_bytes.saturating_sub(copied)));
                if let Err(reason) =
                    has_space.and_then(|()| self.check_duration(since.elapsed(), copied, opened.row_bytes))
                {
                    abandoned = Some(reason);
                    return Err(io::ErrorKind::Other.into());
                }
            }
            Ok((key, value))
        });
        let created = bulk_load::create(dir, self.cache_bytes, rows);
        match abandoned {
            Some(reason) => Err(reason),
            None => Ok(created?),
        }
    }

    /// Gives up early if the copy would take too long.
    fn check_duration(&self, elapsed: Duration, copied: u64, whole: u64) -> Result<(), CompactionError> {
        let expected = elapsed.as_millis() * u128::from(whole.max(copied)) / u128::from(copied.max(1));
        let expected = Duration::from_millis(u64::try_from(expected).unwrap_or(u64::MAX));
        if elapsed >= Duration::from_millis(COMPACTION_ESTIMATE_AFTER_MS) && expected > self.time_limit {
            return Err(CompactionError::TooSlow { expected, time_limit: self.time_limit });
        }
        Ok(())
    }

    /// Replaces the old database with the copy. Both must be closed.
    fn replace(&self, store: &Path) -> io::Result<()> {
        // sled would trust an index that belongs to the other file. Without one it reads all pages.
        data_dir::indexes(store)?.iter().try_for_each(fs::remove_file)?;
        File::open(store)?.sync_all()?;
        self.done(CompactionStep::Unindexed);
        let copy = store.join(COPY_DIR);
        fs::rename(copy.join("db"), store.join("db"))?;
        File::open(store)?.sync_all()?;
        self.done(CompactionStep::Replaced);
        // The check made an index of the copy. With it, sled opens the database much sooner.
        for index in data_dir::indexes(&copy)? {
            if let Some(name) = index.file_name() {
                fs::rename(&index, store.join(name))?;
            }
        }
        Ok(())
    }
}

/// Removes a copy that was not finished, and what is left of one that was.
pub(crate) fn remove_unfinished(store: &Path) {
    match fs::remove_dir_all(store.join(COPY_DIR)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(
                "cannot remove the leftover compaction directory {}: {error}",
                store.join(COPY_DIR).display()
            );
        }
        _ => {}
    }
}

/// The size of the database's file, bytes. 0 if it is not a plain file, which a rename could replace.
fn size_of(store: &Path) -> u64 {
    fs::symlink_metadata(store.join("db")).map_or(0, |file| if file.is_file() { file.len() } else { 0 })
}

/// The free space that this process may use, bytes.
fn free_bytes(path: &Path) -> io::Result<u64> {
    let system = rustix::fs::statvfs(path)?;
    Ok(system.f_bavail.saturating_mul(system.f_frsize))
}

/// Gives the copy the owner and the permissions of the old database.
fn copy_permissions(store: &Path, dir: &Path) -> io::Result<()> {
    let (old, new) = (fs::metadata(store.join("db"))?, dir.join("db"));
    let created = fs::metadata(&new)?;
    if (created.uid(), created.gid()) != (old.uid(), old.gid()) {
        chown(&new, Some(old.uid()), Some(old.gid()))?;
    }
    fs::set_permissions(&new, old.permissions())
}

#[cfg(test)]
#[path = "compaction_tests.rs"]
mod tests;
