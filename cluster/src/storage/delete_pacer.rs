//! Decides how many rows of the logs a batch deletes.
//!
//! The WAL's writer reads each row that it deletes, and commits wait meanwhile. A read also waits while a checkpoint writes to sled. So steps
//! are small, and stay out of checkpoints. Under heavy load a checkpoint is nearly always running, so deletions then follow the appends.

use crate::base::limits::{BATCH_BULK_MAX_BYTES, PURGE_STEP_BYTES};

/// Deletions may run this many times as fast as appends, so that they catch up.
const CATCH_UP_FACTOR: usize = 2;

/// The pace of the deletions that are in progress.
#[derive(Debug, Default)]
pub(super) struct DeletePacer {
    /// How far the deletions are behind the appends since they began, bytes.
    debt: usize,
}

impl DeletePacer {
    pub(super) fn record_append(&mut self, bytes: usize) {
        self.debt = self.debt.saturating_add(CATCH_UP_FACTOR * bytes);
    }

    /// Records that nothing is left to delete.
    pub(super) fn reset(&mut self) {
        self.debt = 0;
    }

    /// Allows a step of the largest size.
    pub(super) fn hurry(&mut self) {
        self.debt = BATCH_BULK_MAX_BYTES;
    }

    pub(super) fn allows_step(&self, is_checkpointing: bool) -> bool {
        !is_checkpointing || self.debt >= BATCH_BULK_MAX_BYTES
    }

    /// Returns the size of the next step, bytes.
    pub(super) fn take_step(&mut self) -> usize {
        let bytes = self.debt.clamp(PURGE_STEP_BYTES, BATCH_BULK_MAX_BYTES);
        self.debt = self.debt.saturating_sub(bytes);
        bytes
    }
}
