//! Reads the states of a stopped node without changing its files. Opening sled or fjall writes, so this opens a temporary copy.

use super::{
    data_dir::create_private_dir,
    disk::Disk,
    fjall_disk::FjallDisk,
    layout::{self, STATE_DIR, TEMPORARY_DIR},
    lock::DirectoryLock,
    page_cache::{files, is_table},
    space::FileSystemSpace,
    wal_disk,
};
use crate::base::limits::{COMPACTION_SPARE_BYTES, LOG_CACHE_BYTES};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Calls `read` with a copy of the store that holds the states. Its rows are not checked. Blocks.
///
/// # Errors
/// When the directory is in use or unreadable, or the disk has no room for the copy.
pub(crate) fn with_states<T>(data_dir: &Path, read: impl FnOnce(&Arc<dyn Disk>) -> io::Result<T>) -> io::Result<T> {
    let _lock = DirectoryLock::acquire(&data_dir.join("lock"))?.ok_or(io::ErrorKind::WouldBlock)?;
    let store = data_dir.join("store");
    let preview = store.join(TEMPORARY_DIR);
    layout::remove_dir(&preview)?;
    let result = open_copy(&store, &preview).and_then(|disk| {
        let result = read(&disk);
        disk.close();
        result
    });
    layout::remove_dir(&preview).and(result)
}

fn open_copy(store: &Path, preview: &Path) -> io::Result<Arc<dyn Disk>> {
    let state = store.join(STATE_DIR);
    if state.try_exists()? {
        copy(&state, files(&state)?, preview)?;
        return Ok(Arc::new(FjallDisk::open(preview, LOG_CACHE_BYTES)?));
    }
    let named = ["db", "conf"].iter().chain(&wal_disk::FILES).map(|name| store.join(name)).filter(|file| file.exists());
    copy(store, named.chain(layout::indexes(store)?).collect(), preview)?;
    wal_disk::open(preview)
}

/// Copies `files`, which are below `from`, to the same places below `to`.
fn copy(from: &Path, files: Vec<PathBuf>, to: &Path) -> io::Result<()> {
    for file in files {
        let target = to.join(file.strip_prefix(from).map_err(io::Error::other)?);
        create_private_dir(target.parent().unwrap_or(to))?;
        if is_table(&file) {
            fs::hard_link(file, target)?;
        } else if fs::metadata(&file)?.len() + COMPACTION_SPARE_BYTES > FileSystemSpace::of(to)?.available_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        } else {
            fs::copy(file, target)?;
        }
    }
    Ok(())
}
