//! Rewrites the stores of a stopped node: to compact them, or for the previous release.

use crate::{
    group_ids::PLACEMENT,
    limits::RECOVER_CACHE_BYTES,
    state::{apply_placement::placement, shared_state::SharedState},
    store::{
        data_dir::{self, OpenedDir},
        layout::{Engines, Layout},
        reserve,
        rewrite::{Rewrite, RewriteError},
        space::database_bytes,
        start_error::StartError,
    },
};
use rollcall_presence::OLDEST_PEER_PROTOCOL;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};
use thiserror::Error;

/// The size of the databases before and after a compaction.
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
    rewrite(data_dir, |opened| Ok(opened.layout))
}

/// Like [`compact`], but writes the format of the previous release. The next start of this release migrates it again.
///
/// # Errors
/// [`CompactError`], also if the upgrade is finalized.
pub fn downgrade(data_dir: &Path) -> Result<Compacted, CompactError> {
    rewrite(data_dir, |opened| {
        let header = opened.states.get(&PLACEMENT).cloned().unwrap_or_default();
        let state = SharedState::new(PLACEMENT, Arc::clone(&opened.disks.state), header, 0);
        match state.with_rows(placement).map_err(|error| CompactError::Failed(error.to_string()))?.protocol_version {
            ..=OLDEST_PEER_PROTOCOL => Ok(Layout::SingleStore),
            version => Err(CompactError::Failed(format!(
                "the cluster runs protocol version {version}, which the previous release does not support, so nothing was changed. \
                 To go back, restore a backup from before the upgrade into a new cluster"
            ))),
        }
    })
}

fn rewrite(
    data_dir: &Path,
    target: impl FnOnce(&OpenedDir) -> Result<Layout, CompactError>,
) -> Result<Compacted, CompactError> {
    if matches!(data_dir.join("watermark").try_exists(), Ok(false)) {
        return Err(CompactError::NoData(data_dir.to_owned()));
    }
    let before_bytes = database_bytes(data_dir);
    let opened = data_dir::open(data_dir, Engines::new(RECOVER_CACHE_BYTES), None)?;
    let (target, live) = (target(&opened).inspect_err(|_| opened.disks.close())?, opened.live.unwrap_or_default());
    let (opened, result) = Rewrite::new(RECOVER_CACHE_BYTES).run(data_dir, opened, target, live)?;
    opened.disks.close();
    // Opening may have released the reserve. If this fails, the next start restores it.
    let _ = reserve::maintain(&data_dir.join("store"));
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
