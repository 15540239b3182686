//! A sled database as a [`Disk`], with a sync that survives a power cut (`sync_data` on a file handle of its own), and errors instead of
//! panics.

use super::{
    disk::{Batch, Bytes, Disk, Row, Scan, catch_panic, closed, guarded_scan},
    erasure::{sled_copy, step::ErasureStep},
    files::{COPY_DIR, remove_dir},
    read_sync::{ReadSync, written},
    replacement::{self, CompactionStep},
};
use crate::base::limits::LOG_CACHE_BYTES;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

/// How long to wait for a database that is still open. sled's own threads keep it open for a moment after its last
/// handle is dropped. Without the wait, a node that stops and starts within one process would sometimes find its own
/// database locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two attempts.
const LOCK_RETRY: Duration = Duration::from_millis(10);

pub struct SledDisk {
    open: parking_lot::RwLock<Option<Arc<OpenStore>>>,
    path: PathBuf,
    /// The keys that a running erasure must copy again. Locked during each batch.
    changed: Mutex<Option<BTreeSet<Bytes>>>,
    /// Locked during an erasure.
    erasing: Mutex<()>,
    is_closing: AtomicBool,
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

fn io_error(error: sled::Error) -> io::Error {
    match error {
        sled::Error::Io(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
    }
}

/// Converts an error of opening. sled reports a database that another process has open only in the error's text.
fn open_error(error: sled::Error) -> io::Error {
    let error = io_error(error);
    let held = error.to_string().starts_with("could not acquire lock");
    if held { io::ErrorKind::WouldBlock.into() } else { error }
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
            let open = parking_lot::RwLock::new(Some(Arc::new(OpenStore { db, file, read_sync })));
            Ok(Self { open, path, changed: Mutex::default(), erasing: Mutex::default(), is_closing: false.into() })
        })
    }

    /// Creates a database with these sorted rows in the empty directory `path`, and closes it. Its files are not synced.
    pub(super) fn create(path: &Path, cache_bytes: u64, rows: impl Iterator<Item = Row>) -> io::Result<()> {
        let disk = Self::open(path, cache_bytes)?;
        let filled = disk.with(|open| {
            // sled would apply a batch in random order, and rewrite more pages.
            for row in rows {
                let (key, value) = row?;
                open.db.insert(key, value).map_err(io_error)?;
            }
            open.db.flush().map(drop).map_err(io_error)
        });
        disk.close();
        filled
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

    /// Copies the rows that have changed since they were last copied.
    fn catch_up(&self, copy: &Self, keys: BTreeSet<Bytes>) -> io::Result<()> {
        sled_copy::write(copy, keys.into_iter().map(|key| self.get(&key).map(|value| (key, value))))
    }

    /// Continues with `copy`, which stays open while its files take the place of the old ones. Batches wait meanwhile, but reads do not.
    fn switch_to(&self, copy: &Self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        let mut changed = self.changed.lock();
        self.catch_up(copy, changed.take().unwrap_or_default())?;
        if !Self::blobs(&copy.path)?.is_empty() {
            return Err(io::Error::other("the copy of the log store has pages in blob files"));
        }
        done(ErasureStep::Log(CompactionStep::Checked));
        let replaced = replacement::commit(&self.path)
            .and_then(|()| replacement::finish(&self.path, |step| done(ErasureStep::Log(step))));
        // After a failure, only the next start knows which of the two counts. All later calls fail.
        let next = copy.open.write().take().filter(|_| replaced.is_ok());
        let old = std::mem::replace(&mut *self.open.write(), next);
        drop(changed);
        release(old);
        replaced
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
        let open = self.open.read().clone().ok_or_else(closed);
        guarded_scan(open.map(|open| {
            let mut rows = open.db.range(from.to_vec()..to.to_vec());
            std::iter::from_fn(move || open.read(rows.next().transpose()).transpose())
        }))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        let mut changed = self.changed.lock();
        self.with(|open| {
            let mut changes = sled::Batch::default();
            for (key, value) in batch.into_rows() {
                changed.iter_mut().for_each(|keys| _ = keys.insert(key.clone()));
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

    fn erase(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        let _erasing = self.erasing.lock();
        let proceed = || if self.is_closing.load(Relaxed) { Err(closed()) } else { Ok(()) };
        let remove_copy = || remove_dir(&self.path.join(COPY_DIR)).and_then(|()| File::open(&self.path)?.sync_all());
        proceed().and_then(|()| self.with(|_| Ok(()))).and_then(|()| remove_copy())?;
        *self.changed.lock() = Some(BTreeSet::new());
        let open = |dir: &Path| Self::open(dir, LOG_CACHE_BYTES);
        let erased = sled_copy::create(self, &self.path, open, proceed).and_then(|copy| {
            done(ErasureStep::Log(CompactionStep::Copied));
            let changed = self.changed.lock().replace(BTreeSet::new());
            self.catch_up(&copy, changed.unwrap_or_default())?;
            self.switch_to(&copy, done)
        });
        *self.changed.lock() = None;
        // The next start needs the directory to finish a replacement that has failed.
        let is_open = self.open.read().is_some();
        erased.and(if is_open { remove_copy() } else { Ok(()) })
    }

    fn close(&self) {
        self.is_closing.store(true, Relaxed);
        let _erasing = self.erasing.lock();
        let open = self.open.write().take();
        release(open);
    }
}

/// Dropping a database flushes once more, which may panic on a broken disk. Nothing can be lost by that anymore.
fn release(open: Option<Arc<OpenStore>>) {
    let _ = catch_panic(|| {
        drop(open);
        Ok(())
    });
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
