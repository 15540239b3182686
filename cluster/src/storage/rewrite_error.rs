//! Why a copy of a store was abandoned.

use std::{io, time::Duration};
use thiserror::Error;

/// Why a rewrite was abandoned.
#[derive(Debug, Error)]
pub(crate) enum RewriteError {
    #[error("the copy needs {} MB of free disk space, but only {} MB are available", mb(*needed), mb(*free))]
    NoSpace { needed: u64, free: u64 },
    #[error("compaction would take about {} s, above the limit of {} s; run `rollcall compact` on the stopped node, or \
     raise limits.compaction_s (capped at half of cluster.replace_after_ms)", .expected.as_secs(), .time_limit.as_secs())]
    TooSlow { expected: Duration, time_limit: Duration },
    #[error("the compacted copy is not smaller; set limits.compaction_s = 0 to skip the attempt")]
    NotSmaller,
    #[error("the copy failed verification: {0}")]
    VerificationFailed(String),
    #[error("store/db is a symbolic link; link the directory `store` instead")]
    Linked,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Whole megabytes, for messages.
pub(crate) fn mb(bytes: u64) -> u64 {
    bytes / 1_000_000
}
