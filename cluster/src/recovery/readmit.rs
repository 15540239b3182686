//! Admits the data directory of a stopped node although it is an old copy.
//!
//! It only leaves a marker. A node that starts with the marker is not fenced, takes a generation above all that its peers may have seen,
//! and waits for all members before it votes.

use super::compact::{CompactError, close, open};
use crate::storage::{copy_markers, start_error::StartError};
use rollcall_presence::NodeName;
use std::path::Path;

/// Checks every row in the directory, and marks it as readmitted. Returns the name of its node. Blocks.
///
/// # Errors
/// [`CompactError`], also if the node has diverged.
pub fn readmit(data_dir: &Path) -> Result<NodeName, CompactError> {
    let (opened, path) = (open(data_dir)?, data_dir.to_owned());
    close(data_dir, &opened);
    if copy_markers::is_diverged(data_dir) {
        return Err(StartError::Diverged { path, conflict: None }.into());
    }
    let name = opened.identity.as_ref().ok_or_else(|| CompactError::NoData(path.clone()))?.node.clone();
    mark(data_dir).map_err(|source| StartError::Io { path, source })?;
    Ok(name)
}

/// Marks a directory as readmitted without checking it, for a simulated disk.
///
/// # Errors
/// When the directory cannot be written.
pub fn mark(data_dir: &Path) -> std::io::Result<()> {
    copy_markers::mark_readmitted(data_dir)
}

/// Ends the readmission of a running node, once its cluster serves again. Blocks.
///
/// # Errors
/// When the directory cannot be written.
pub fn complete(data_dir: &Path) -> std::io::Result<()> {
    copy_markers::end_readmission(data_dir)
}
