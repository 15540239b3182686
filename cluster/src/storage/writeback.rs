//! Syncs the state store's table files while they grow, as RocksDB's `bytes_per_sync` does.
//!
//! fjall syncs a table only when it is complete. The disk then has up to 64 MiB to write, and the syncs of the WAL wait behind that. Its single
//! worker writes one table at a time, with increasing ids, so the newest file is the one to sync:
//! - A merge syncs it from a compaction filter, which also keeps the merge from outrunning the disk.
//! - A flush has no such hook, so a thread watches the file meanwhile.
//!
//! Durability does not depend on these syncs, because fjall still makes its own.
//!
//! The filter also yields the CPU. Otherwise each thread on a commit's path could wait for the rest of a merge's time slice.

use crate::base::limits::{BYTES_PER_SYNC, WRITEBACK_LINGER_MS, WRITEBACK_POLL_MS};
use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    cell::RefCell,
    fs::{self, File},
    io,
    panic::AssertUnwindSafe,
    path::PathBuf,
    sync::{Arc, OnceLock},
    thread::JoinHandle,
    time::{Duration, Instant},
};

pub(super) type SyncFile = fn(&File) -> io::Result<()>;

/// Linux reports a failed write to every open handle. Other systems could report it only to this one, and fjall would then keep the table.
pub(super) const SYNC_TABLE: SyncFile = if cfg!(target_os = "linux") { File::sync_data } else { |_| Ok(()) };

/// From this many memtables that wait for their flush, a merge does not wait for the disk. At four, fjall stops all writes.
const URGENT_MEMTABLES: usize = 3;
/// A merge yields the CPU after this many bytes of rows: about 0.1 ms of work, where a time slice has several milliseconds.
const BYTES_PER_YIELD: u64 = 8 * 1_024;
/// The share of its time that a merge may spend yielding, so that it takes at most four times as long on a saturated machine.
const YIELDED_SHARE_MAX: f64 = 0.75;

thread_local! {
    /// Says whether the merge on this thread may continue. fjall's own merges have none, because their failure is fatal.
    static MAY_CONTINUE: RefCell<Option<Box<dyn Fn() -> bool>>> = const { RefCell::new(None) };
}

/// Runs `merge` on this thread. It fails soon after `may_continue` has returned false.
pub(super) fn merge_while<T>(may_continue: impl Fn() -> bool + 'static, merge: impl FnOnce() -> T) -> T {
    MAY_CONTINUE.set(Some(Box::new(may_continue)));
    let merged = merge();
    MAY_CONTINUE.take();
    merged
}

#[derive(Default)]
struct Flushes {
    /// When one was last known to be due or running; `None` while the thread is idle.
    active_at: Option<Instant>,
    waiting_memtables: usize,
    is_closing: bool,
}

struct Shared {
    sync: SyncFile,
    tables: OnceLock<PathBuf>,
    /// The id of the newest table, and how much of it is synced. Locked during a sync.
    newest: Mutex<(u64, u64)>,
    failed: OnceLock<io::Error>,
    flushes: Mutex<Flushes>,
    changed: Condvar,
}

impl Shared {
    /// Syncs the newest table if it has grown enough, and returns whether it did. A file that cannot be opened is left to fjall.
    fn sync_newest(&self) -> bool {
        let mut newest = self.newest.lock();
        let grown = self.tables.get().filter(|_| self.failed.get().is_none()).and_then(|tables| {
            let entries = fs::read_dir(tables).ok()?.flatten();
            let id = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok()).max()?;
            let file = File::open(tables.join(id.to_string())).ok()?;
            let (bytes, synced) = (file.metadata().ok()?.len(), if id == newest.0 { newest.1 } else { 0 });
            (bytes >= synced + BYTES_PER_SYNC).then_some((file, id, bytes))
        });
        let Some((file, id, bytes)) = grown else { return false };
        *newest = (id, bytes);
        if let Err(error) = (self.sync)(&file) {
            self.failed.get_or_init(|| error);
        }
        true
    }

    fn watch_flushes(&self) {
        let mut flushes = self.flushes.lock();
        loop {
            self.changed.wait_while(&mut flushes, |flushes| flushes.active_at.is_none() && !flushes.is_closing);
            if flushes.is_closing {
                return;
            }
            if MutexGuard::unlocked(&mut flushes, || self.sync_newest()) {
                flushes.active_at = Some(Instant::now());
            } else {
                flushes.active_at.take_if(|at| at.elapsed() > Duration::from_millis(WRITEBACK_LINGER_MS));
                self.changed.wait_for(&mut flushes, Duration::from_millis(WRITEBACK_POLL_MS));
            }
        }
    }
}

/// Keeps every row of a merge, syncs its output and yields the CPU on the way. It is its own factory.
struct MergePacer {
    shared: AssertUnwindSafe<Arc<Shared>>,
    unchecked_bytes: u64,
    unyielded_bytes: u64,
    began: Instant,
    yielded: Duration,
}

impl MergePacer {
    fn new(shared: &Arc<Shared>) -> Self {
        let shared = AssertUnwindSafe(Arc::clone(shared));
        Self { shared, unchecked_bytes: 0, unyielded_bytes: 0, began: Instant::now(), yielded: Duration::ZERO }
    }

    /// Lets other threads run first, unless two flushes wait for the merge. Until the next checkpoint, the count still includes the
    /// flush that started the merge.
    fn yield_after(&mut self, bytes: u64) {
        self.unyielded_bytes += bytes;
        if self.unyielded_bytes < BYTES_PER_YIELD {
            return;
        }
        self.unyielded_bytes = 0;
        let (now, is_awaited) = (Instant::now(), self.shared.flushes.lock().waiting_memtables > 1);
        if !is_awaited && self.yielded <= (now - self.began).mul_f64(YIELDED_SHARE_MAX) {
            std::thread::yield_now();
            self.yielded += now.elapsed();
        }
    }
}

impl Factory for MergePacer {
    fn name(&self) -> &str {
        "writeback"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Self::new(&self.shared))
    }
}

impl CompactionFilter for MergePacer {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        let bytes = (item.key().len() + item.value()?.len()) as u64;
        self.yield_after(bytes);
        self.unchecked_bytes += bytes;
        // A table grows less than its rows, so it is checked several times for each sync.
        if self.unchecked_bytes >= BYTES_PER_SYNC / 4 {
            self.unchecked_bytes = 0;
            if MAY_CONTINUE.with_borrow(|check| check.as_ref().is_some_and(|may_continue| !may_continue())) {
                return Err(io::Error::from(io::ErrorKind::Interrupted).into());
            }
            let is_urgent = self.shared.flushes.lock().waiting_memtables >= URGENT_MEMTABLES;
            if !is_urgent {
                self.shared.sync_newest();
            }
        }
        Ok(Verdict::Keep)
    }
}

/// The syncs of one database. Its thread ends when this is dropped.
pub(super) struct Writeback {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Writeback {
    /// Starts an idle thread. Nothing is synced before [`set_directory`](Self::set_directory).
    pub(super) fn start(sync: SyncFile) -> io::Result<Self> {
        let (tables, newest, failed, flushes, changed) = Default::default();
        let shared = Arc::new(Shared { sync, tables, newest, failed, flushes, changed });
        let own = Arc::clone(&shared);
        let thread =
            std::thread::Builder::new().name("rollcall-writeback".into()).spawn(move || own.watch_flushes())?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The compaction filter for the keyspace.
    pub(super) fn merge_filter(&self) -> Arc<dyn Factory> {
        Arc::new(MergePacer::new(&self.shared))
    }

    pub(super) fn set_directory(&self, tables: PathBuf) {
        self.shared.tables.get_or_init(|| tables);
    }

    /// Reports how many memtables wait for their flush, or are being flushed.
    pub(super) fn set_waiting_memtables(&self, count: usize) {
        let mut flushes = self.shared.flushes.lock();
        flushes.waiting_memtables = count;
        if count > 0 && flushes.active_at.replace(Instant::now()).is_none() {
            self.shared.changed.notify_one();
        }
    }

    /// Fails once a sync has failed.
    pub(super) fn check(&self) -> io::Result<()> {
        self.shared.failed.get().map_or(Ok(()), |error| Err(io::Error::new(error.kind(), error.to_string())))
    }
}

impl Drop for Writeback {
    fn drop(&mut self) {
        // A close waits for a running merge, which must then not wait for the disk.
        *self.shared.flushes.lock() =
            Flushes { active_at: None, waiting_memtables: URGENT_MEMTABLES, is_closing: true };
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            // The thread has nothing that could panic.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::limits::STATE_MEMTABLE_BYTES,
        storage::{
            disk::{Batch, Disk as _, is_full},
            fjall_disk::FjallDisk,
        },
    };
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    /// Rows that fill a memtable, and overlap with those of any other `number`.
    fn memtable(number: u8) -> Batch {
        let mut batch = Batch::default();
        (0..=u8::MAX).for_each(|key| batch.set(vec![key, number], Some(vec![7; STATE_MEMTABLE_BYTES as usize / 256])));
        batch
    }

    #[test]
    fn only_the_newest_table_is_synced_and_only_after_it_has_grown_enough() {
        let (dir, writeback) = (tempfile::tempdir().unwrap(), Writeback::start(File::sync_data).unwrap());
        writeback.set_directory(dir.path().into());
        let syncs_at = |name: &str, bytes| {
            File::options().append(true).create(true).open(dir.path().join(name)).unwrap().set_len(bytes).unwrap();
            writeback.shared.sync_newest()
        };
        assert!(!syncs_at("9", BYTES_PER_SYNC - 1));
        assert!(syncs_at("9", BYTES_PER_SYNC));
        assert!(!syncs_at("9", 2 * BYTES_PER_SYNC - 1));
        assert!(syncs_at("9", 2 * BYTES_PER_SYNC));
        assert!(syncs_at("10", BYTES_PER_SYNC));
        assert!(!syncs_at("9", 9 * BYTES_PER_SYNC));
    }

    #[test]
    fn a_merge_waits_for_the_syncs_of_its_table() {
        static BY_MERGES: AtomicU64 = AtomicU64::new(0);
        let count = |_: &File| {
            BY_MERGES.fetch_add((std::thread::current().name() != Some("rollcall-writeback")).into(), Relaxed);
            Ok(())
        };
        let dir = tempfile::tempdir().unwrap();
        let disk = FjallDisk::open_with(dir.path(), 1 << 20, count).unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        for table in 0..5 {
            disk.apply(memtable(table)).unwrap();
            while !dir.path().join(format!("keyspaces/1/tables/{table}")).exists() {
                assert!(Instant::now() < deadline, "table {table} was never flushed");
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        while BY_MERGES.load(Relaxed) == 0 {
            assert!(Instant::now() < deadline, "no merge has synced its table");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn a_merge_yields_unless_flushes_queue_or_it_has_yielded_for_too_long() {
        let writeback = Writeback::start(File::sync_data).unwrap();
        let yields = |bytes, waiting_memtables, yielded| {
            writeback.set_waiting_memtables(waiting_memtables);
            let mut merge = MergePacer { yielded, ..MergePacer::new(&writeback.shared) };
            merge.yield_after(bytes);
            merge.yielded > yielded
        };
        assert!(yields(BYTES_PER_YIELD, 1, Duration::ZERO));
        assert!(!yields(BYTES_PER_YIELD - 1, 0, Duration::ZERO));
        assert!(!yields(BYTES_PER_YIELD, 2, Duration::ZERO));
        assert!(!yields(BYTES_PER_YIELD, 0, Duration::from_secs(3_600)));
    }

    #[test]
    fn a_failed_sync_of_a_table_fails_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let disk = FjallDisk::open_with(dir.path(), 1 << 20, |_| Err(io::ErrorKind::StorageFull.into())).unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        disk.apply(memtable(0)).unwrap();
        while disk.apply(Batch::default()).is_ok() {
            assert!(Instant::now() < deadline, "the flushed table was never synced");
            std::thread::sleep(Duration::from_millis(10));
        }
        assert!(is_full(&disk.sync().unwrap_err()));
    }
}
