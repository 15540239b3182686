//! The state store: a fjall database with one keyspace.
//!
//! fjall drops a corrupt part of its journal without an error, so a start compares it with the [checkpoint](super::checkpoint_row) that
//! the log store has recorded.

use super::{
    disk::{Batch, Bytes, Disk, Headroom, Row, Scan, catch_panic, closed, guarded_scan},
    erasure::{fjall_files::FjallErasure, step::ErasureStep},
    fjall_error::io_error,
    merge_size::Levels,
    space::{FileSystemSpace, allocated_bytes},
    writeback::{SYNC_TABLE, SyncFile, Writeback},
};
use crate::base::limits::{
    ERASURE_MEMTABLE_BYTES, STATE_CHURN_BYTES, STATE_FLUSH_SPARE_BYTES, STATE_MEMTABLE_BYTES, STATE_MEMTABLE_MAX_BYTES,
    STATE_MEMTABLE_ROW_BYTES, STATE_OPEN_FILES,
};
use fjall::{
    AbstractTree as _, Database, Keyspace, KeyspaceCreateOptions, PersistMode, SeqNo,
    config::{PartitioningPolicy, PinningPolicy},
};
use parking_lot::{Mutex, RwLock};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

pub struct FjallDisk {
    open: RwLock<Option<OpenDatabase>>,
    /// The estimated size of the active memtable.
    memtable_bytes: AtomicU64,
    path: PathBuf,
    /// Locked during an erasure.
    erasing: Mutex<()>,
    /// Whether an erasure merges the tables. fjall's worker may be waiting for that, so it must not be given a flush.
    is_merging: Mutex<bool>,
    is_closing: Arc<AtomicBool>,
}

struct OpenDatabase {
    writeback: Writeback,
    rows: Keyspace,
    db: Database,
}

impl OpenDatabase {
    fn levels(&self) -> Levels {
        let version = self.rows.tree.current_version();
        Levels {
            fresh_tables: (version.l0().table_count() + self.rows.sealed_memtable_count()) as u64,
            fresh_bytes: version.l0().size(),
            lower: version.iter_levels().skip(1).map(|level| level.size()).filter(|bytes| *bytes > 0).collect(),
        }
    }

    /// The free space that a flush of all memtables needs, with the merge that may follow it.
    fn flush_bytes(&self) -> u64 {
        let (levels, unflushed) = (self.levels(), self.db.write_buffer_size());
        let merge = if levels.is_merge_due() { levels.merge_bytes() + unflushed } else { 0 };
        unflushed + merge + STATE_FLUSH_SPARE_BYTES
    }

    /// Some file systems report no size.
    fn lacks(&self, bytes: u64) -> bool {
        FileSystemSpace::of(self.rows.path()).is_ok_and(|space| space.size_bytes > 0 && space.available_bytes < bytes)
    }
}

fn options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        // `apply` rotates the memtable. fjall would leave that to the worker, and let it grow without a limit during a compaction.
        .max_memtable_size(u64::MAX)
        // A table's whole index is nearly 1 MB. The cache holds few of those, so a read of one row would often load one.
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        // Filters take ten bits for each row, and spare most tables a read.
        .filter_block_partitioning_policy(PartitioningPolicy::all(false))
        .filter_block_pinning_policy(PinningPolicy::all(true))
}

/// A file without which fjall would take the database under `path` for unfinished, and delete its tables or reuse sequence numbers. An empty
/// directory has nothing to lose.
pub(super) fn missing_file(path: &Path) -> io::Result<Option<String>> {
    let names = |dir: &Path| -> io::Result<Vec<String>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    };
    let found = names(path)?;
    if found.is_empty() {
        return Ok(None);
    }
    let keyspaces =
        names(&path.join("keyspaces")).unwrap_or_default().into_iter().filter(|id| id.parse::<u64>().is_ok());
    for file in keyspaces.chain(["0".into()]).map(|id| format!("keyspaces/{id}/current")).chain(["version".into()]) {
        if !path.join(&file).try_exists()? {
            return Ok(Some(file));
        }
    }
    Ok((!found.iter().any(|name| name.ends_with(".jnl"))).then(|| "*.jnl".into()))
}

fn to_row(guard: fjall::Guard) -> Row {
    guard.into_inner().map(|(key, value)| (Bytes::from(&*key), Bytes::from(&*value))).map_err(io_error)
}

impl FjallDisk {
    /// Opens the database under `path`, or creates it. Its block cache has `cache_bytes`.
    ///
    /// # Errors
    /// When it cannot be read, or another process has it open.
    pub fn open(path: &Path, cache_bytes: u64) -> io::Result<Self> {
        Self::open_with(path, cache_bytes, SYNC_TABLE)
    }

    /// Like [`open`](Self::open), with the function that syncs growing tables.
    pub(super) fn open_with(path: &Path, cache_bytes: u64, sync: SyncFile) -> io::Result<Self> {
        // fjall creates this empty file only with a new database, and backup tools often skip it.
        fs::create_dir_all(path)?;
        File::options().append(true).create(true).open(path.join("lock"))?;
        catch_panic(|| {
            let writeback = Writeback::start(sync)?;
            let filter = writeback.merge_filter();
            // With several workers, the first one spins while the others compact.
            let builder = Database::builder(path).worker_threads(1).manual_journal_persist(true);
            let builder = builder.with_compaction_filter_factories(Arc::new(move |_| Some(Arc::clone(&filter))));
            let db =
                builder.cache_size(cache_bytes).max_cached_files(Some(STATE_OPEN_FILES)).open().map_err(io_error)?;
            let rows = db.keyspace("rows", options).map_err(io_error)?;
            let memtable_bytes = db.write_buffer_size().into();
            writeback.set_directory(rows.path().join("tables"));
            let (open, (erasing, is_merging, is_closing)) =
                (RwLock::new(Some(OpenDatabase { writeback, rows, db })), Default::default());
            Ok(Self { open, memtable_bytes, path: path.to_owned(), erasing, is_merging, is_closing })
        })
    }

    fn with<T>(&self, work: impl FnOnce(&OpenDatabase) -> fjall::Result<T>) -> io::Result<T> {
        let open = self.open.read();
        catch_panic(|| work(open.as_ref().ok_or_else(closed)?).map_err(io_error))
    }

    /// Ends a running erasure soon.
    pub(super) fn begin_closing(&self) {
        self.is_closing.store(true, Relaxed);
    }

    fn check_writeback(&self) -> io::Result<()> {
        self.open.read().as_ref().ok_or_else(closed)?.writeback.check()
    }

    /// Writes sorted rows straight into table files. They become durable together, or not at all.
    pub(super) fn ingest(&self, rows: impl Iterator<Item = Row>) -> io::Result<()> {
        let keyspace = self.with(|open| Ok(open.rows.clone()))?;
        let mut ingestion = keyspace.start_ingestion().map_err(io_error)?;
        for row in rows {
            let (key, value) = row?;
            ingestion.write(&*key, &*value).map_err(io_error)?;
        }
        ingestion.finish().map_err(io_error)
    }

    fn range(&self, from: &[u8], to: &[u8]) -> io::Result<fjall::Iter> {
        self.with(|open| Ok(open.rows.range(from..to.max(from))))
    }
}

impl Disk for FjallDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with(|open| Ok(open.rows.get(key)?.map(|value| Bytes::from(&*value))))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        guarded_scan(self.range(from, to).map(|rows| rows.map(to_row)))
    }

    fn scan_back(&self, from: &[u8], to: &[u8]) -> Scan {
        guarded_scan(self.range(from, to).map(|rows| rows.rev().map(to_row)))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.check_writeback()?;
        self.with(|open| {
            let (mut changes, mut bytes) = (open.db.batch(), self.memtable_bytes.load(Relaxed));
            // All rows of a batch get the same sequence number, so each key may appear only once.
            for (key, value) in batch.into_sorted() {
                bytes += STATE_MEMTABLE_ROW_BYTES + (key.len() + value.as_ref().map_or(0, |value| value.len())) as u64;
                match value {
                    Some(value) => changes.insert(&open.rows, &*key, &*value),
                    None => changes.remove(&open.rows, &*key),
                }
            }
            changes.commit()?;
            // A merge cannot be stopped, and one that runs out of space is fatal. But only a flush starts one.
            let is_merging = self.is_merging.lock();
            let limit = if *is_merging { ERASURE_MEMTABLE_BYTES } else { STATE_MEMTABLE_BYTES };
            let is_flushed = bytes >= limit && !open.lacks(open.flush_bytes());
            if is_flushed {
                if *is_merging {
                    open.writeback.set_waiting_memtables(1);
                    open.rows.flush(true)?;
                } else {
                    open.rows.rotate_memtable()?;
                }
                bytes = 0;
            }
            open.writeback.set_waiting_memtables(open.rows.sealed_memtable_count().max(is_flushed.into()));
            self.memtable_bytes.store(bytes, Relaxed);
            Ok(())
        })
    }

    fn flush(&self) -> io::Result<()> {
        self.with(|open| open.db.persist(PersistMode::Buffer))
    }

    fn sync(&self) -> io::Result<()> {
        self.check_writeback()?;
        self.with(|open| open.db.persist(PersistMode::SyncData))
    }

    fn erase(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        let _erasing = self.erasing.lock();
        let (db, rows) = self.with(|open| Ok((open.db.clone(), open.rows.clone())))?;
        let (path, is_closing, is_merging) = (&*self.path, &self.is_closing, &self.is_merging);
        let erased = catch_panic(|| FjallErasure { path, db: &db, rows: &rows, is_closing, is_merging }.run(done));
        *is_merging.lock() = false;
        erased
    }

    fn close(&self) {
        self.begin_closing();
        let _erasing = self.erasing.lock();
        let open = self.open.write().take();
        // Everything that was acknowledged is synced, so a panic here loses nothing.
        let _ = catch_panic(|| {
            drop(open);
            Ok(())
        });
    }

    fn reclaim(&self) -> Headroom {
        let headroom = self.with(|open| {
            // fjall keeps merged tables for snapshots until the next rotation. No read here uses a snapshot, and a scan holds its own tables.
            if let Err(error) = open.rows.tree.get_version_history_lock().maintenance(open.rows.path(), SeqNo::MAX) {
                tracing::debug!(%error, "cannot delete obsolete tables");
            }
            let (merge, memtable) = (open.levels().merge_bytes(), self.memtable_bytes.load(Relaxed));
            let postponed = if memtable >= STATE_MEMTABLE_BYTES { open.flush_bytes() } else { 0 };
            // A running merge has taken this part of its space already.
            let written = allocated_bytes(&open.rows.path().join("tables")).saturating_sub(open.rows.disk_space());
            Ok(Headroom {
                bytes: (merge + merge.min(STATE_CHURN_BYTES)).max(postponed).saturating_sub(written),
                is_blocked: memtable >= STATE_MEMTABLE_MAX_BYTES && open.lacks(postponed.saturating_sub(written)),
            })
        });
        headroom.unwrap_or_default()
    }

    /// fjall stops all writes at four memtables that wait for their flush. Bulk work leaves two of them to checkpoints.
    fn admits_bulk(&self) -> bool {
        self.with(|open| Ok(open.rows.sealed_memtable_count() < 2)).unwrap_or(true)
    }
}
