//! A simulated disk that distinguishes written data from synced data.
//!
//! A power cut keeps the synced data and some of the first batches after it, each of them whole. A kill keeps everything that was written.

use super::lock;
use rollcall_cluster::disk::{Batch, Bytes, ChangedRow, Disk, Scan};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
};

type Rows = BTreeMap<Vec<u8>, Bytes>;

/// The content of a disk that is not in use.
#[derive(Clone, Default)]
pub(crate) struct DiskImage(Rows);

/// The rows of one batch.
type Written = Vec<ChangedRow>;

#[derive(Default)]
struct DiskState {
    rows: Rows,
    synced: Rows,
    /// The batches since the last sync.
    since: Vec<Written>,
    is_off: bool,
}

/// A disk in use.
pub(crate) struct SimDisk(Mutex<DiskState>);

fn write(rows: &mut Rows, batch: Written) {
    for (key, value) in batch {
        match value {
            Some(value) => rows.insert(key.to_vec(), value),
            None => rows.remove(&*key),
        };
    }
}

fn off() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the simulated disk has no power")
}

impl SimDisk {
    /// Creates a disk with the content of `platter`.
    pub(crate) fn new(DiskImage(rows): DiskImage) -> Arc<Self> {
        Arc::new(Self(Mutex::new(DiskState { synced: rows.clone(), rows, ..DiskState::default() })))
    }

    /// Deletes everything on the disk.
    pub(crate) fn wipe(&self) {
        *lock(&self.0) = DiskState::default();
    }

    /// How many batches a power cut could lose.
    pub(crate) fn unsynced(&self) -> usize {
        lock(&self.0).since.len()
    }

    /// What a snapshot of the disk has: everything that was written, or with `is_synced` only what was synced.
    pub(crate) fn image(&self, is_synced: bool) -> DiskImage {
        let state = lock(&self.0);
        DiskImage(if is_synced { state.synced.clone() } else { state.rows.clone() })
    }

    /// Ends the use of the disk by a killed process. Everything that was written stays.
    pub(crate) fn kill(&self) -> DiskImage {
        let mut state = lock(&self.0);
        state.is_off = true;
        DiskImage(state.rows.clone())
    }

    /// Cuts the power. The synced data stays, and so do the first `kept` batches after it.
    pub(crate) fn cut_power(&self, kept: usize) -> DiskImage {
        let mut state = lock(&self.0);
        state.is_off = true;
        let mut rows = state.synced.clone();
        for batch in state.since.drain(..).take(kept) {
            write(&mut rows, batch);
        }
        DiskImage(rows)
    }

    fn with<T>(&self, work: impl FnOnce(&mut DiskState) -> T) -> io::Result<T> {
        let mut state = lock(&self.0);
        if state.is_off { Err(off()) } else { Ok(work(&mut state)) }
    }
}

impl Disk for SimDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with(|state| state.rows.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let range = from.to_vec()..to.to_vec();
        let found = self.with(|state| {
            let rows = (from < to).then(|| state.rows.range(range));
            rows.into_iter()
                .flatten()
                .map(|(key, value)| Ok((key.as_slice().into(), value.clone())))
                .collect::<Vec<_>>()
        });
        match found {
            Ok(rows) => Box::new(rows.into_iter()),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.with(|state| {
            let batch = batch.into_rows();
            state.since.push(batch.clone());
            write(&mut state.rows, batch);
        })
    }

    fn flush(&self) -> io::Result<()> {
        self.with(|_| ())
    }

    fn sync(&self) -> io::Result<()> {
        self.with(|state| {
            for batch in std::mem::take(&mut state.since) {
                write(&mut state.synced, batch);
            }
        })
    }

    fn close(&self) {
        lock(&self.0).is_off = true;
    }
}
