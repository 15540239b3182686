//! The interface through which the layer above learns what was applied.

use rollcall_presence::{Outcome, PartitionId};
use std::sync::Arc;

/// Receives the outcomes of every applied entry.
pub trait Observer: Send + Sync + 'static {
    /// Called once for each applied entry, in log order within a partition. The entry's rows are readable by then, and its proposers get
    /// their results afterwards. Raft's own entries come without outcomes. Entries that a restart applies again are reported again. Must
    /// never block.
    fn applied(&self, partition: PartitionId, term: u64, outcomes: &[Arc<Outcome>]);
}

/// An observer that ignores all outcomes.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoObserver;

impl Observer for NoObserver {
    fn applied(&self, _: PartitionId, _: u64, _: &[Arc<Outcome>]) {}
}
