//! Compacts the stores of a stopped node.

use crate::{
    base::limits::RECOVER_CACHE_BYTES,
    storage::{
        data_dir::{self, OpenedDir},
        disk::Headroom,
        layout::Engines,
        reserve,
        rewrite::Rewrite,
        rewrite_error::RewriteError,
        space::database_bytes,
        start_error::StartError,
    },
};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The size of the databases before and after a compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compacted {
    pub before_bytes: u64,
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
/// smaller, because the copy contains no deleted data. The copy has the current storage format. Blocks.
///
/// # Errors
/// [`CompactError`].
pub fn compact(data_dir: &Path) -> Result<Compacted, CompactError> {
    let before_bytes = database_bytes(data_dir);
    let opened = open(data_dir)?;
    let live = opened.live.unwrap_or_default();
    let (opened, result) = Rewrite::new(RECOVER_CACHE_BYTES).run(data_dir, opened, live)?;
    close(data_dir, &opened);
    match result {
        Ok(()) => Ok(Compacted { before_bytes, after_bytes: database_bytes(data_dir) }),
        Err(RewriteError::Linked) => Err(CompactError::Linked(data_dir.join("store/db"))),
        Err(error @ RewriteError::NoSpace { needed, free }) => Err(CompactError::Failed(format!(
            "{error}; free up space (at least {} MB), then run the command again",
            (needed - free).div_ceil(1_000_000)
        ))),
        Err(error) => {
            Err(CompactError::Failed(format!("rewriting the database failed, and no data was lost: {error}")))
        }
    }
}

pub(super) fn open(data_dir: &Path) -> Result<OpenedDir, CompactError> {
    if matches!(data_dir.join("watermark").try_exists(), Ok(false)) {
        return Err(CompactError::NoData(data_dir.to_owned()));
    }
    Ok(data_dir::open(data_dir, Engines::new(RECOVER_CACHE_BYTES), None)?)
}

pub(super) fn close(data_dir: &Path, opened: &OpenedDir) {
    opened.disks.close();
    // Opening may have released the reserve. If this fails, the next start restores it.
    let _ = reserve::maintain(&data_dir.join("store"), Headroom::default());
}
