//! The disk under the store: one ordered map, atomic batches, and a sync.
//!
//! [`SledDisk`] uses sled and adds two things: a sync that survives a power cut (`sync_data` on a file handle of its
//! own), and errors instead of panics. Tests that simulate power cuts use another [`Disk`].

use super::read_sync::{ReadSync, written};
use crate::{limits::BATCH_BULK_MAX_BYTES, panics::panic_text};
use std::{
    fs::File,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// A key or a value, in shared memory.
pub type Bytes = sled::IVec;

/// Rows in byte order of their keys.
pub type Scan = Box<dyn DoubleEndedIterator<Item = io::Result<(Bytes, Bytes)>> + Send>;

/// A changed row; without a value it was removed.
pub type ChangedRow = (Bytes, Option<Bytes>);

/// Changes that take effect together or not at all.
#[derive(Debug, Default)]
pub struct Batch {
    rows: Vec<ChangedRow>,
}

impl Batch {
    /// Sets the row at `key`, or removes it. The last change of a key wins.
    pub fn set(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) {
        self.push((key.into(), value.map(Bytes::from)));
    }

    /// Like [`set`](Self::set), without a copy of the bytes.
    pub(crate) fn push(&mut self, row: ChangedRow) {
        self.rows.push(row);
    }

    /// Whether the batch has no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The changes, in the order they were made.
    #[must_use]
    pub fn into_rows(self) -> Vec<ChangedRow> {
        self.rows
    }
}

/// An ordered map on disk. Flushed data survives the end of the process; after [`sync`](Disk::sync) it also survives a
/// power cut.
pub trait Disk: Send + Sync + 'static {
    /// The row at `key`.
    ///
    /// # Errors
    /// When the disk fails or is closed.
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>>;

    /// The rows of `from..to`.
    fn scan(&self, from: &[u8], to: &[u8]) -> Scan;

    /// Applies a batch. After a crash, either all of it is there or nothing.
    ///
    /// # Errors
    /// When the disk fails. What is on it is then unknown.
    fn apply(&self, batch: Batch) -> io::Result<()>;

    /// Hands everything applied so far to the operating system, so that it survives the end of the process.
    ///
    /// # Errors
    /// When the disk fails. What is on it is then unknown.
    fn flush(&self) -> io::Result<()>;

    /// Makes everything flushed so far survive a power cut.
    ///
    /// # Errors
    /// When the disk fails. Never try again: a second sync can succeed although data was lost.
    fn sync(&self) -> io::Result<()>;

    /// Closes the disk. All later calls fail.
    fn close(&self);

    /// Whether an opening fails if a synced batch before the last one is missing.
    fn detects_loss(&self) -> bool {
        false
    }

    /// Whether the disk can take bulk work without delaying other writes.
    fn admits_bulk(&self) -> bool {
        true
    }

    /// How often a write had to wait for a checkpoint, and for how long in total.
    fn checkpoint_waits(&self) -> (u64, Duration) {
        (0, Duration::ZERO)
    }
}

/// Opens the disk at a path.
pub type OpenDisk = Box<dyn FnOnce(&Path) -> io::Result<Arc<dyn Disk>> + Send>;

/// How long to wait for a database that is still open. sled's own threads keep it open for a moment after its last
/// handle is dropped. Without the wait, a node that stops and starts within one process would sometimes find its own
/// database locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two attempts.
const LOCK_RETRY: Duration = Duration::from_millis(10);

/// A sled 0.34 database.
pub struct SledDisk {
    open: parking_lot::RwLock<Option<Arc<OpenStore>>>,
}

struct OpenStore {
    db: sled::Db,
    file: File,
    read_sync: ReadSync,
}

impl OpenStore {
    /// Finishes a read, which may have written pages.
    fn read<T>(&self, result: sled::Result<T>) -> io::Result<T> {
        self.read_sync.after_read(&self.db)?;
        result.map_err(io_error)
    }
}

/// Runs `work`, and turns a panic in sled into an error.
fn catch_panic<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = format!("the database panicked: {}", panic_text(&*panic));
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    })
}

fn io_error(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
    }
}

/// The message for a failed write batch, with what to do about it. sled passes errors on in their debug form, which is hard to read.
pub(crate) fn failure_message(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::StorageFull => "the disk is full: free up space, then restart this node".into(),
        _ => format!("the disk failed: {error}"),
    }
}

/// Converts an error of opening. sled reports a database that another process has open only in the error's text.
fn open_error(error: sled::Error) -> io::Error {
    let error = io_error(error);
    let held = error.to_string().starts_with("could not acquire lock");
    if held { io::ErrorKind::WouldBlock.into() } else { error }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the store is closed")
}

impl SledDisk {
    /// Opens the database under `path`, or creates it. It keeps at most `cache_bytes` in memory.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] when another process has it open; others when it cannot be read. There is no error when sled cuts off
    /// a corrupt tail: the caller must compare what is there with what was acknowledged.
    pub fn open(path: &Path, cache_bytes: u64) -> io::Result<Self> {
        let path: PathBuf = path.to_owned();
        catch_panic(move || {
            let config = sled::Config::new().path(&path).cache_capacity(cache_bytes).flush_every_ms(None);
            let deadline = Instant::now() + LOCK_TIMEOUT;
            let db = loop {
                match config.open().map_err(open_error) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock && Instant::now() < deadline => {
                        std::thread::sleep(LOCK_RETRY);
                    }
                    opened => break opened?,
                }
            };
            // Small pages are all in this file. Large ones would go to `blobs/`, but no stored value is large enough.
            let file = File::options().read(true).write(true).open(path.join("db"))?;
            let read_sync = ReadSync::new(&db, &path.join("db"))?;
            Ok(Self { open: parking_lot::RwLock::new(Some(Arc::new(OpenStore { db, file, read_sync }))) })
        })
    }

    /// The files that sled never syncs. There must be none.
    ///
    /// # Errors
    /// When the directory cannot be read.
    pub fn blobs(path: &Path) -> io::Result<Vec<PathBuf>> {
        match std::fs::read_dir(path.join("blobs")) {
            Ok(entries) => entries.map(|entry| entry.map(|e| e.path())).collect(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    fn with<T>(&self, work: impl FnOnce(&OpenStore) -> io::Result<T>) -> io::Result<T> {
        let open = self.open.read();
        catch_panic(|| work(open.as_ref().ok_or_else(closed)?))
    }
}

impl Disk for SledDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with(|open| open.read(open.db.get(key)))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let open = self.open.read();
        match open.as_ref() {
            Some(open) => {
                Box::new(GuardedScan { rows: Some(open.db.range(from.to_vec()..to.to_vec())), open: Arc::clone(open) })
            }
            None => Box::new(std::iter::once(Err(closed()))),
        }
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.with(|open| {
            let mut changes = sled::Batch::default();
            for (key, value) in batch.into_rows() {
                match value {
                    Some(value) => changes.insert(key, value),
                    None => changes.remove(key),
                }
            }
            open.read_sync.begin_batch();
            open.db.apply_batch(changes).map_err(io_error)
        })
    }

    fn flush(&self) -> io::Result<()> {
        self.with(|open| open.db.flush().map(drop).map_err(io_error))
    }

    /// sled's flush alone does not survive a power cut: it uses `sync_file_range`, which syncs neither metadata nor the
    /// drive's cache.
    fn sync(&self) -> io::Result<()> {
        self.with(|open| {
            let offset = written(&open.db);
            open.file.sync_data()?;
            open.read_sync.end_batch(offset);
            Ok(())
        })
    }

    fn close(&self) {
        let open = self.open.write().take();
        // Dropping the database flushes once more, which may panic on a broken disk. Nothing can be lost by that anymore.
        let _ = catch_panic(|| {
            drop(open);
            Ok(())
        });
    }
}

/// Ends after the first error or panic, because rows after it cannot be trusted.
struct GuardedScan {
    rows: Option<sled::Iter>,
    open: Arc<OpenStore>,
}

impl GuardedScan {
    fn step(
        &mut self,
        step: impl FnOnce(&mut sled::Iter) -> Option<sled::Result<(Bytes, Bytes)>>,
    ) -> Option<io::Result<(Bytes, Bytes)>> {
        let rows = self.rows.as_mut()?;
        match catch_panic(|| self.open.read(step(rows).transpose())) {
            Ok(row) => row.map(Ok),
            Err(error) => {
                self.rows = None;
                Some(Err(error))
            }
        }
    }
}

impl Iterator for GuardedScan {
    type Item = io::Result<(Bytes, Bytes)>;
    fn next(&mut self) -> Option<Self::Item> {
        self.step(Iterator::next)
    }
}

impl DoubleEndedIterator for GuardedScan {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(DoubleEndedIterator::next_back)
    }
}
/// Adds the removal of the rows `from..to` to `batch`, at most as much as a batch's bulk work. Returns the first key that is left.
///
/// # Errors
/// When the disk fails.
pub(crate) fn remove(
    disk: &dyn Disk,
    batch: &mut Batch,
    from: &[u8],
    to: &[u8],
    mut removed: impl FnMut(&[u8], &[u8]),
) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = 0;
    for row in disk.scan(from, to) {
        let (key, value) = row?;
        if bytes >= BATCH_BULK_MAX_BYTES {
            return Ok(Some(key.to_vec()));
        }
        bytes += key.len() + value.len();
        removed(&key, &value);
        batch.set(key.to_vec(), None);
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_that_a_scan_splits_are_synced() {
        let dir = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(dir.path(), 64 << 20).unwrap();
        let mut batch = Batch::default();
        // A batch is applied in random order, which leaves about every tenth leaf due for a split.
        (0..20_000).for_each(|n| batch.set(format!("{n:08}").into(), Some(vec![7; 1_000])));
        disk.apply(batch).and_then(|()| disk.flush()).and_then(|()| disk.sync()).unwrap();
        let offsets = || disk.with(|open| Ok((written(&open.db), open.read_sync.synced()))).unwrap();
        let (before, _) = offsets();
        let mut scan = disk.scan(&[], &[u8::MAX]);
        assert_eq!(scan.by_ref().take(19_999).map(Result::unwrap).count(), 19_999);
        // sled writes full segments in the background.
        disk.flush().unwrap();
        scan.next().unwrap().unwrap();
        let (after, synced) = offsets();
        assert!(after - before > 1 << 20, "the scan wrote only {} bytes", after - before);
        assert!(after - synced < 256 << 10, "{} bytes are not synced", after - synced);
    }
}
