//! Opens or creates a data directory: locks it, lets the stores recover, and checks it.
//!
//! Neither store reports what it loses in a recovery. So the rows must match their metadata rows, these the last batch, and the
//! last batch the watermark. A store that has lost acknowledged data is rejected, with the reason and what to do. A start leaves most rows
//! of large states to the scrub.

use super::{
    batch_writer::WriterState,
    checkpoint_row::CheckpointRow,
    checks::{self, ExpectedNode},
    copy_markers::{self, write_marker},
    disk::{Disk, Disks, OpenDisk, is_full},
    files::{create_private_dir, indexes, remove_dir},
    fjall_disk, key,
    layout::{self, Engines, Layout, STATE_DIR, TEMPORARY_DIR},
    lock::DirectoryLock,
    metadata::{BatchRow, MetadataRow, StateHeader, StoredIdentity, metadata_digest},
    page_cache::sync_and_evict,
    replacement, reserve,
    sled_damage::has_damaged_segment,
    sled_disk::SledDisk,
    space::RowTotals,
    start_error::{DUPLICATE, REMOVED, StartError},
    undo::Undo,
    wal::CorruptWal,
    watermark::{Watermark, WatermarkError},
};
use crate::{base::random::random_u64, protocol::wire::StoredVote};
use rollcall_presence::{PROTOCOL_VERSION, PartitionId};
use rustix::io::Errno;
use std::{
    collections::BTreeMap,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// This file exists while a recovery is unfinished.
const RECOVERY_MARKER: &str = "unrecovered";
/// This file exists after a fatal error, until a start has checked every row.
const CHECK_REQUIRED: &str = "check-required";
/// This file exists in the directory `store` until the log store is [rebuilt](super::log_rebuild).
pub(super) const REBUILD_REQUIRED: &str = "rebuild-required";

/// How long the phases of opening a directory took.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct OpenTimes {
    /// Syncing and copying the files.
    pub sync: Duration,
    /// The recovery of both stores, and replaying the WAL.
    pub recovery: Duration,
    /// Checking the metadata and the logs.
    pub logs: Duration,
    /// Checking the states.
    pub states: Duration,
}

/// A directory that passed the checks.
pub(crate) struct OpenedDir {
    /// Keeps other processes out as long as the store is used.
    pub lock: DirectoryLock,
    pub disks: Disks,
    /// Where the states are stored.
    pub layout: Layout,
    pub watermark: Watermark,
    /// Where the writer continues.
    pub position: WriterState,
    /// The identity of the node; `None` in a new directory.
    pub identity: Option<StoredIdentity>,
    /// What reading the logs showed.
    pub log_summaries: BTreeMap<PartitionId, checks::LogSummary>,
    pub states: BTreeMap<PartitionId, StateHeader>,
    /// The last votes of replicas that were dropped.
    pub last_votes: BTreeMap<PartitionId, StoredVote>,
    /// Ranges of rows that belong to no current state: an install did not finish, or replaced the state.
    pub leftovers: Vec<(Vec<u8>, Vec<u8>)>,
    /// Ranges of rows of replicas that were being dropped. They must be removed before this node gets a new replica of
    /// the same partition.
    pub dropped: Vec<(Vec<u8>, Vec<u8>)>,
    /// The rows of all logs and states; `None` if not all of them were checked.
    pub live: Option<RowTotals>,
    pub times: OpenTimes,
}

/// Opens `path`, or creates it. Blocks, and checks every row.
///
/// # Errors
/// [`StartError`], which says what to do.
pub(crate) fn open(path: &Path, engines: Engines, expected: Option<&ExpectedNode>) -> Result<OpenedDir, StartError> {
    open_with_budget(path, engines, expected, u64::MAX)
}

/// Like [`open`], but checks only `budget` bytes of the partitions' states, unless the directory is [marked](mark_check_required).
///
/// # Errors
/// [`StartError`], which says what to do.
pub(crate) fn open_with_budget(
    path: &Path,
    engines: Engines,
    expected: Option<&ExpectedNode>,
    budget: u64,
) -> Result<OpenedDir, StartError> {
    create_private_dir(path).map_err(|source| StartError::Io { path: path.to_owned(), source })?;
    let lock = lock_directory(path, expected.is_some())?;
    open_locked(path, lock, engines, expected, budget)
}

/// Like [`open_with_budget`], for a caller that holds the lock.
pub(super) fn open_locked(
    path: &Path,
    lock: DirectoryLock,
    engines: Engines,
    expected: Option<&ExpectedNode>,
    budget: u64,
) -> Result<OpenedDir, StartError> {
    let (is_marked, store, since) = (path.join(CHECK_REQUIRED).exists(), path.join("store"), Instant::now());
    remove_dir(&store.join(TEMPORARY_DIR)).map_err(|source| StartError::Io { path: store.clone(), source })?;
    for kept in [path.join("watermark"), store.clone()] {
        sync_and_evict(&kept).map_err(|source| StartError::Io { path: kept, source })?;
    }
    let mut undo = Undo::prepare(&store);
    let mut undo_if_rejected = |error: &StartError| {
        if let Some(undo) = undo.take_if(|_| matches!(error, StartError::Corrupt { .. } | StartError::Newer { .. })) {
            undo.restore();
        }
    };
    let mut times = OpenTimes { sync: since.elapsed(), ..OpenTimes::default() };
    let (log, watermark, watermark_batch) =
        open_files(path, engines.log, &mut times).inspect_err(&mut undo_if_rejected)?;
    let budget = if is_marked { u64::MAX } else { budget };
    let open_state = |recorded| open_state(path, engines.state, recorded).map_err(checks::StoreRejection::Other);
    let checked =
        check(&log, open_state, watermark_batch, expected, budget, &mut times).map_err(|rejection| match rejection {
            checks::StoreRejection::Corrupt(reason) => {
                // A start with a budget might not reach the damage.
                if budget == u64::MAX {
                    mark_check_required(path);
                }
                StartError::Corrupt { path: path.to_owned(), reason }
            }
            checks::StoreRejection::Newer(reason) => StartError::Newer { path: path.to_owned(), reason },
            checks::StoreRejection::Other(error) => error,
        });
    let Checked { disks, layout, position, identity, groups, live } =
        checked.inspect_err(|_| log.close()).inspect_err(undo_if_rejected)?;
    let migration = layout::state_copy(&store, layout::copy_position(position.last_batch));
    layout::remove_unused(&store, layout, (layout == Layout::SingleStore).then_some(&migration));
    // A marker that stays only costs another full check. Offline commands leave it to the next start.
    if is_marked
        && expected.is_some()
        && let Err(error) = std::fs::remove_file(path.join(CHECK_REQUIRED))
    {
        tracing::warn!(%error, "cannot remove the file `{CHECK_REQUIRED}`, so each start checks every row");
    }
    let checks::Groups { log_summaries, states, last_votes, leftovers, dropped, .. } = groups;
    Ok(OpenedDir {
        lock,
        disks,
        layout,
        watermark,
        position,
        identity,
        log_summaries,
        states,
        last_votes,
        leftovers,
        dropped,
        live,
        times,
    })
}

/// Opens the log store and the watermark in a locked directory. Returns also the batch that the watermark names.
fn open_files(
    path: &Path,
    open_disk: OpenDisk,
    times: &mut OpenTimes,
) -> Result<(Arc<dyn Disk>, Watermark, u64), StartError> {
    let io = |path: &Path| {
        let path = path.to_owned();
        move |source| StartError::Io { path, source }
    };
    let corrupt = |reason: String| StartError::Corrupt { path: path.to_owned(), reason };
    let since = Instant::now();
    let (mark_path, store_path) = (path.join("watermark"), path.join("store"));
    let found = Watermark::open(&mark_path).map_err(|error| match error {
        WatermarkError::Unreadable => corrupt("the file `watermark` cannot be read".into()),
        WatermarkError::Io(source) => StartError::Io { path: mark_path.clone(), source },
    })?;
    let (watermark, watermark_batch) = match found {
        Some(found) => found,
        None if store_path.exists() => return Err(corrupt("the file `watermark` is missing".into())),
        None => (Watermark::create(&mark_path).map_err(io(&mark_path))?, 0),
    };
    if watermark_batch == 0 {
        // Nothing was acknowledged yet, so the remains of an interrupted first start can go.
        remove_dir(&store_path).map_err(io(&store_path))?;
    } else if !store_path.join("db").exists() {
        return Err(corrupt("the database is missing".into()));
    }
    create_private_dir(&store_path).map_err(io(&store_path))?;
    reserve::release_if_full(&store_path).map_err(io(&store_path))?;
    replacement::finish(&store_path, drop).map_err(io(&store_path))?;
    remove_unfinished_indexes(&store_path).map_err(io(&store_path))?;
    mark_if_damaged(&store_path);
    let disk = open_database(path, &store_path, open_disk)?;
    if SledDisk::blobs(&store_path).is_ok_and(|files| !files.is_empty()) {
        // No value that Rollcall stores is long enough for these files. The digests still cover every row.
        tracing::error!(path = %store_path.display(), "the database wrote pages to blob files, which it never syncs");
    }
    if watermark_batch == 0 {
        sync_directories(path, &store_path).map_err(io(path))?;
    }
    times.recovery = since.elapsed();
    Ok((disk, watermark, watermark_batch))
}

/// Opens the state store, of which the log store has `recorded` this position.
fn open_state(path: &Path, open_disk: OpenDisk, recorded: CheckpointRow) -> Result<Arc<dyn Disk>, StartError> {
    let store = path.join("store");
    let state = store.join(STATE_DIR);
    let io = |source| StartError::Io { path: state.clone(), source };
    layout::adopt_state_copy(&store, recorded).map_err(io)?;
    if recorded.number == 0 {
        create_private_dir(&state).and_then(|()| File::open(&store)?.sync_all()).map_err(io)?;
    } else if !state.try_exists().map_err(io)? {
        return Err(StartError::Corrupt {
            path: path.to_owned(),
            reason: format!("the directory store/{STATE_DIR} is missing"),
        });
    } else if let Some(file) = fjall_disk::missing_file(&state).map_err(io)? {
        let reason = format!("the file store/{STATE_DIR}/{file} is missing");
        return Err(StartError::Corrupt { path: path.to_owned(), reason });
    }
    open_database(path, &state, open_disk)
}

/// Locks the directory for this process, unless a marker file forbids its use. `starts` says that a node is about to start from it.
fn lock_directory(path: &Path, starts: bool) -> Result<DirectoryLock, StartError> {
    let lock_path = path.join("lock");
    let lock = DirectoryLock::acquire(&lock_path).map_err(|source| StartError::Io { path: lock_path, source })?;
    let lock = lock.ok_or_else(|| StartError::InUse(path.to_owned()))?;
    if starts && path.join(RECOVERY_MARKER).exists() {
        return Err(StartError::Unrecovered(path.to_owned()));
    }
    if path.join(REMOVED).exists() {
        return Err(StartError::Removed(path.to_owned()));
    }
    if starts && copy_markers::is_old_copy(path) {
        return Err(StartError::OldCopy { path: path.to_owned(), witness: None });
    }
    if starts && path.join(DUPLICATE).exists() {
        return Err(StartError::MarkedDuplicate { path: path.to_owned() });
    }
    Ok(lock)
}

/// Opens the database `store` of the directory `path`.
///
/// # Errors
/// [`StartError`], which says what to do.
fn open_database<T>(path: &Path, store: &Path, open: impl FnOnce(&Path) -> io::Result<T>) -> Result<T, StartError> {
    open(store).map_err(|source| match source.kind() {
        io::ErrorKind::WouldBlock => StartError::InUse(path.to_owned()),
        kind if is_environment_error(kind) || is_full(&source) => StartError::Io { path: store.to_owned(), source },
        // After a failed write, ext4 may fail to read a file's new blocks until it is mounted again. No acknowledged change is in them.
        _ if Errno::from_io_error(&source) == Some(Errno::IO) => {
            let text = format!("{source}; check the disk, remount it, then restart this node");
            StartError::Io { path: store.to_owned(), source: io::Error::other(text) }
        }
        _ => {
            let is_wal_error = source.get_ref().is_some_and(|error| error.is::<CorruptWal>());
            let hint = if is_wal_error { String::new() } else { index_hint(store) };
            let reason = format!("cannot open {}: {source}{hint}", store.display());
            StartError::Corrupt { path: path.to_owned(), reason }
        }
    })
}

/// Checks stores that must reach up to `batch`, with `budget` bytes of their states. Returns their rows if it has read all.
///
/// # Errors
/// What is wrong with it.
pub(crate) fn check_copy(disks: &Disks, batch: u64, budget: u64) -> Result<RowTotals, String> {
    match check(&disks.log, |_| Ok(Arc::clone(&disks.state)), batch, None, budget, &mut OpenTimes::default()) {
        Ok(checked) => Ok(checked.live.unwrap_or_default()),
        Err(checks::StoreRejection::Corrupt(reason) | checks::StoreRejection::Newer(reason)) => Err(reason),
        Err(checks::StoreRejection::Other(error)) => Err(error.to_string()),
    }
}

/// Marks `path` as being recovered. No node starts from it until [`end_recovery`] is called.
///
/// # Errors
/// When the marker file cannot be written.
pub(crate) fn begin_recovery(path: &Path) -> io::Result<()> {
    File::create(path.join(RECOVERY_MARKER))?.sync_all()?;
    File::open(path)?.sync_all()
}

/// Removes the marker file, so that a node may start from `path` again.
///
/// # Errors
/// When the marker file cannot be removed.
pub(crate) fn end_recovery(path: &Path) -> io::Result<()> {
    std::fs::remove_file(path.join(RECOVERY_MARKER))?;
    File::open(path)?.sync_all()
}

/// Marks `path` as that of a node that is no longer a member: it would wait for its cluster forever, or bootstrap another one.
///
/// # Errors
/// When the marker file cannot be written.
pub(crate) fn mark_removed(path: &Path) -> io::Result<()> {
    write_marker(path, REMOVED)
}

/// Marks `path` as a duplicate, so that an automatic restart cannot take over with outdated data when the other process stops. The caller
/// must hold the directory's lock. A failure is only logged, because the node exits either way.
pub(crate) fn mark_duplicate(path: &Path) {
    if let Err(error) = write_marker(path, DUPLICATE) {
        tracing::error!(%error, "cannot mark the data directory as a duplicate; disable automatic restarts of this node");
    }
}

/// Makes the next start check every row. A failure is only logged, because the node exits either way.
pub(crate) fn mark_check_required(path: &Path) {
    if let Err(error) = write_marker(path, CHECK_REQUIRED) {
        let marker = path.join(CHECK_REQUIRED);
        tracing::warn!(%error, "cannot create {}; without it, the next start may not check every row", marker.display());
    }
}

/// Marks the directory `store` if sled's file is damaged, before the recovery can erase the evidence. A failure is only logged: a node must
/// also start on a full disk.
fn mark_if_damaged(store: &Path) {
    let marked = has_damaged_segment(&store.join("db")).and_then(|is_damaged| match is_damaged {
        true => write_marker(store, REBUILD_REQUIRED),
        false => Ok(()),
    });
    if let Err(error) = marked {
        tracing::warn!(%error, "cannot determine or record whether the log store needs a rebuild");
    }
}

/// Whether the cause is the disk or its permissions, not the database. The user must not be advised to move the database away then.
fn is_environment_error(kind: io::ErrorKind) -> bool {
    use io::ErrorKind::{OutOfMemory, PermissionDenied, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(kind, StorageFull | QuotaExceeded | PermissionDenied | ReadOnlyFilesystem | OutOfMemory)
}

/// Syncs the directories, so that new files can still be found after a power cut.
fn sync_directories(path: &Path, store: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    for dir in [store, path].into_iter().chain(parent) {
        File::open(dir)?.sync_all()?;
    }
    Ok(())
}

/// Removes index files that sled had not finished. sled writes a new index at a start. After a crash, it would mistake
/// an unfinished one for the newest.
fn remove_unfinished_indexes(store_path: &Path) -> io::Result<()> {
    let unfinished = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "generating");
    indexes(store_path)?.into_iter().filter(unfinished).try_for_each(std::fs::remove_file)
}

/// A hint for the error message if sled's page index exists: perhaps only the index is corrupt. Without an index, sled reads all pages,
/// which [can fail](super::replacement). The digests still cover every row.
fn index_hint(store_path: &Path) -> String {
    let indexes: Vec<String> =
        indexes(store_path).unwrap_or_default().iter().map(|path| path.display().to_string()).collect();
    match indexes.is_empty() {
        true => String::new(),
        false => format!(
            " (only the page index may be corrupt: copy the directory, move {} away and start again)",
            indexes.join(", ")
        ),
    }
}

/// What the checks found in a database.
struct Checked {
    disks: Disks,
    layout: Layout,
    position: WriterState,
    identity: Option<StoredIdentity>,
    groups: checks::Groups,
    live: Option<RowTotals>,
}

fn check(
    log: &Arc<dyn Disk>,
    open_state: impl FnOnce(CheckpointRow) -> Result<Arc<dyn Disk>, checks::StoreRejection>,
    watermark_batch: u64,
    expected: Option<&ExpectedNode>,
    budget: u64,
    times: &mut OpenTimes,
) -> Result<Checked, checks::StoreRejection> {
    let last_batch = match log.get(key::LAST_BATCH).map_err(|e| checks::unreadable(&e))? {
        Some(sealed) => BatchRow::opened(&sealed).map_err(|e| checks::metadata_error("the last batch", &e))?,
        None => BatchRow::default(),
    };
    if last_batch.number < watermark_batch {
        return Err(checks::StoreRejection::Corrupt(format!(
            "its last batch is {}, below the watermark {watermark_batch}, so later writes are lost",
            last_batch.number
        )));
    }
    let metadata = checks::read_metadata(&**log)?;
    if metadata_digest(&metadata) != last_batch.digest {
        return Err(checks::StoreRejection::Corrupt("the digest of its metadata rows does not match".into()));
    }
    let supported = expected.map_or(PROTOCOL_VERSION, |expected| expected.protocol_version);
    let identity = metadata.get(key::IDENTITY).map(|sealed| StoredIdentity::opened_by(supported, sealed)).transpose();
    let identity = identity.map_err(|e| checks::metadata_error("the identity", &e))?;
    match (&identity, expected) {
        (Some(identity), Some(expected)) => checks::identity(identity, expected)?,
        (Some(_), None) => {}
        (None, _) if last_batch.number > 0 => {
            return Err(checks::StoreRejection::Corrupt("the node's identity is missing".into()));
        }
        (None, Some(_)) => {}
        (None, None) => return Err(checks::StoreRejection::Corrupt("it is empty".into())),
    }
    let partitions = identity.as_ref().map(|identity| identity.partitions);
    let partitions = partitions.or(expected.map(|expected| expected.partitions)).unwrap_or(0);
    let recorded = metadata.get(key::CHECKPOINT).map(|sealed| CheckpointRow::opened(sealed)).transpose();
    let recorded = recorded.map_err(|e| checks::metadata_error("the last checkpoint", &e))?;
    let since = Instant::now();
    let (layout, state, checkpoint) = if recorded.is_none() && last_batch.number > 0 {
        (Layout::SingleStore, Arc::clone(log), CheckpointRow::default())
    } else {
        let recorded = recorded.unwrap_or_else(|| CheckpointRow { store: random_u64(), number: 0 });
        let state = open_state(recorded)?;
        let corrupt = |reason| checks::StoreRejection::Corrupt(format!("the directory store/{STATE_DIR} {reason}"));
        let found = recorded.find_in(&*state).map_err(corrupt)?;
        (Layout::Split, state, found)
    };
    times.recovery += since.elapsed();
    let (disks, since) = (Disks { log: Arc::clone(log), state }, Instant::now());
    let mut groups = checks::read_groups(&disks, &metadata, partitions)?;
    times.logs = since.elapsed();
    let live = checks::check_states(&*disks.state, &groups, budget)?;
    times.states = since.elapsed().saturating_sub(times.logs);
    let applied = groups.states.iter().filter_map(|(p, header)| header.applied.map(|id| (*p, id))).collect();
    let position = WriterState { last_batch, metadata, logs: std::mem::take(&mut groups.logs), applied, checkpoint };
    Ok(Checked { disks, layout, position, identity, groups, live })
}
