//! Keeps the runtime's workers from waiting for the disk.
//!
//! Reads of a state are synchronous, and nearly all are served from memory. Before one touches the disk, its thread hands its other tasks
//! to another thread. Only the reading task waits.

use super::limits::WORKER_LOCK_WAIT_US;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::{cell::Cell, time::Duration};
use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
/// Whether this thread runs inside [`off_worker`]. A panic can leave it set, which only costs time.
static IS_OFF_WORKER: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, which may block or take long. A nested call costs nothing. A runtime with one thread, as in the simulation, just runs it.
pub fn off_worker<T>(work: impl FnOnce() -> T) -> T {
    let (mut work, mut result) = (Some(work), None);
    run_off_worker(&mut || result = work.take().map(|work| work()));
    result.unwrap_or_else(|| unreachable!("the work runs exactly once"))
}

/// It is not generic, because `block_in_place` is too large to compile for each caller.
fn run_off_worker(work: &mut dyn FnMut()) {
    let was_off = IS_OFF_WORKER.replace(true);
    let has_workers = Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if has_workers {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
    IS_OFF_WORKER.set(was_off);
}

/// Iterates over items that may block. On a worker it reads `batch` of them at once, because each handoff wakes a thread.
pub(crate) fn off_worker_iter<T>(items: impl Iterator<Item = T>, batch: usize) -> impl Iterator<Item = T> {
    let (mut items, mut ahead, mut has_ended) = (items.fuse(), Vec::new().into_iter(), false);
    std::iter::from_fn(move || {
        if ahead.len() == 0 && !has_ended {
            if IS_OFF_WORKER.get() {
                return off_worker(|| items.next());
            }
            ahead = off_worker(|| items.by_ref().take(batch).collect::<Vec<_>>()).into_iter();
            has_ended = ahead.len() < batch;
        }
        ahead.next()
    })
}

/// A lock whose holder may wait for the disk. A worker waits for it only briefly.
pub(crate) struct HandoffLock<T>(RwLock<T>);

impl<T> HandoffLock<T> {
    const WAIT: Duration = Duration::from_micros(WORKER_LOCK_WAIT_US);

    pub(crate) fn new(value: T) -> Self {
        Self(RwLock::new(value))
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.try_read_for(Self::WAIT).unwrap_or_else(|| off_worker(|| self.0.read()))
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.try_write_for(Self::WAIT).unwrap_or_else(|| off_worker(|| self.0.write()))
    }
}
