//! The steps of an erasure, which tests use to interrupt it.

use crate::storage::replacement::CompactionStep;
use std::sync::Arc;

/// A step of an erasure that is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasureStep {
    /// No log or state has a row with the deleted data.
    Purged,
    /// Both files of the WAL were overwritten.
    WalWiped,
    /// A step of replacing sled's file with a copy.
    Log(CompactionStep),
    /// fjall has a new journal.
    JournalReplaced,
    /// fjall's tables are merged into new ones.
    Merged,
}

/// Called after each step of an erasure.
pub type AfterErasureStep = Arc<dyn Fn(ErasureStep) + Send + Sync>;
