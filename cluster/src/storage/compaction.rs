//! Decides whether a start compacts the stores.
//!
//! sled rarely shrinks its file, and fjall reclaims the space of deleted rows only as further writes arrive. A [rewrite](super::rewrite)
//! reclaims all of it.

use super::{
    data_dir::OpenedDir,
    rewrite::Rewrite,
    rewrite_error::{RewriteError, mb},
    space::{Extent, Measurement, database_bytes},
    start_error::StartError,
};
use crate::base::limits::{COMPACTION_BRIEF_MS, COMPACTION_MIN_BYTES, COMPACTION_URGENT_MS};
use std::{
    path::Path,
    time::{Duration, Instant},
};

/// Why a start compacts, which decides how long it may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CompactionMode {
    /// The operator has set a time limit. The start reads all rows to find out how many are live.
    Configured,
    /// The disk is nearly full. The start reads all rows too, because the last measurement counts all growth since then as live.
    Urgent,
    /// The start compacts only if the last measurement says that this is quick.
    Brief,
}

pub(crate) struct Compaction {
    /// How a start decides whether to compact.
    pub mode: CompactionMode,
    /// Databases below this size are left alone, bytes.
    pub min_bytes: u64,
    /// The limits of the copy.
    pub rewrite: Rewrite,
}

impl Compaction {
    /// The default limits, with this time limit.
    pub(crate) fn new(time_limit: Duration, cache_bytes: u64) -> Self {
        let rewrite = Rewrite { must_shrink: true, time_limit, ..Rewrite::new(cache_bytes) };
        Self { mode: CompactionMode::Configured, min_bytes: COMPACTION_MIN_BYTES, rewrite }
    }

    /// The limits for a start. `configured_ms` is `limits.compaction_s`, and no time limit exceeds `max_ms`.
    pub(crate) fn at_startup(
        configured_ms: Option<u64>,
        max_ms: u64,
        is_disk_nearly_full: bool,
        cache_bytes: u64,
    ) -> Self {
        let (mode, ms) = match configured_ms {
            Some(ms) => (CompactionMode::Configured, ms),
            None if is_disk_nearly_full => (CompactionMode::Urgent, COMPACTION_URGENT_MS),
            None => (CompactionMode::Brief, COMPACTION_BRIEF_MS),
        };
        Self { mode, ..Self::new(Duration::from_millis(ms.min(max_ms)), cache_bytes) }
    }

    fn applies_to(&self, file_bytes: u64) -> bool {
        !self.rewrite.time_limit.is_zero() && file_bytes >= self.min_bytes
    }

    /// Whether the start from the directory `path` must read all rows before it calls [`run`](Self::run).
    pub(crate) fn needs_measurement(&self, path: &Path) -> bool {
        self.mode != CompactionMode::Brief && self.applies_to(database_bytes(path))
    }

    /// Copies the database of the directory `path` if less than half of its file would be left. If that fails, logs the reason and
    /// continues with the database as it is. Blocks.
    ///
    /// # Errors
    /// The database cannot be opened again, as at any start.
    pub(crate) fn run(&self, path: &Path, opened: OpenedDir) -> Result<OpenedDir, StartError> {
        let (extent, since) = (Extent::of(path, opened.states.values()), Instant::now());
        let before = extent.file_bytes;
        let live = opened.live.or_else(|| Measurement::load(path).map(|measured| measured.project(extent)));
        let Some(live) = live.filter(|live| self.applies_to(before) && live.would_halve(before)) else {
            return Ok(opened);
        };
        let sizes = format!("from {} MB to about {} MB", mb(before), mb(live.compacted_bytes()));
        if self.mode == CompactionMode::Brief && live.copy_time() > self.rewrite.time_limit {
            tracing::info!(
                "skipping compaction, which would delay the start; `rollcall compact` shrinks the database {sizes}"
            );
            return Ok(opened);
        }
        tracing::info!("compacting the database {sizes}; the node starts serving afterward");
        let (opened, result) = self.rewrite.run(path, opened, live)?;
        let (after, took) = (mb(database_bytes(path)), since.elapsed().as_millis());
        match result {
            Ok(()) => tracing::info!("compaction finished in {took} ms; the database size is {after} MB"),
            Err(reason) => {
                let is_full = matches!(reason, RewriteError::NoSpace { .. });
                let advice = if is_full { "; free up space, then restart this node" } else { "" };
                tracing::warn!("compaction abandoned, the database size is {after} MB: {reason}{advice}");
            }
        }
        Ok(opened)
    }
}

#[cfg(test)]
#[path = "compaction_tests.rs"]
mod tests;
