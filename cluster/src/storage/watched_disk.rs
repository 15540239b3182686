//! A disk that remembers the first read that failed. The node then exits: other nodes have replicas that can be read, and its next start
//! checks every row.

use super::{
    disk::{Batch, Bytes, Disk, Disks, Headroom, Scan},
    erasure::step::ErasureStep,
};
use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

/// Why a read failed, once one has.
pub(crate) type FailedRead = Arc<OnceLock<String>>;

pub(crate) struct WatchedDisk {
    disk: Arc<dyn Disk>,
    failed: FailedRead,
}

impl WatchedDisk {
    pub(crate) fn watch(Disks { log, state }: Disks) -> (Disks, FailedRead) {
        let failed = FailedRead::default();
        let watch = |disk| Arc::new(Self { disk, failed: Arc::clone(&failed) });
        (Disks { log: watch(log), state: watch(state) }, failed)
    }

    fn watch_scan(&self, rows: Scan) -> Scan {
        let failed = Arc::clone(&self.failed);
        Box::new(rows.inspect(move |row| {
            if let Err(error) = row {
                record_failure(&failed, error);
            }
        }))
    }
}

fn record_failure(failed: &OnceLock<String>, error: &io::Error) {
    // A closed disk is not a failure: the node is stopping.
    if error.kind() != io::ErrorKind::NotConnected {
        failed.get_or_init(|| error.to_string());
    }
}

impl Disk for WatchedDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.disk.get(key).inspect_err(|error| record_failure(&self.failed, error))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        self.watch_scan(self.disk.scan(from, to))
    }

    fn scan_back(&self, from: &[u8], to: &[u8]) -> Scan {
        self.watch_scan(self.disk.scan_back(from, to))
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.disk.apply(batch)
    }

    fn flush(&self) -> io::Result<()> {
        self.disk.flush()
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync()
    }

    fn close(&self) {
        self.disk.close();
    }

    fn detects_loss(&self) -> bool {
        self.disk.detects_loss()
    }

    fn admits_bulk(&self) -> bool {
        self.disk.admits_bulk()
    }

    fn is_checkpointing(&self) -> bool {
        self.disk.is_checkpointing()
    }

    fn reclaim(&self) -> Headroom {
        self.disk.reclaim()
    }

    fn erase(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        self.disk.erase(done)
    }

    fn checkpoint_waits(&self) -> (u64, Duration) {
        self.disk.checkpoint_waits()
    }
}
