//! The files in the directory `store`, and the two layouts that they can have.
//!
//! | file | content |
//! |---|---|
//! | `db`, `conf`, `snap.*`, `journal.*` | sled and its WAL |
//! | `state/` | fjall |
//! | `compacting/`, `state-copy-ID/` | the copies that a [rewrite](super::rewrite) makes of them |
//! | `rebuild-required` | empty; exists until the log store is [rebuilt](super::log_rebuild) |
//! | `protocol-6` | empty; exists once the cluster has reached that version |

pub(super) use super::space::STATE_DIR;
use super::{
    checkpoint_row::CheckpointRow,
    disk::OpenDisk,
    files::{COPY_DIR, remove_dir},
    fjall_disk::FjallDisk,
    metadata::BatchRow,
    wal_disk,
};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The directory of an [undo](super::undo). With this prefix, 0.2.0 also removes what a crash leaves of it.
pub(super) const TEMPORARY_DIR: &str = "state-copy-preview";
const STATE_COPY_PREFIX: &str = "state-copy-";

/// Where the states are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// In sled, with the logs. Releases before 0.2.0 know only this. No writer may be started on it.
    SingleStore,
    /// In fjall.
    Split,
}

/// Opens the two stores.
pub(crate) struct Engines {
    pub log: OpenDisk,
    pub state: OpenDisk,
}

impl Engines {
    /// sled and fjall. The latter has a cache of `cache_bytes`.
    pub(crate) fn new(cache_bytes: u64) -> Self {
        Self {
            log: Box::new(wal_disk::open),
            state: Box::new(move |path| Ok(Arc::new(FjallDisk::open(path, cache_bytes)?))),
        }
    }
}

/// The position of a copy of the states as of `batch`. Its id depends only on the batch, so an interrupted copy is continued only if
/// nothing was written since.
pub(super) fn copy_position(batch: BatchRow) -> CheckpointRow {
    CheckpointRow { store: batch.digest.0.wrapping_add(batch.number), number: 1 }
}

/// The directory in which the state store with this position is created.
pub(super) fn state_copy(store: &Path, position: CheckpointRow) -> PathBuf {
    store.join(format!("{STATE_COPY_PREFIX}{:016x}", position.store))
}

/// Completes a rewrite: if the log store names a copy of the states, that replaces the old state store.
pub(super) fn adopt_state_copy(store: &Path, recorded: CheckpointRow) -> io::Result<()> {
    let copy = state_copy(store, recorded);
    if !copy.try_exists()? {
        return Ok(());
    }
    // The rename of the log store must be durable first.
    File::open(store)?.sync_all()?;
    remove_dir(&store.join(STATE_DIR))?;
    fs::rename(copy, store.join(STATE_DIR))?;
    File::open(store)?.sync_all()
}

/// Removes the directories that a store with this layout does not use, except `keep`. A failure is only logged.
pub(super) fn remove_unused(store: &Path, layout: Layout, keep: Option<&Path>) {
    for entry in fs::read_dir(store).into_iter().flatten().flatten() {
        let (name, path) = (entry.file_name(), entry.path());
        let is_unused = name == COPY_DIR
            || name.to_string_lossy().starts_with(STATE_COPY_PREFIX)
            || (name == STATE_DIR && layout == Layout::SingleStore);
        if is_unused
            && keep != Some(&path)
            && let Err(error) = remove_dir(&path)
        {
            tracing::warn!("cannot remove the unused directory {}: {error}", path.display());
        }
    }
}
