//! Copies the live rows of a directory into new stores, with the current [layout](super::layout). That compacts or migrates it.
//!
//! The copies are made inside the store's directory, so they are on the same file system. Only after they were read back intact do they
//! [replace](super::replacement) the old stores. A kill or a power cut at any point leaves the old stores or the new ones.

use super::{
    data_dir::{self, OpenedDir},
    disk::{Disk, Disks, Row},
    files::{COPY_DIR, copy_permissions, create_private_dir, remove_dir},
    fjall_disk::FjallDisk,
    key,
    layout::{self, Engines},
    metadata::{BatchRow, MetadataRow, StateHeader, metadata_digest},
    packed_disk,
    page_cache::sync_and_evict,
    replacement::{self, CompactionStep},
    rewrite_error::{RewriteError, mb},
    sled_disk::SledDisk,
    space::{Extent, FileSystemSpace, Measurement, RowTotals, allocated_bytes, database_bytes},
    start_error::StartError,
    wal_disk,
};
use crate::base::limits::{
    COMPACTION_CHECK_BYTES, COMPACTION_ESTIMATE_AFTER_MS, COMPACTION_SPARE_BYTES, LOG_CACHE_BYTES, REWRITE_PROGRESS_MS,
    REWRITE_RUN_BYTES,
};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

/// Called after each step of a compaction or a migration.
pub type AfterStep = Arc<dyn Fn(CompactionStep) + Send + Sync>;

/// The limits of a rewrite.
#[derive(Clone)]
pub(crate) struct Rewrite {
    /// Whether a copy that is not smaller is discarded.
    pub must_shrink: bool,
    /// How long making the copy may take.
    pub time_limit: Duration,
    /// Free disk space that must remain beside the copy, bytes.
    pub spare_bytes: u64,
    /// The cache of each open state store, bytes.
    pub cache_bytes: u64,
    /// Called after each step.
    pub after: Option<AfterStep>,
}

impl Rewrite {
    /// A rewrite without a time limit.
    pub(crate) fn new(cache_bytes: u64) -> Self {
        Self {
            must_shrink: false,
            time_limit: Duration::MAX,
            spare_bytes: COMPACTION_SPARE_BYTES,
            cache_bytes,
            after: None,
        }
    }

    /// Replaces the stores, which have about the rows `live`, with copies. Returns the directory, with the copies or the old stores open,
    /// and the outcome. Blocks.
    ///
    /// # Errors
    /// The stores cannot be opened again, as at any start.
    pub(crate) fn run(
        &self,
        path: &Path,
        opened: OpenedDir,
        live: RowTotals,
    ) -> Result<(OpenedDir, Result<(), RewriteError>), StartError> {
        let store = path.join("store");
        let live = match self.copy(path, &opened, live) {
            Ok(copied) => copied,
            Err(reason) => {
                layout::remove_unused(&store, opened.layout, None);
                if let RewriteError::VerificationFailed(_) = reason {
                    // The damage may be in the original, whose rows this start has not all checked.
                    data_dir::mark_check_required(path);
                }
                return Ok((opened, Err(reason)));
            }
        };
        opened.disks.close();
        let replaced = replacement::commit(&store)
            .and_then(|()| replacement::finish(&store, |step| self.done(step)))
            // The copy has all records of the WAL, which may hold deleted data.
            .and_then(|()| wal_disk::remove_wal(&store));
        let reopened = data_dir::open_locked(path, opened.lock, Engines::new(self.cache_bytes), None, 0)?;
        Measurement { live, extent: Extent::of(path, reopened.states.values()) }.save(path);
        Ok((OpenedDir { live: Some(live), times: opened.times, ..reopened }, replaced.map_err(RewriteError::from)))
    }

    /// Makes the copies, and checks them. Returns the rows that they have.
    fn copy(&self, path: &Path, opened: &OpenedDir, live: RowTotals) -> Result<RowTotals, RewriteError> {
        let store = path.join("store");
        if store.join("db").is_symlink() {
            return Err(RewriteError::Linked);
        }
        let log_dir = store.join(COPY_DIR);
        let state_dir = layout::state_copy(&store, layout::copy_position(opened.position.last_batch));
        let copied = RowTotals { rows: 0, bytes: allocated_bytes(&state_dir) };
        let since = Instant::now();
        let mut copier =
            Copier { limits: self, store: &store, opened, live, copied, checked_bytes: 0, since, reported: since };
        copier.check_limits()?;
        copier.copy_states(&state_dir).map_err(from_io)?;
        copier.copy_log_store(&log_dir).map_err(from_io)?;
        copy_permissions(&store, &log_dir)?;
        sync_and_evict(&log_dir)?;
        self.done(CompactionStep::Copied);
        if self.must_shrink
            && fs::metadata(log_dir.join("db"))?.len() + allocated_bytes(&state_dir) >= database_bytes(path)
        {
            return Err(RewriteError::NotSmaller);
        }
        let log = packed_disk::open(&log_dir)?;
        let state = Arc::new(FjallDisk::open(&state_dir, self.cache_bytes)?);
        let copies = Disks { log, state };
        let checked = data_dir::check_copy(&copies, opened.position.last_batch.number, u64::MAX);
        copies.close();
        let live = checked.map_err(RewriteError::VerificationFailed)?;
        seal_log_copy(&log_dir)?;
        self.done(CompactionStep::Checked);
        Ok(live)
    }

    fn done(&self, step: CompactionStep) {
        if let Some(after) = &self.after {
            after(step);
        }
    }

    /// Checks that the disk has room for `more` bytes in addition to the reserve.
    fn check_space(&self, dir: &Path, more: u64) -> Result<(), RewriteError> {
        let (needed, free) = (more.saturating_add(self.spare_bytes), FileSystemSpace::of(dir)?.available_bytes);
        if free < needed { Err(RewriteError::NoSpace { needed, free }) } else { Ok(()) }
    }

    /// Gives up early if the copy would take too long.
    pub(super) fn check_duration(&self, elapsed: Duration, copied: u64, whole: u64) -> Result<(), RewriteError> {
        let expected = elapsed.as_millis() * u128::from(whole.max(copied)) / u128::from(copied.max(1));
        let expected = Duration::from_millis(u64::try_from(expected).unwrap_or(u64::MAX));
        if elapsed >= Duration::from_millis(COMPACTION_ESTIMATE_AFTER_MS) && expected > self.time_limit {
            return Err(RewriteError::TooSlow { expected, time_limit: self.time_limit });
        }
        Ok(())
    }
}

/// Unwraps a [`RewriteError`] that has passed through a scan.
fn from_io(error: io::Error) -> RewriteError {
    error.downcast().unwrap_or_else(RewriteError::Io)
}

struct Copier<'a> {
    limits: &'a Rewrite,
    store: &'a Path,
    opened: &'a OpenedDir,
    live: RowTotals,
    copied: RowTotals,
    /// How much was copied when the limits were last checked.
    checked_bytes: u64,
    since: Instant,
    reported: Instant,
}

impl Copier<'_> {
    /// The headers of the states that have one, by key.
    fn headers(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let stored = self.opened.states.iter().filter(|(_, header)| **header != StateHeader::default());
        stored.map(|(id, header)| (key::state_header(*id), header.sealed())).collect()
    }

    /// Writes the state store in runs, each of which is durable by itself. Continues after the runs that `dir` has already.
    fn copy_states(&mut self, dir: &Path) -> io::Result<()> {
        let open = || create_private_dir(dir).and_then(|()| FjallDisk::open(dir, self.limits.cache_bytes));
        // An interrupted creation leaves a directory that does not open.
        let copy = open().or_else(|_| remove_dir(dir).and_then(|()| open()))?;
        let last = copy.scan_back(&[0], &[u8::MAX]).next().transpose()?;
        let mut metadata = BTreeMap::new();
        if last.is_none() {
            let position = layout::copy_position(self.opened.position.last_batch);
            metadata = self.headers();
            metadata.insert(position.key(), position.sealed());
        } else {
            tracing::info!("resuming an interrupted copy after {} MB", mb(self.copied.bytes));
        }
        let from = last.map(|(key, _)| key::just_after(key.to_vec())).unwrap_or_default();
        let mut rows = as_rows(metadata).chain(state_rows(self.opened, from)).map(|row| self.count(row)).peekable();
        while rows.peek().is_some() {
            let mut bytes = 0;
            copy.ingest(std::iter::from_fn(|| {
                let row = rows.next_if(|_| bytes < REWRITE_RUN_BYTES)?;
                Some(row.inspect(|(key, value)| bytes += key.len() + value.len()))
            }))?;
        }
        Ok(())
    }

    /// Writes sled's file.
    fn copy_log_store(&mut self, dir: &Path) -> io::Result<()> {
        let opened = self.opened;
        let mut metadata = opened.position.metadata.clone();
        metadata.extend(self.headers());
        metadata.insert(key::CHECKPOINT.to_vec(), layout::copy_position(opened.position.last_batch).sealed());
        let rows = log_rows(opened, metadata);
        create_private_dir(dir)?;
        SledDisk::create(dir, LOG_CACHE_BYTES, packed_disk::stored_rows(rows.map(|row| self.count(row))))
    }

    /// Counts a row. At intervals, checks the limits and reports the progress.
    fn count(&mut self, row: Row) -> Row {
        let (key, value) = row?;
        self.copied.count(key.len(), &value);
        if self.copied.bytes - self.checked_bytes >= COMPACTION_CHECK_BYTES {
            self.checked_bytes = self.copied.bytes;
            self.check_limits().map_err(io::Error::other)?;
            if key.starts_with(key::STATES) && self.reported.elapsed() >= Duration::from_millis(REWRITE_PROGRESS_MS) {
                self.reported = Instant::now();
                let replicas = self.opened.states.keys();
                let done = replicas.clone().filter(|id| *key::state_range(**id).1 <= *key).count();
                tracing::info!("copied {done} of {} replicas, {} MB", replicas.len(), mb(self.copied.bytes));
            }
        }
        Ok((key, value))
    }

    /// Other processes use the disk too, and `live` may be an estimate.
    fn check_limits(&self) -> Result<(), RewriteError> {
        self.limits
            .check_space(self.store, self.live.compacted_bytes().saturating_sub(self.copied.compacted_bytes()))?;
        self.limits.check_duration(self.since.elapsed(), self.copied.bytes, self.live.bytes)
    }
}

fn as_rows(rows: BTreeMap<Vec<u8>, Vec<u8>>) -> impl Iterator<Item = Row> {
    rows.into_iter().map(|(key, value)| Ok((key.into(), value.into())))
}

/// The rows of a log store with this metadata and the current logs.
pub(super) fn log_rows(opened: &OpenedDir, mut metadata: BTreeMap<Vec<u8>, Vec<u8>>) -> impl Iterator<Item = Row> {
    let last_batch = BatchRow { digest: metadata_digest(&metadata), ..opened.position.last_batch };
    metadata.insert(key::LAST_BATCH.to_vec(), last_batch.sealed());
    let logs = opened.position.logs.keys().map(|id| key::log_range(*id));
    as_rows(metadata).chain(logs.flat_map(|(from, to)| opened.disks.log.scan(&from, &to)))
}

/// The rows of the current states from the key `from` on, without those that only wait for their removal.
fn state_rows(opened: &OpenedDir, from: Vec<u8>) -> impl Iterator<Item = Row> {
    let prefixes = opened.states.iter().map(|(id, header)| key::state_prefix(*id, header.epoch));
    let ranges = prefixes.map(move |prefix| (from.clone().max(prefix.clone()), key::after(&prefix)));
    ranges.filter(|(from, to)| from < to).flat_map(|(from, to)| opened.disks.state.scan(&from, &to))
}

/// Prepares the checked and closed copy of the log store in `dir` to replace the old one.
pub(super) fn seal_log_copy(dir: &Path) -> Result<(), RewriteError> {
    // Only the one file takes the place of the old one.
    if !SledDisk::blobs(dir)?.is_empty() {
        return Err(RewriteError::VerificationFailed("it has pages in blob files".into()));
    }
    // sled splits and merges pages when it reads them, so the check may have written to the copy.
    Ok(File::open(dir.join("db"))?.sync_all()?)
}
