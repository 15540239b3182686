//! Paces writes to the WAL against the checkpoint that runs meanwhile.
//!
//! The WAL cannot rotate until the checkpoint is done. If writes stopped until then, Raft would miss its timeouts whenever a checkpoint is
//! slow. So the active file may grow with the checkpoint's progress, and a write waits for a few sled batches at most.

/// The length of the WAL's active file, and the progress of the running checkpoint.
#[derive(Debug, Clone, Copy)]
pub(super) struct WalBudget {
    /// The length, as a multiple of the length at which the WAL rotates.
    pub fill: f64,
    /// The share of the checkpoint that is done, from 0 to 1.
    pub done: f64,
}

impl WalBudget {
    /// Whether a batch may be written. The file reaches twice its usual length at most.
    pub(super) fn admits_writes(self) -> bool {
        self.fill < 1.0 + self.done
    }

    /// Whether bulk work may be written. It leaves three quarters of a file to other writes, and gets its turn after each rotation.
    pub(super) fn admits_bulk(self) -> bool {
        self.fill < 0.25 + 0.75 * self.done
    }

    /// Whether the checkpoint can pause, and still finish when the file is half full.
    pub(super) fn allows_pause(self) -> bool {
        self.fill < self.done / 2.0
    }
}
