//! Compacts the database of a stopped node, without a time limit.

use crate::{
    limits::RECOVER_CACHE_BYTES,
    store::{
        compaction::{Compaction, CompactionError},
        data_dir,
        space::file_bytes,
        start_error::StartError,
        wal_disk,
    },
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use thiserror::Error;

/// The size of the database file before and after a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compacted {
    /// The size before.
    pub before_bytes: u64,
    /// The size after.
    pub after_bytes: u64,
}

/// Why a database was not compacted. No row was changed.
#[derive(Debug, Error)]
pub enum CompactError {
    /// No node has run in the directory.
    #[error("{} contains no node data; check --data-dir", .0.display())]
    NoData(PathBuf),
    /// The database file cannot be replaced by a rename.
    #[error("{} is a symbolic link; link the directory `store` instead", .0.display())]
    Linked(PathBuf),
    /// The directory is in use, corrupt, or unusable for another reason.
    #[error(transparent)]
    Open(#[from] StartError),
    /// The copy could not be made, or could not replace the database.
    #[error("{0}")]
    Failed(String),
}

/// Checks every row in the directory of a stopped node, and replaces its database with a compacted copy. It does so even if the copy is not
/// smaller, because the copy contains no deleted data. Blocks.
///
/// # Errors
/// [`CompactError`].
pub fn compact(data_dir: &Path) -> Result<Compacted, CompactError> {
    let store = data_dir.join("store");
    if matches!(data_dir.join("watermark").try_exists(), Ok(false)) {
        return Err(CompactError::NoData(data_dir.to_owned()));
    }
    if store.join("db").is_symlink() {
        return Err(CompactError::Linked(store.join("db")));
    }
    let before_bytes = file_bytes(&store);
    let opened = data_dir::open(data_dir, Box::new(|path| wal_disk::open(path, RECOVER_CACHE_BYTES)), None)?;
    let compaction = Compaction { must_shrink: false, ..Compaction::new(Duration::MAX, RECOVER_CACHE_BYTES) };
    let live = opened.live.unwrap_or_default();
    let (opened, result) = compaction.compact(data_dir, opened, live)?;
    opened.disk.close();
    match result {
        Ok(()) => Ok(Compacted { before_bytes, after_bytes: file_bytes(&store) }),
        Err(error @ CompactionError::NoSpace { .. }) => {
            Err(CompactError::Failed(format!("{error}; free up space, then run the command again")))
        }
        Err(error) => Err(CompactError::Failed(format!("compaction failed, and no data was changed: {error}"))),
    }
}
