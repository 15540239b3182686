//! Keeps an erasure from filling the disk.

use crate::{
    base::limits::COMPACTION_SPARE_BYTES,
    storage::{rewrite_error::RewriteError, space::FileSystemSpace},
};
use std::{io, path::Path};

/// Checks that the disk of `dir` has room for `bytes`, and some to spare. Some file systems report no size.
pub(super) fn check_space(dir: &Path, bytes: u64) -> io::Result<()> {
    let (needed, FileSystemSpace { available_bytes: free, size_bytes }) =
        (bytes + COMPACTION_SPARE_BYTES, FileSystemSpace::of(dir)?);
    if size_bytes > 0 && free < needed { Err(io::Error::other(RewriteError::NoSpace { needed, free })) } else { Ok(()) }
}
