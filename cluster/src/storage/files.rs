//! The file operations that opening, copying and replacing a store have in common.

use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, chown},
    path::{Path, PathBuf},
};

/// The directory of the copy of sled's database.
pub(super) const COPY_DIR: &str = "compacting";

/// Creates a directory that only its owner can open, if there is none: sled makes its files readable for every user.
pub(super) fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Removes a directory with its content, if it exists.
pub(super) fn remove_dir(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Gives the copy the owner and the permissions of the old database.
pub(super) fn copy_permissions(store: &Path, dir: &Path) -> io::Result<()> {
    let (old, new) = (fs::metadata(store.join("db"))?, dir.join("db"));
    let created = fs::metadata(&new)?;
    if (created.uid(), created.gid()) != (old.uid(), old.gid()) {
        chown(&new, Some(old.uid()), Some(old.gid()))?;
    }
    fs::set_permissions(&new, old.permissions())
}

/// sled's indexes of the pages of a database.
///
/// # Errors
/// When the directory cannot be read.
pub(super) fn indexes(store_path: &Path) -> io::Result<Vec<PathBuf>> {
    let files = match fs::read_dir(store_path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        files => files?,
    };
    let paths = files.map(|file| Ok(file?.path())).collect::<io::Result<Vec<PathBuf>>>()?;
    Ok(paths.into_iter().filter(|path| is_index(path)).collect())
}

fn is_index(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("snap."))
}
