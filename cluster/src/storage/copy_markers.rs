//! The marker files of a data directory that is an old copy, was readmitted as one, or has diverged from its cluster.

use std::{fs::File, io, path::Path};

/// This file exists after a member has shown that the directory is an old copy.
const OLD_COPY: &str = "old-copy";
/// This file exists from `rollcall readmit` until the node has served again.
const READMITTED: &str = "readmitted";
/// This file exists after the cluster has contradicted entries that the directory has committed.
const DIVERGED: &str = "diverged";

/// Durably creates the empty file `name` in the directory `path`.
pub(super) fn write_marker(path: &Path, name: &str) -> io::Result<()> {
    File::create(path.join(name))?.sync_all()?;
    File::open(path)?.sync_all()
}

fn remove_marker(path: &Path, name: &str) -> io::Result<()> {
    match std::fs::remove_file(path.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| File::open(path)?.sync_all()),
    }
}

/// Writes a marker for a node that exits either way, so a failure is only logged.
fn mark_before_exit(path: &Path, name: &str) {
    if let Err(error) = write_marker(path, name) {
        tracing::error!(%error, "cannot create the file `{name}` in the data directory; disable automatic restarts of this node");
    }
}

/// Keeps the node from starting, even while no member that knows better is reachable.
pub(crate) fn mark_old_copy(path: &Path) {
    mark_before_exit(path, OLD_COPY);
}

pub(super) fn is_old_copy(path: &Path) -> bool {
    path.join(OLD_COPY).exists()
}

/// Keeps the node from starting, so that its entries stay as they are.
pub(crate) fn mark_diverged(path: &Path) {
    mark_before_exit(path, DIVERGED);
}

pub(crate) fn is_diverged(path: &Path) -> bool {
    path.join(DIVERGED).exists()
}

/// Lets the node start although it is an old copy.
///
/// # Errors
/// When the directory cannot be written.
pub(crate) fn mark_readmitted(path: &Path) -> io::Result<()> {
    write_marker(path, READMITTED)?;
    remove_marker(path, OLD_COPY)
}

pub(crate) fn is_readmitted(path: &Path) -> bool {
    path.join(READMITTED).exists()
}

/// Removes all these markers, because the directory is the current one again.
///
/// # Errors
/// When the directory cannot be written.
pub(crate) fn clear(path: &Path) -> io::Result<()> {
    [OLD_COPY, READMITTED, DIVERGED].into_iter().try_for_each(|name| remove_marker(path, name))
}

/// Ends a readmission, so that a later old copy of this directory is fenced again.
///
/// # Errors
/// When the directory cannot be written.
pub(crate) fn end_readmission(path: &Path) -> io::Result<()> {
    remove_marker(path, READMITTED)
}
