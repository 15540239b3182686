//! The interface of both stores: an ordered map, atomic batches, and a sync. The simulation has its own implementation.

use super::{erasure::step::ErasureStep, key};
use crate::base::panics::panic_text;
use std::{
    collections::BTreeMap,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
    time::Duration,
};

/// A key or a value, in shared memory.
pub type Bytes = sled::IVec;

/// A key with its value, or the error that ends a scan.
pub type Row = io::Result<(Bytes, Bytes)>;

/// Rows in the order of their keys.
pub type Scan = Box<dyn Iterator<Item = Row> + Send>;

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
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The changes, in the order they were made.
    #[must_use]
    pub fn into_rows(self) -> Vec<ChangedRow> {
        self.rows
    }

    /// The last change of each key.
    pub(super) fn into_sorted(self) -> BTreeMap<Bytes, Option<Bytes>> {
        let mut sorted = BTreeMap::new();
        sorted.extend(self.rows);
        sorted
    }
}

/// The free space that a store needs for its background work.
#[derive(Debug, Clone, Copy, Default)]
pub struct Headroom {
    /// What it may write before it frees anything.
    pub bytes: u64,
    /// Whether it has postponed so much for lack of space that writes must stop.
    pub is_blocked: bool,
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

    /// The rows of `from..to`, last first. The default reads all of them at once.
    fn scan_back(&self, from: &[u8], to: &[u8]) -> Scan {
        guarded_scan(Ok(self.scan(from, to).collect::<Vec<_>>().into_iter().rev()))
    }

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

    /// Whether a checkpoint is running, for which a read may have to wait.
    fn is_checkpointing(&self) -> bool {
        false
    }

    /// Deletes obsolete files, and returns how much space must stay free. Blocks.
    fn reclaim(&self) -> Headroom {
        Headroom::default()
    }

    /// Rewrites the files, so that none has the bytes of a row that was removed or overwritten before. Calls `done` after each step. Blocks,
    /// while reads and writes continue.
    ///
    /// # Errors
    /// When the disk lacks the space, fails or is closed.
    fn erase(&self, _done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        Ok(())
    }

    /// How often a write had to wait for a checkpoint, and for how long in total.
    fn checkpoint_waits(&self) -> (u64, Duration) {
        (0, Duration::ZERO)
    }
}

/// Opens the disk at a path.
pub type OpenDisk = Box<dyn FnOnce(&Path) -> io::Result<Arc<dyn Disk>> + Send>;

/// The two stores of a node.
#[derive(Clone)]
pub(crate) struct Disks {
    /// The Raft logs, the votes and the node's metadata.
    pub log: Arc<dyn Disk>,
    /// The checkpoints of the states. In the [single-store layout](super::layout) this is the same disk.
    pub state: Arc<dyn Disk>,
}

impl Disks {
    /// The store of a range of logs or states that begins at `from`.
    pub(crate) fn of_range(&self, from: &[u8]) -> &dyn Disk {
        if from.starts_with(key::LOGS) { &*self.log } else { &*self.state }
    }

    pub(crate) fn close(&self) {
        if !Arc::ptr_eq(&self.state, &self.log) {
            self.state.close();
        }
        self.log.close();
    }
}

/// Runs `work`, and turns a panic in a database into an error.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = format!("the database panicked: {}", panic_text(&*panic));
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    })
}

/// Begins the message for a write that has failed for lack of space.
pub(crate) const FULL: &str = "the disk is full";

/// sled passes some errors on only as text, in their debug form.
pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        || error.to_string().contains("kind: StorageFull")
}

/// The message for a failed write batch.
pub(crate) fn failure_message(error: &io::Error) -> String {
    if is_full(error) { FULL.into() } else { format!("the disk failed: {error}") }
}

/// The error of every call to a closed disk.
pub(super) fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the store is closed")
}

/// A scan that ends after the first error or panic, because rows after it cannot be trusted.
pub(super) fn guarded_scan(rows: io::Result<impl Iterator<Item = Row> + Send + 'static>) -> Scan {
    let mut rows = match rows {
        Ok(rows) => Some(rows),
        Err(error) => return Box::new(std::iter::once(Err(error))),
    };
    Box::new(std::iter::from_fn(move || {
        let next = catch_panic(|| rows.as_mut().and_then(Iterator::next).transpose());
        if next.is_err() {
            rows = None;
        }
        next.transpose()
    }))
}
