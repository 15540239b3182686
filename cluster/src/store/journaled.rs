//! The database behind a [WAL](super::journal), which makes batches cheap.
//!
//! sled needs many small writes, threads and page copies to make a few rows durable, so it does that for thousands of batches at once. A
//! batch is durable as soon as its record is synced. Its rows are read from memory until a checkpoint puts them into the database: in the
//! background, while the WAL's other file takes new records.
//!
//! After a crash, the next opening puts the WAL's batches into the database before any read. The row with the last batch's number goes into
//! the database after all other rows of a checkpoint. So it never claims more than is there, and says which records are old.

use super::{
    disk::{Batch, Bytes, ChangedRow, Disk, Scan, SledDisk},
    journal::{Journal, JournalFile, round_of},
    key,
    ledger::{Described, RoundRow},
    merged_scan::{MergedScan, RangeEnd, WindowedScan},
};
use crate::limits::{
    CHECKPOINT_BATCH_BYTES, CHECKPOINT_REST_MS, JOURNAL_TURN_BYTES, JOURNAL_TURN_MS, SCAN_WINDOW_ROWS,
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
const FILES: [&str; 2] = ["journal.0", "journal.1"];

type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// Changes that are not in the database yet.
#[derive(Default)]
struct Unstored {
    /// Those of the batches since the last rotation.
    new: Changes,
    /// Those that a checkpoint is putting into the database.
    turned: Arc<Changes>,
}

/// How much is done at once.
#[derive(Clone, Copy)]
struct Amounts {
    /// Length of the records after which the WAL rotates.
    turn: u64,
    /// Maximum bytes that the database is handed at once.
    batch: usize,
}

const AMOUNTS: Amounts = Amounts { turn: JOURNAL_TURN_BYTES, batch: CHECKPOINT_BATCH_BYTES };

/// How the checkpoints stand.
#[derive(Default)]
struct Checkpoints {
    /// Whether there are frozen changes.
    is_due: bool,
    /// Whether a caller waits for the current one.
    is_awaited: bool,
    is_closing: bool,
    /// Why the database can take nothing more.
    failed: Option<(io::ErrorKind, String)>,
}

struct Shared<F> {
    stored: Arc<dyn Disk>,
    journal: Mutex<Journal<F>>,
    unstored: RwLock<Unstored>,
    /// Locked after the WAL, never before it.
    checkpoints: Mutex<Checkpoints>,
    changed: Condvar,
    /// The length of the WAL's records since the last rotation.
    journaled: AtomicU64,
    amounts: Amounts,
}

/// A database with a WAL.
struct JournaledDisk<F: JournalFile = File> {
    shared: Arc<Shared<F>>,
    /// Makes the checkpoints. Without it, the writer makes them itself.
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// Opens the database under `path` with its WAL, or creates both. It keeps at most `cache_bytes` in memory.
///
/// # Errors
/// Those of [`SledDisk::open`], and when the WAL cannot be read or written.
pub(crate) fn open(path: &Path, cache_bytes: u64) -> io::Result<Arc<dyn Disk>> {
    let stored = Arc::new(SledDisk::open(path, cache_bytes)?);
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
    // So must the files. An earlier start may have made them and ended before it got here.
    File::open(path)?.sync_all()?;
    let disk = JournaledDisk::over(stored, files, AMOUNTS)?;
    disk.start()?;
    Ok(Arc::new(disk))
}

impl<F: JournalFile> JournaledDisk<F> {
    /// Puts the batches that are only in the WAL into the database.
    fn over(stored: Arc<dyn Disk>, files: [F; 2], amounts: Amounts) -> io::Result<Self> {
        let round = match stored.get(key::ROUND)? {
            Some(sealed) => RoundRow::opened(&sealed).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?,
            None => RoundRow::default(),
        };
        let (journal, records) = Journal::open(files, round)?;
        let rows = records.into_iter().flat_map(|record| record.rows);
        let turned: Changes = rows.collect();
        let checkpoints = Checkpoints { is_due: !turned.is_empty(), is_awaited: true, ..Checkpoints::default() };
        let shared = Shared {
            stored,
            journal: Mutex::new(journal),
            unstored: RwLock::new(Unstored { new: Changes::new(), turned: Arc::new(turned) }),
            checkpoints: Mutex::new(checkpoints),
            changed: Condvar::new(),
            journaled: AtomicU64::new(0),
            amounts,
        };
        shared.checkpoint()?;
        Ok(Self { shared: Arc::new(shared), thread: Mutex::new(None) })
    }

    /// Lets a thread make the checkpoints from now on.
    fn start(&self) -> io::Result<()> {
        self.shared.checkpoints.lock().is_awaited = false;
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new().name("rollcall-checkpoint".into()).spawn(move || shared.run())?;
        *self.thread.lock() = Some(thread);
        Ok(())
    }

    fn end_thread(&self) {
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

impl<F: JournalFile> Shared<F> {
    fn check(&self) -> io::Result<()> {
        match &self.checkpoints.lock().failed {
            Some((kind, why)) => Err(io::Error::new(*kind, why.clone())),
            None => Ok(()),
        }
    }

    /// Notes a failure. Nothing is written afterwards, because what is on the disk is then unknown.
    fn noted<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            self.checkpoints.lock().failed.get_or_insert_with(|| (error.kind(), error.to_string()));
            self.changed.notify_all();
        }
        result
    }

    /// Makes checkpoints until the disk is closed or fails.
    fn run(&self) {
        let mut since = Instant::now();
        loop {
            let mut checkpoints = self.checkpoints.lock();
            let turn = since + Duration::from_millis(JOURNAL_TURN_MS);
            while !checkpoints.is_due && !checkpoints.is_closing && checkpoints.failed.is_none() {
                if self.changed.wait_until(&mut checkpoints, turn).timed_out() {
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
                if self.checkpoint().is_ok() {
                    let mut checkpoints = self.checkpoints.lock();
                    checkpoints.is_awaited = checkpoints.is_closing;
                }
            } else {
                self.turn_if_synced();
            }
            since = Instant::now();
        }
    }

    /// So that what is deleted leaves the database soon, also if nothing else is written.
    fn turn_if_synced(&self) {
        // The holder of the WAL lock may wait for a checkpoint, which this thread makes. So it must not wait for long.
        let patience = Duration::from_millis(CHECKPOINT_REST_MS);
        let Some(mut journal) = self.journal.try_lock_for(patience) else { return };
        // The writer may have rotated since this thread checked. What it froze is not in the database yet.
        if !self.checkpoints.lock().is_due && journal.is_synced() && journal.len() > 0 {
            self.turn(&mut journal);
        }
    }

    /// Rotates to the other file of the WAL. What was written so far must be synced, and the last checkpoint done.
    fn turn(&self, journal: &mut Journal<F>) {
        {
            let mut unstored = self.unstored.write();
            unstored.turned = Arc::new(std::mem::take(&mut unstored.new));
        }
        journal.turn();
        self.journaled.store(0, atomic::Ordering::Relaxed);
        self.checkpoints.lock().is_due = true;
        self.changed.notify_all();
    }

    /// Puts the frozen changes into the database.
    fn checkpoint(&self) -> io::Result<()> {
        if !self.checkpoints.lock().is_due {
            return Ok(());
        }
        let turned = Arc::clone(&self.unstored.read().turned);
        self.noted(self.store(&turned))?;
        // The rows are dropped after the lock is released, since that takes a while.
        let _stored = std::mem::take(&mut self.unstored.write().turned);
        self.checkpoints.lock().is_due = false;
        self.changed.notify_all();
        Ok(())
    }

    fn store(&self, changes: &Changes) -> io::Result<()> {
        let (mut batch, mut batched) = (Batch::default(), 0);
        for (n, (key, value)) in changes.iter().enumerate().filter(|(_, (key, _))| **key != key::ROUND) {
            batch.share((key.clone(), value.clone()));
            batched += key.len() + value.as_ref().map_or(0, |value| value.len());
            if batched >= self.amounts.batch {
                self.store_batch(std::mem::take(&mut batch))?;
                batched = 0;
                self.rest(n as f64 / changes.len() as f64);
            }
        }
        self.store_batch(batch)?;
        let mut last = Batch::default();
        if let Some(round) = changes.get(key::ROUND) {
            last.share((key::ROUND.into(), round.clone()));
        }
        self.store_batch(last)
    }

    /// Makes one sled batch of a checkpoint durable. sled writes again over space whose pages it has moved, but not during a batch. So each
    /// batch is synced before the next one: a power cut must not find a page overwritten whose new place is not on the disk yet.
    fn store_batch(&self, batch: Batch) -> io::Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        self.stored.apply(batch)?;
        self.stored.flush()?;
        self.stored.sync()
    }

    /// Rests when `done` of a checkpoint is done, if it is ahead of what comes into the WAL. There is no rest while a caller waits for the
    /// checkpoint.
    fn rest(&self, done: f64) {
        let half = self.amounts.turn as f64 / 2.0;
        let is_ahead = || (self.journaled.load(atomic::Ordering::Relaxed) as f64) < done * half;
        let rested = Instant::now() + Duration::from_millis(CHECKPOINT_REST_MS);
        let mut checkpoints = self.checkpoints.lock();
        while !checkpoints.is_awaited && is_ahead() && !self.changed.wait_until(&mut checkpoints, rested).timed_out() {}
    }

    /// Waits until the last checkpoint is done, and rotates.
    fn make_room(&self, journal: &mut Journal<F>, has_thread: bool) -> io::Result<()> {
        if has_thread {
            let mut checkpoints = self.checkpoints.lock();
            checkpoints.is_awaited |= checkpoints.is_due;
            self.changed.notify_all();
            while checkpoints.is_due && checkpoints.failed.is_none() {
                if checkpoints.is_closing {
                    return Err(io::ErrorKind::NotConnected.into());
                }
                self.changed.wait(&mut checkpoints);
            }
        }
        self.check()?;
        sync(journal)?;
        self.turn(journal);
        if has_thread { Ok(()) } else { self.checkpoint() }
    }

    /// The first or last rows of `from..to`, few of which have changed. Returns also where the rest of the range begins or ends.
    fn window(&self, from: &[u8], to: &[u8], at: RangeEnd) -> (MergedScan, Vec<u8>) {
        let mut changed = self.changed(from, to, at);
        let next = if changed.len() > SCAN_WINDOW_ROWS { changed.pop() } else { None };
        // The changes are read first. So a row that a checkpoint stores meanwhile is found at least once.
        match at {
            RangeEnd::Front => {
                let rest = next.map_or_else(|| to.to_vec(), |(key, _)| key.to_vec());
                (MergedScan::new(self.stored.scan(from, &rest), changed), rest)
            }
            RangeEnd::Back => {
                changed.reverse();
                // The first key after that of the next changed row.
                let rest = next.map_or_else(|| from.to_vec(), |(key, _)| [&key, &[0][..]].concat());
                (MergedScan::new(self.stored.scan(&rest, to), changed), rest)
            }
        }
    }

    /// The changed rows of `from..to` from one end on, one more than a window has.
    fn changed(&self, from: &[u8], to: &[u8], at: RangeEnd) -> Vec<ChangedRow> {
        let range = || (Bound::Included(from), Bound::Excluded(to));
        let unstored = self.unstored.read();
        let new = unstored.new.range::<[u8], _>(range());
        let turned = unstored.turned.range::<[u8], _>(range());
        match at {
            RangeEnd::Front => latest(new, turned, Ordering::Less).take(SCAN_WINDOW_ROWS + 1).collect(),
            RangeEnd::Back => latest(new.rev(), turned.rev(), Ordering::Greater).take(SCAN_WINDOW_ROWS + 1).collect(),
        }
    }
}

/// Each changed row as it was changed last. `first` is how a key compares to those after it.
fn latest<'a>(
    new: impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)>,
    turned: impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)>,
    first: Ordering,
) -> impl Iterator<Item = ChangedRow> {
    let (mut new, mut turned) = (new.peekable(), turned.peekable());
    std::iter::from_fn(move || {
        let next = match (new.peek(), turned.peek()) {
            (Some((newer, _)), Some((older, _))) => match older.cmp(newer) {
                Ordering::Equal => {
                    turned.next();
                    new.next()
                }
                order if order == first => turned.next(),
                _ => new.next(),
            },
            (None, _) => turned.next(),
            (_, None) => new.next(),
        };
        next.map(|(key, value)| (key.clone(), value.clone()))
    })
}

/// Makes all records durable.
fn sync<F: JournalFile>(journal: &mut Journal<F>) -> io::Result<()> {
    if journal.is_synced() {
        return Ok(());
    }
    journal.write()?;
    journal.sync()
}

impl<F: JournalFile> Disk for JournaledDisk<F> {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        {
            let unstored = self.shared.unstored.read();
            if let Some(value) = unstored.new.get(key).or_else(|| unstored.turned.get(key)) {
                return Ok(value.clone());
            }
        }
        self.shared.stored.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let shared = Arc::clone(&self.shared);
        Box::new(WindowedScan::new(from, to, Box::new(move |from, to, at| shared.window(from, to, at))))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        let shared = &self.shared;
        shared.check()?;
        let rows = batch.into_rows();
        let round = round_of(&rows)?;
        let mut journal = shared.journal.lock();
        // The next opening relies on this: only the last record may be torn.
        shared.noted(sync(&mut journal))?;
        if journal.len() >= shared.amounts.turn {
            let has_thread = self.thread.lock().is_some();
            shared.noted(shared.make_room(&mut journal, has_thread))?;
        }
        journal.add(round, &rows);
        shared.journaled.store(journal.len(), atomic::Ordering::Relaxed);
        shared.unstored.write().new.extend(rows);
        Ok(())
    }

    fn flush(&self) -> io::Result<()> {
        self.shared.check()?;
        self.shared.noted(self.shared.journal.lock().write())
    }

    fn sync(&self) -> io::Result<()> {
        self.shared.check()?;
        self.shared.noted(self.shared.journal.lock().sync())
    }

    /// Puts everything into the database first, so that earlier versions, which know no WAL, can open it.
    fn close(&self) {
        self.end_thread();
        let shared = &self.shared;
        let stored = shared.check().and_then(|()| {
            shared.checkpoint()?;
            let mut journal = shared.journal.lock();
            if journal.len() == 0 {
                return Ok(());
            }
            shared.make_room(&mut journal, false)
        });
        if let Err(error) = stored {
            tracing::warn!(
                "final checkpoint failed; the next startup replays the last changes from the write-ahead log: {error}"
            );
        }
        shared.checkpoints.lock().failed.get_or_insert((io::ErrorKind::NotConnected, "the store is closed".into()));
        shared.stored.close();
    }

    fn notices_loss(&self) -> bool {
        true
    }
}

impl<F: JournalFile> Drop for JournaledDisk<F> {
    fn drop(&mut self) {
        self.end_thread();
    }
}

#[cfg(test)]
#[path = "journaled_tests.rs"]
mod tests;
