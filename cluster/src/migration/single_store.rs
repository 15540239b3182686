//! Moves the states of a directory that a release before 0.2.0 has written from sled to fjall.

use crate::storage::{
    data_dir::{self, OpenedDir},
    layout::Layout,
    rewrite::Rewrite,
    rewrite_error::{RewriteError, mb},
    space::{FileSystemSpace, RowTotals, database_bytes},
    start_error::StartError,
};
use std::{io, path::Path, time::Instant};

/// Migrates the directory `path`, unless it has the current layout. Blocks.
///
/// # Errors
/// [`StartError`], which says what to do. If the copy fails, the release that wrote the directory can still use it.
pub(crate) fn migrate(path: &Path, opened: OpenedDir, rewrite: &Rewrite) -> Result<OpenedDir, StartError> {
    if opened.layout == Layout::Split {
        return Ok(opened);
    }
    let (before, since) = (database_bytes(path), Instant::now());
    tracing::info!(
        "migrating the database of {} MB to the current storage format; the node starts serving afterward",
        mb(before)
    );
    let corrupt = |reason| StartError::Corrupt { path: path.to_owned(), reason };
    // Measuring the rows takes as long as copying them, and is unnecessary if the whole file would fit.
    let at_most = RowTotals { rows: 0, bytes: before };
    let free = FileSystemSpace::of(&path.join("store")).map_or(0, |space| space.available_bytes);
    let live = match opened.live {
        Some(live) => live,
        None if free / 2 > before.saturating_add(rewrite.spare_bytes) => at_most,
        None => data_dir::check_copy(&opened.disks, 0, u64::MAX).map_err(corrupt)?,
    };
    let (opened, result) = rewrite.run(path, opened, live)?;
    let Err(error) = result else {
        let (after, took) = (mb(database_bytes(path)), since.elapsed().as_millis());
        tracing::info!("migration finished in {took} ms; the database size is {after} MB");
        return Ok(opened);
    };
    opened.disks.close();
    let is_full = match &error {
        RewriteError::Io(error) => error.kind() == io::ErrorKind::StorageFull,
        other => matches!(other, RewriteError::NoSpace { .. }),
    };
    let advice = if is_full { "Free up space, then start the node again" } else { "Start the node again to retry" };
    let unchanged = if opened.layout == Layout::SingleStore {
        ". No data was changed, and the release that wrote it can still use it"
    } else {
        ""
    };
    let text = format!("the migration to the current storage format failed: {error}. {advice}{unchanged}");
    Err(StartError::Io { path: path.to_owned(), source: io::Error::other(text) })
}
