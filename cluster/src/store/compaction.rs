//! Compaction, at startup or offline: reclaims disk space by copying a mostly empty database into a smaller file.
//!
//! sled reuses freed space, but rarely shrinks its file. The copy is made in a directory inside the store's directory. So it is on the same
//! file system, even if the store's directory is a link or a mount. Only a copy that was read back intact replaces the database, by one
//! rename. A kill or a power cut at any point leaves one intact database, which earlier versions can open as well.

use super::{
    bulk_load,
    data_dir::{self, COPY_DIR, OpenedDir},
    disk::{Disk, SledDisk},
    page_cache::sync_and_evict,
    space::{Extent, FileSystemSpace, Measurement, RowTotals, file_bytes},
    start_error::StartError,
    wal_disk,
};
use crate::limits::{
    COMPACTION_BRIEF_MS, COMPACTION_CHECK_BYTES, COMPACTION_ESTIMATE_AFTER_MS, COMPACTION_MIN_BYTES,
    COMPACTION_SPARE_BYTES, COMPACTION_URGENT_MS,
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

/// Why a start compacts, which decides how long it may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompactionMode {
    /// The operator has set a time limit. The start reads all rows to find out how many are live.
    Configured,
    /// The disk is nearly full. The start reads all rows too, because the last measurement counts all growth since then as live.
    Urgent,
    /// The start compacts only if the last measurement says that this is quick.
    Brief,
}

/// The limits of a compaction.
pub(crate) struct Compaction {
    /// How a start decides whether to compact.
    pub mode: CompactionMode,
    /// Whether a copy that is not smaller is discarded.
    pub must_shrink: bool,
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
pub(crate) enum CompactionError {
    #[error("compaction needs {} MB of free disk space, but only {} MB are available", mb(*needed), mb(*free))]
    NoSpace { needed: u64, free: u64 },
    #[error("compaction would take about {} s, above the limit of {} s; run `rollcall compact` on the stopped node, or \
     raise limits.compaction_s (capped at half of cluster.replace_after_ms)", .expected.as_secs(), .time_limit.as_secs())]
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

impl Compaction {
    /// The default limits, with this time limit.
    pub(crate) fn new(time_limit: Duration, cache_bytes: u64) -> Self {
        let (min_bytes, spare_bytes) = (COMPACTION_MIN_BYTES, COMPACTION_SPARE_BYTES);
        let mode = CompactionMode::Configured;
        Self { mode, must_shrink: true, time_limit, min_bytes, spare_bytes, cache_bytes, after: None }
    }

    /// The limits for a start. `configured_ms` is `limits.compaction_s`, and no time limit exceeds `max_ms`.
    pub(crate) fn at_startup(
        configured_ms: Option<u64>,
        max_ms: u64,
        is_disk_nearly_full: bool,
        cache_bytes: u64,
    ) -> Self {
        let (mode, ms) = match configured_ms {
            Some(ms) => (CompactionMode::Configured, ms),
            None if is_disk_nearly_full => (CompactionMode::Urgent, COMPACTION_URGENT_MS),
            None => (CompactionMode::Brief, COMPACTION_BRIEF_MS),
        };
        Self { mode, ..Self::new(Duration::from_millis(ms.min(max_ms)), cache_bytes) }
    }

    fn applies_to(&self, file_bytes: u64) -> bool {
        !self.time_limit.is_zero() && file_bytes >= self.min_bytes
    }

    /// Whether the start from the directory `path` must read all rows before it calls [`run`](Self::run).
    pub(crate) fn needs_measurement(&self, path: &Path) -> bool {
        self.mode != CompactionMode::Brief && self.applies_to(file_bytes(&path.join("store")))
    }

    /// Copies the database of the directory `path` if less than half of its file would be left. If that fails, logs the reason and
    /// continues with the database as it is. Blocks.
    ///
    /// # Errors
    /// The database cannot be opened again, as at any start.
    pub(crate) fn run(&self, path: &Path, opened: OpenedDir) -> Result<OpenedDir, StartError> {
        let (extent, since) = (Extent::of(path, opened.states.values()), Instant::now());
        let before = extent.file_bytes;
        let live = opened.live.or_else(|| Measurement::load(path).map(|measured| measured.project(extent)));
        let Some(live) = live.filter(|live| self.applies_to(before) && live.would_halve(before)) else {
            return Ok(opened);
        };
        let sizes = format!("from {} MB to about {} MB", mb(before), mb(live.compacted_bytes()));
        if self.mode == CompactionMode::Brief && live.copy_time() > self.time_limit {
            tracing::info!(
                "skipping compaction, which would delay the start; `rollcall compact` shrinks the database {sizes}"
            );
            return Ok(opened);
        }
        tracing::info!("compacting the database {sizes}; the node starts serving afterward");
        let (opened, result) = self.compact(path, opened, live)?;
        let (after, took) = (mb(file_bytes(&path.join("store"))), since.elapsed().as_millis());
        match result {
            Ok(()) => tracing::info!("compaction finished in {took} ms; the database size is {after} MB"),
            Err(reason) => {
                let is_full = matches!(reason, CompactionError::NoSpace { .. });
                let advice = if is_full { "; free up space, then restart this node" } else { "" };
                tracing::warn!("compaction abandoned, the database size is {after} MB: {reason}{advice}");
            }
        }
        Ok(opened)
    }

    /// Replaces the database, which has about the rows `live`, with a compacted copy. Returns the directory, with the copy or the old
    /// database open, and the outcome. Blocks.
    ///
    /// # Errors
    /// The database cannot be opened again, as at any start.
    pub(crate) fn compact(
        &self,
        path: &Path,
        opened: OpenedDir,
        live: RowTotals,
    ) -> Result<(OpenedDir, Result<(), CompactionError>), StartError> {
        let store = path.join("store");
        let live = match self.copy(&store, &opened, live) {
            Ok(copied) => copied,
            Err(reason) => {
                data_dir::remove_unfinished_copy(&store);
                if let CompactionError::VerificationFailed(_) = reason {
                    // The damage may be in the original, whose rows this start has not all checked.
                    data_dir::mark_check_required(path);
                }
                return Ok((opened, Err(reason)));
            }
        };
        opened.disk.close();
        let replaced = self.replace(&store).map_err(CompactionError::from);
        data_dir::remove_unfinished_copy(&store);
        let disk = data_dir::open_database(path, &store, |path| wal_disk::open(path, self.cache_bytes))?;
        Measurement { live, extent: Extent::of(path, opened.states.values()) }.save(path);
        Ok((OpenedDir { disk, live: Some(live), ..opened }, replaced))
    }

    fn done(&self, step: CompactionStep) {
        if let Some(after) = &self.after {
            after(step);
        }
    }

    /// Makes a copy, and checks it. Returns the rows that it has.
    fn copy(&self, store: &Path, opened: &OpenedDir, live: RowTotals) -> Result<RowTotals, CompactionError> {
        self.check_space(store, live.compacted_bytes())?;
        let dir = store.join(COPY_DIR);
        data_dir::create_private_dir(&dir)?;
        let copied = self.copy_rows(opened, &dir, live)?;
        copy_permissions(store, &dir)?;
        sync_and_evict(&dir)?;
        self.done(CompactionStep::Copied);
        if self.must_shrink && file_bytes(&dir) >= file_bytes(store) {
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
        // sled merges small pages when it reads them, so the check may have written to the copy.
        File::open(dir.join("db"))?.sync_all()?;
        self.done(CompactionStep::Checked);
        Ok(copied)
    }

    /// Checks that the disk has room for `more` bytes in addition to the reserve.
    fn check_space(&self, dir: &Path, more: u64) -> Result<(), CompactionError> {
        let (needed, free) = (more.saturating_add(self.spare_bytes), FileSystemSpace::of(dir)?.available_bytes);
        if free < needed { Err(CompactionError::NoSpace { needed, free }) } else { Ok(()) }
    }

    fn copy_rows(&self, opened: &OpenedDir, dir: &Path, live: RowTotals) -> Result<RowTotals, CompactionError> {
        let (since, mut copied, mut checked, mut abandoned) = (Instant::now(), RowTotals::default(), 0, None);
        let rows = live_ranges(opened).into_iter().flat_map(|(from, to)| opened.disk.scan(&from, &to)).map(|row| {
            let (key, value) = row?;
            copied.count(key.len(), &value);
            if copied.bytes - checked >= COMPACTION_CHECK_BYTES {
                checked = copied.bytes;
                // Other processes use the disk too, and `live` may be an estimate.
                let has_space = self.check_space(dir, live.compacted_bytes().saturating_sub(copied.compacted_bytes()));
                if let Err(reason) =
                    has_space.and_then(|()| self.check_duration(since.elapsed(), copied.bytes, live.bytes))
                {
                    abandoned = Some(reason);
                    return Err(io::ErrorKind::Other.into());
                }
            }
            Ok((key, value))
        });
        let created = bulk_load::create(dir, rows);
        match abandoned {
            Some(reason) => Err(reason),
            None => Ok(created.map(|()| copied)?),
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

/// All ranges of keys, in order, except those whose rows only wait for their removal.
fn live_ranges(opened: &OpenedDir) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut dead: Vec<_> = opened.leftovers.iter().chain(&opened.dropped).cloned().collect();
    dead.sort_unstable();
    let (ends, starts): (Vec<_>, Vec<_>) = dead.into_iter().unzip();
    let ranges = [Vec::new()].into_iter().chain(starts).zip(ends.into_iter().chain([vec![u8::MAX]]));
    ranges.filter(|(from, to)| from < to).collect()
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
