//! The log store behind a [WAL](super::wal), which makes batches cheap.
//!
//! sled needs many small writes, threads and page copies to make a few rows durable, so it does that for thousands of batches at once. A
//! batch is durable as soon as its record is synced. Its rows are read from memory until a checkpoint puts them into the database: in the
//! background, while the WAL's other file receives new records.
//!
//! After a crash, the next opening puts the WAL's batches into the database before any read. The row with the last batch's number goes into
//! the database after all other rows of a checkpoint. So it never claims more than is there, and says which records are old.

use super::{
    disk::{Batch, Bytes, Disk, Row, Scan, closed, failure_message, guarded_scan},
    erasure::step::ErasureStep,
    key,
    merged_scan::merged,
    metadata::{BatchRow, MetadataRow},
    packed_disk,
    wal::{Wal, WalFile, batch_row_of},
    wal_budget::WalBudget,
};
use crate::base::limits::{
    CHECKPOINT_BATCH_BYTES, CHECKPOINT_PAUSE_MS, SCAN_WINDOW_ROWS, WAL_ROTATE_BYTES, WAL_ROTATE_MS,
};
use parking_lot::{Condvar, Mutex, RwLock};
use std::{
    cmp::Ordering,
    collections::BTreeMap,
    fs::File,
    io,
    ops::Bound,
    os::unix::fs::OpenOptionsExt,
    path::Path,
    sync::{
        Arc,
        atomic::{self, AtomicU64},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// The files of the WAL, in the directory of the database.
pub(super) const FILES: [&str; 2] = ["journal.0", "journal.1"];

type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// Changes that are not in the database yet.
#[derive(Default)]
struct Memtables {
    /// Those of the batches since the last rotation.
    new: Changes,
    /// Those that a checkpoint is putting into the database.
    frozen: Arc<Changes>,
}

/// The size limits of rotations and checkpoints.
#[derive(Clone, Copy)]
struct Thresholds {
    /// Length of the records after which the WAL rotates.
    rotate: u64,
    /// Maximum bytes that the database is handed at once.
    batch: usize,
}

const THRESHOLDS: Thresholds = Thresholds { rotate: WAL_ROTATE_BYTES, batch: CHECKPOINT_BATCH_BYTES };

#[derive(Default)]
struct Checkpoints {
    /// Whether there are frozen changes.
    is_due: bool,
    /// The share of the current one that is complete.
    done: f64,
    /// How many files of the WAL are still to be overwritten, each at the end of its checkpoint.
    wipes_due: u8,
    /// Overwrites the file of the current one, if that began while wipes were due.
    wiper: Option<Box<dyn FnOnce() -> io::Result<()> + Send>>,
    /// Whether the disk is being opened or closed, which waits for the current one.
    is_awaited: bool,
    is_closing: bool,
    /// How often a write had to wait for one, and for how long in total.
    waits: (u64, Duration),
    /// Why the database accepts no more writes.
    failed: Option<(io::ErrorKind, String)>,
}

struct Shared<F> {
    stored: Arc<dyn Disk>,
    wal: Mutex<Wal<F>>,
    memtables: RwLock<Memtables>,
    /// Locked after the WAL, never before it.
    checkpoints: Mutex<Checkpoints>,
    changed: Condvar,
    /// The length of the WAL's records since the last rotation.
    wal_bytes: AtomicU64,
    thresholds: Thresholds,
}

/// A database with a WAL.
struct WalDisk<F: WalFile = File> {
    shared: Arc<Shared<F>>,
    /// Runs the checkpoints. Without it, the writer runs them itself.
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// Opens the database under `path` with its WAL, or creates both.
///
/// # Errors
/// Those of [`packed_disk::open`], and when the WAL cannot be read or written.
pub(crate) fn open(path: &Path) -> io::Result<Arc<dyn Disk>> {
    let stored = packed_disk::open(path)?;
    let mut options = File::options();
    let is_new = !path.join(FILES[1]).exists();
    let open = |name| options.read(true).write(true).create(true).truncate(false).mode(0o600).open(path.join(name));
    let [first, second] = FILES.map(open);
    let files = [first?, second?];
    if is_new {
        // The database must be found again after a power cut, and is not synced before the first checkpoint.
        stored.flush()?;
        stored.sync()?;
    }
    // So must the files. An earlier start may have created them and ended before it got here.
    File::open(path)?.sync_all()?;
    let disk = WalDisk::recover(stored, files, THRESHOLDS)?;
    disk.start()?;
    Ok(Arc::new(disk))
}

/// Removes the WAL of the closed database under `path`. The database must have all its records.
pub(super) fn remove_wal(path: &Path) -> io::Result<()> {
    FILES.iter().map(|name| path.join(name)).filter(|file| file.exists()).try_for_each(std::fs::remove_file)?;
    File::open(path)?.sync_all()
}

impl<F: WalFile> WalDisk<F> {
    /// Puts the batches that are only in the WAL into the database.
    fn recover(stored: Arc<dyn Disk>, files: [F; 2], thresholds: Thresholds) -> io::Result<Self> {
        let batch_row = match stored.get(key::LAST_BATCH)? {
            Some(sealed) => BatchRow::opened(&sealed).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?,
            None => BatchRow::default(),
        };
        let (wal, records) = Wal::open(files, batch_row)?;
        let rows = records.into_iter().flat_map(|record| record.rows);
        let frozen: Changes = rows.collect();
        let checkpoints = Checkpoints { is_due: !frozen.is_empty(), is_awaited: true, ..Checkpoints::default() };
        let shared = Shared {
            stored,
            wal: Mutex::new(wal),
            memtables: RwLock::new(Memtables { new: Changes::new(), frozen: Arc::new(frozen) }),
            checkpoints: Mutex::new(checkpoints),
            changed: Condvar::new(),
            wal_bytes: AtomicU64::new(0),
            thresholds,
        };
        shared.checkpoint()?;
        Ok(Self { shared: Arc::new(shared), thread: Mutex::new(None) })
    }

    /// Starts the thread that runs the checkpoints.
    fn start(&self) -> io::Result<()> {
        self.shared.checkpoints.lock().is_awaited = false;
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new().name("rollcall-checkpoint".into()).spawn(move || shared.run())?;
        *self.thread.lock() = Some(thread);
        Ok(())
    }

    /// Overwrites all records that are in the WAL now, after they are in the database.
    fn wipe(&self) -> io::Result<()> {
        let shared = &self.shared;
        shared.checkpoints.lock().wipes_due = FILES.len() as u8;
        loop {
            let mut checkpoints = shared.checkpoints.lock();
            shared.changed.wait_while(&mut checkpoints, |it| {
                it.is_due && it.wipes_due > 0 && it.failed.is_none() && !it.is_closing
            });
            let (is_done, is_closing) = (checkpoints.wipes_due == 0, checkpoints.is_closing);
            drop(checkpoints);
            shared.check()?;
            if is_done || is_closing {
                return if is_done { Ok(()) } else { Err(closed()) };
            }
            let mut wal = shared.wal.lock();
            // The writer may have rotated meanwhile.
            if !shared.checkpoints.lock().is_due {
                shared.check().and_then(|()| shared.record_failure(sync(&mut wal)))?;
                shared.rotate(&mut wal);
            }
            drop(wal);
            if self.thread.lock().is_none() && !shared.checkpoints.lock().is_closing {
                shared.checkpoint()?;
            }
        }
    }

    fn stop_thread(&self) {
        {
            let mut checkpoints = self.shared.checkpoints.lock();
            (checkpoints.is_closing, checkpoints.is_awaited) = (true, true);
        }
        self.shared.changed.notify_all();
        // The lock is released before the thread ends, because `apply` may wait for it.
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            // The thread has nothing that could panic: sled's panics are errors.
            let _ = thread.join();
        }
    }
}

impl<F: WalFile> Shared<F> {
    fn check(&self) -> io::Result<()> {
        match &self.checkpoints.lock().failed {
            Some((kind, reason)) => Err(io::Error::new(*kind, reason.clone())),
            None => Ok(()),
        }
    }

    /// Records a failure. Nothing is written afterwards, because what is on the disk is then unknown.
    fn record_failure<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            self.checkpoints.lock().failed.get_or_insert_with(|| (error.kind(), error.to_string()));
            self.changed.notify_all();
        }
        result
    }

    /// Runs checkpoints until the disk is closed or fails.
    fn run(&self) {
        let mut since = Instant::now();
        loop {
            let mut checkpoints = self.checkpoints.lock();
            let rotate = since + Duration::from_millis(WAL_ROTATE_MS);
            while !checkpoints.is_due && !checkpoints.is_closing && checkpoints.failed.is_none() {
                if self.changed.wait_until(&mut checkpoints, rotate).timed_out() {
                    break;
                }
            }
            if checkpoints.is_closing || checkpoints.failed.is_some() {
                return;
            }
            let is_due = checkpoints.is_due;
            drop(checkpoints);
            if is_due {
                // The next caller gets an error.
                let _ = self.checkpoint();
            } else {
                self.rotate_if_synced();
            }
            since = Instant::now();
        }
    }

    /// Rotates an idle WAL, so that deleted data leaves the database soon even if nothing else is written.
    fn rotate_if_synced(&self) {
        // The holder of the WAL lock may wait for a checkpoint, which this thread runs. So this thread must not wait for long.
        let max_wait = Duration::from_millis(CHECKPOINT_PAUSE_MS);
        let Some(mut wal) = self.wal.try_lock_for(max_wait) else { return };
        // The writer may have rotated since this thread checked. What it froze is not in the database yet.
        if !self.checkpoints.lock().is_due && wal.is_synced() && wal.len() > 0 {
            self.rotate(&mut wal);
        }
    }

    /// Rotates to the other file of the WAL. What was written so far must be synced, and the last checkpoint done.
    fn rotate(&self, wal: &mut Wal<F>) {
        {
            let mut memtables = self.memtables.write();
            memtables.frozen = Arc::new(std::mem::take(&mut memtables.new));
        }
        wal.rotate();
        self.wal_bytes.store(0, atomic::Ordering::Relaxed);
        let mut checkpoints = self.checkpoints.lock();
        (checkpoints.is_due, checkpoints.done) = (true, 0.0);
        if checkpoints.wipes_due > 0 {
            checkpoints.wiper = Some(Box::new(wal.wiper()));
        }
        self.changed.notify_all();
    }

    /// Puts the frozen changes into the database.
    fn checkpoint(&self) -> io::Result<()> {
        if !self.checkpoints.lock().is_due {
            return Ok(());
        }
        let frozen = Arc::clone(&self.memtables.read().frozen);
        self.record_failure(self.store(&frozen))?;
        // The rows are dropped after the lock is released, since that takes a while.
        let _stored = std::mem::take(&mut self.memtables.write().frozen);
        let wiper = self.checkpoints.lock().wiper.take();
        if let Some(wipe) = wiper {
            self.record_failure(wipe())?;
            self.checkpoints.lock().wipes_due -= 1;
        }
        self.checkpoints.lock().is_due = false;
        self.changed.notify_all();
        Ok(())
    }

    fn store(&self, changes: &Changes) -> io::Result<()> {
        let (mut batch, mut batched) = (Batch::default(), 0);
        for (n, (key, value)) in changes.iter().enumerate().filter(|(_, (key, _))| **key != key::LAST_BATCH) {
            batch.push((key.clone(), value.clone()));
            batched += key.len() + value.as_ref().map_or(0, |value| value.len());
            if batched >= self.thresholds.batch {
                self.store_batch(std::mem::take(&mut batch))?;
                batched = 0;
                self.advance(n as f64 / changes.len() as f64);
            }
        }
        self.store_batch(batch)?;
        let mut last = Batch::default();
        if let Some(batch_row) = changes.get(key::LAST_BATCH) {
            last.push((key::LAST_BATCH.into(), batch_row.clone()));
        }
        self.store_batch(last)
    }

    /// Makes one sled batch of a checkpoint durable. sled overwrites space whose pages it has moved, but not during a batch. So each batch
    /// is synced before the next one: a power cut must not find a page overwritten whose new place is not on the disk yet.
    fn store_batch(&self, batch: Batch) -> io::Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        self.stored.apply(batch)?;
        self.stored.flush()?;
        self.stored.sync()
    }

    fn budget(&self, checkpoints: &Checkpoints) -> WalBudget {
        let fill = self.wal_bytes.load(atomic::Ordering::Relaxed) as f64 / self.thresholds.rotate as f64;
        WalBudget { fill, done: checkpoints.done }
    }

    /// Reports that the share `done` of the checkpoint is complete. Pauses if it is ahead of the writes to the WAL, unless the disk is
    /// being opened or closed.
    fn advance(&self, done: f64) {
        let pause_end = Instant::now() + Duration::from_millis(CHECKPOINT_PAUSE_MS);
        let mut checkpoints = self.checkpoints.lock();
        checkpoints.done = done;
        self.changed.notify_all();
        while !checkpoints.is_awaited
            && self.budget(&checkpoints).allows_pause()
            && !self.changed.wait_until(&mut checkpoints, pause_end).timed_out()
        {}
    }

    /// Waits until the running checkpoint admits another batch, or is done. Returns whether it is done.
    fn await_budget(&self) -> io::Result<bool> {
        let mut checkpoints = self.checkpoints.lock();
        let must_wait = |checkpoints: &Checkpoints| {
            checkpoints.is_due && checkpoints.failed.is_none() && !self.budget(checkpoints).admits_writes()
        };
        checkpoints.waits.0 += u64::from(must_wait(&checkpoints));
        while must_wait(&checkpoints) {
            if checkpoints.is_closing {
                return Err(io::ErrorKind::NotConnected.into());
            }
            let since = Instant::now();
            self.changed.wait(&mut checkpoints);
            checkpoints.waits.1 += since.elapsed();
        }
        Ok(!checkpoints.is_due)
    }

    /// Rotates a full WAL if the last checkpoint is done. Otherwise waits until the active file may grow.
    fn make_room(&self, wal: &mut Wal<F>, has_thread: bool) -> io::Result<()> {
        let is_done = !has_thread || self.await_budget()?;
        self.check()?;
        if is_done {
            sync(wal)?;
            self.rotate(wal);
        }
        if has_thread { Ok(()) } else { self.checkpoint() }
    }

    /// The first rows of `from..to`, few of which have changed. Moves `from` past them.
    fn window(&self, from: &mut Vec<u8>, to: &[u8]) -> impl Iterator<Item = Row> + use<F> {
        // The changes are read first. So a row that a checkpoint stores meanwhile is found at least once.
        let mut changed = Changes::new();
        let memtables = self.memtables.read();
        for changes in [&*memtables.frozen, &memtables.new] {
            let rows = changes.range::<[u8], _>((Bound::Included(from.as_slice()), Bound::Excluded(to)));
            changed.extend(rows.take(SCAN_WINDOW_ROWS + 1).map(|(key, value)| (key.clone(), value.clone())));
        }
        drop(memtables);
        let rest = changed.keys().nth(SCAN_WINDOW_ROWS).map_or(to, |key| key).to_vec();
        let stored = self.stored.scan(from, &rest);
        *from = rest;
        merged(stored, changed.into_iter().take(SCAN_WINDOW_ROWS), Ordering::Less)
    }
}

/// Makes all records durable.
fn sync<F: WalFile>(wal: &mut Wal<F>) -> io::Result<()> {
    if wal.is_synced() {
        return Ok(());
    }
    wal.write()?;
    wal.sync()
}

impl<F: WalFile> Disk for WalDisk<F> {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        {
            let memtables = self.shared.memtables.read();
            if let Some(value) = memtables.new.get(key).or_else(|| memtables.frozen.get(key)) {
                return Ok(value.clone());
            }
        }
        self.shared.stored.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let (shared, mut from, to) = (Arc::clone(&self.shared), from.to_vec(), to.to_vec());
        guarded_scan(Ok(std::iter::from_fn(move || (from < to).then(|| shared.window(&mut from, &to))).flatten()))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        let shared = &self.shared;
        shared.check()?;
        let rows = batch.into_rows();
        let batch_row = batch_row_of(&rows)?;
        let mut wal = shared.wal.lock();
        // The next opening relies on this: only the last record may be torn.
        shared.record_failure(sync(&mut wal))?;
        if wal.len() >= shared.thresholds.rotate {
            let has_thread = self.thread.lock().is_some();
            shared.record_failure(shared.make_room(&mut wal, has_thread))?;
        }
        wal.add(batch_row, &rows);
        shared.wal_bytes.store(wal.len(), atomic::Ordering::Relaxed);
        shared.memtables.write().new.extend(rows);
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        self.shared.check()?;
        self.shared.record_failure(self.shared.wal.lock().write())
    }

    fn sync(&self) -> io::Result<()> {
        self.shared.check()?;
        self.shared.record_failure(self.shared.wal.lock().sync())
    }

    /// Puts everything into the database first, so that the next start has nothing to replay.
    fn close(&self) {
        self.stop_thread();
        let shared = &self.shared;
        let stored = shared.check().and_then(|()| {
            shared.checkpoint()?;
            let mut wal = shared.wal.lock();
            if wal.len() == 0 {
                return Ok(());
            }
            shared.make_room(&mut wal, false)
        });
        if let Err(error) = stored {
            tracing::warn!(
                "final checkpoint failed; the next startup replays the last changes from the write-ahead log: {}",
                failure_message(&error)
            );
        }
        shared.checkpoints.lock().failed.get_or_insert((io::ErrorKind::NotConnected, "the store is closed".into()));
        shared.stored.close();
    }

    fn erase(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        self.wipe()?;
        done(ErasureStep::WalWiped);
        self.shared.stored.erase(done)
    }

    fn detects_loss(&self) -> bool {
        true
    }

    fn admits_bulk(&self) -> bool {
        let checkpoints = self.shared.checkpoints.lock();
        // After a failure, the next write must be attempted, because it reports the error.
        !checkpoints.is_due || checkpoints.failed.is_some() || self.shared.budget(&checkpoints).admits_bulk()
    }

    fn is_checkpointing(&self) -> bool {
        let checkpoints = self.shared.checkpoints.lock();
        checkpoints.is_due && checkpoints.failed.is_none()
    }

    fn checkpoint_waits(&self) -> (u64, Duration) {
        self.shared.checkpoints.lock().waits
    }
}

impl<F: WalFile> Drop for WalDisk<F> {
    fn drop(&mut self) {
        self.stop_thread();
    }
}

#[cfg(test)]
#[path = "wal_disk_tests.rs"]
mod tests;
