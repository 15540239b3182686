//! A real disk whose reads and syncs a test can fail, skip or block.

use parking_lot::{Condvar, Mutex};
use rollcall_cluster::disk::{Batch, Bytes, Disk, FjallDisk, OpenDisk, Scan, open_log_store};
use std::{io, sync::Arc};

/// The cache of the state store, bytes.
const CACHE_BYTES: u64 = 1 << 24;

/// The faults of a disk. By default there are none.
pub trait DiskFaults: Send + Sync + 'static {
    /// Called before a row is read.
    ///
    /// # Errors
    /// The error of the read.
    fn before_get(&self) -> io::Result<()> {
        Ok(())
    }

    /// Called before a range is read.
    ///
    /// # Errors
    /// The error of the scan.
    fn before_scan(&self, _from: &[u8], _to: &[u8]) -> io::Result<()> {
        Ok(())
    }

    /// Called instead of the sync of `disk`.
    ///
    /// # Errors
    /// The error of the sync.
    fn sync(&self, disk: &dyn Disk) -> io::Result<()> {
        disk.sync()
    }
}

/// Opens a log store with these faults, and without a WAL.
pub fn open_with(faults: Arc<dyn DiskFaults>) -> OpenDisk {
    Box::new(move |path| Ok(Arc::new(FaultyDisk { disk: open_log_store(path)?, faults })))
}

/// Opens a state store with these faults.
pub fn open_state_with(faults: Arc<dyn DiskFaults>) -> OpenDisk {
    Box::new(move |path| Ok(Arc::new(FaultyDisk { disk: Arc::new(FjallDisk::open(path, CACHE_BYTES)?), faults })))
}

struct FaultyDisk {
    disk: Arc<dyn Disk>,
    faults: Arc<dyn DiskFaults>,
}

impl Disk for FaultyDisk {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.faults.before_get()?;
        self.disk.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        match self.faults.before_scan(from, to) {
            Ok(()) => self.disk.scan(from, to),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    fn apply(&self, batch: Batch) -> io::Result<()> {
        self.disk.apply(batch)
    }

    fn flush(&self) -> io::Result<()> {
        self.disk.flush()
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.sync(&*self.disk)
    }

    fn close(&self) {
        self.disk.close();
    }
}

/// Blocks threads while it is set. As the fault of a disk, it blocks syncs.
#[derive(Default)]
pub struct Stall(Mutex<bool>, Condvar);

impl Stall {
    /// Begins or ends the stall.
    pub fn set(&self, is_stalled: bool) {
        *self.0.lock() = is_stalled;
        self.1.notify_all();
    }

    /// Blocks until the stall has ended.
    pub fn pass(&self) {
        self.1.wait_while(&mut self.0.lock(), |is_stalled| *is_stalled);
    }
}

impl DiskFaults for Stall {
    fn sync(&self, disk: &dyn Disk) -> io::Result<()> {
        self.pass();
        disk.sync()
    }
}
