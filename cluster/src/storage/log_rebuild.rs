//! Rebuilds the log store from its checked rows after [damage that sled skips](super::sled_damage).

use super::{
    data_dir::{self, OpenedDir, REBUILD_REQUIRED},
    disk::Disks,
    files::{COPY_DIR, copy_permissions, create_private_dir},
    layout::{self, Engines},
    packed_disk, replacement,
    rewrite::{log_rows, seal_log_copy},
    rewrite_error::RewriteError,
    sled_disk::SledDisk,
    space::{FileSystemSpace, allocated_bytes},
    start_error::StartError,
};
use crate::base::limits::{COMPACTION_SPARE_BYTES, LOG_CACHE_BYTES};
use std::{fs, path::Path, sync::Arc};

/// Rebuilds the log store of the directory `path` if it is marked. After a failure, the next start tries again. Blocks.
///
/// # Errors
/// The stores cannot be opened again, as at any start.
pub(crate) fn rebuild_if_marked(path: &Path, opened: OpenedDir, cache_bytes: u64) -> Result<OpenedDir, StartError> {
    let store = path.join("store");
    if !store.join(REBUILD_REQUIRED).exists() {
        return Ok(opened);
    }
    let warn = |reason: RewriteError| {
        tracing::warn!(
            "cannot rebuild the log store, whose index may be damaged; the next start tries again: {reason}"
        );
    };
    if let Err(reason) = copy(&store, &opened) {
        layout::remove_unused(&store, opened.layout, None);
        warn(reason);
        return Ok(opened);
    }
    opened.disks.close();
    let replaced = replacement::commit(&store)
        .and_then(|()| replacement::finish(&store, drop))
        .and_then(|()| fs::remove_file(store.join(REBUILD_REQUIRED)));
    match replaced {
        Ok(()) => {
            tracing::warn!(
                "rebuilt the log store, whose file had a torn or damaged segment; all its rows are intact. Unless the node had \
                 crashed or lost power, check its disk"
            );
        }
        Err(error) => warn(error.into()),
    }
    let reopened = data_dir::open_locked(path, opened.lock, Engines::new(cache_bytes), None, 0)?;
    Ok(OpenedDir { live: opened.live, times: opened.times, ..reopened })
}

/// Makes the copy, and checks it.
fn copy(store: &Path, opened: &OpenedDir) -> Result<(), RewriteError> {
    let (db, dir) = (store.join("db"), store.join(COPY_DIR));
    if db.is_symlink() {
        return Err(RewriteError::Linked);
    }
    let (needed, free) = (allocated_bytes(&db) + COMPACTION_SPARE_BYTES, FileSystemSpace::of(store)?.available_bytes);
    if free < needed {
        return Err(RewriteError::NoSpace { needed, free });
    }
    create_private_dir(&dir)?;
    let rows = log_rows(opened, opened.position.metadata.clone());
    SledDisk::create(&dir, LOG_CACHE_BYTES, packed_disk::stored_rows(rows))?;
    copy_permissions(store, &dir)?;
    let copy = Disks { log: packed_disk::open(&dir)?, state: Arc::clone(&opened.disks.state) };
    let checked = data_dir::check_copy(&copy, opened.position.last_batch.number, 0);
    copy.log.close();
    checked.map_err(RewriteError::VerificationFailed)?;
    seal_log_copy(&dir)
}
