//! Copies sled's database into a new file while it is in use. sled itself leaves old pages in its file until it needs the space.

use super::free_space::check_space;
use crate::{
    base::limits::CHECKPOINT_BATCH_BYTES,
    storage::{
        disk::{Batch, ChangedRow, Disk},
        files::{COPY_DIR, copy_permissions, create_private_dir},
        metadata::Digest,
        rewrite_error::RewriteError,
        space::allocated_bytes,
    },
};
use std::{io, path::Path};

/// Copies the rows of `source`, whose files are in `store`, and opens the copy. Rows that change meanwhile may be outdated or missing.
pub(in crate::storage) fn create<D: Disk>(
    source: &D,
    store: &Path,
    open: impl Fn(&Path) -> io::Result<D>,
    proceed: impl Fn() -> io::Result<()>,
) -> io::Result<D> {
    let (db, dir) = (store.join("db"), store.join(COPY_DIR));
    if db.is_symlink() {
        return Err(io::Error::other(RewriteError::Linked));
    }
    check_space(store, allocated_bytes(&db))?;
    create_private_dir(&dir)?;
    let (copy, mut written) = (open(&dir)?, Digest::default());
    let rows = source.scan(&[], &[u8::MAX]).map(|row| {
        let (key, value) = proceed().and(row)?;
        written.add(&key, &value);
        Ok((key, Some(value)))
    });
    let filled = write(&copy, rows);
    copy.close();
    filled?;
    copy_permissions(store, &dir).map_err(io::Error::other)?;
    // This opening writes the index of the pages, and shows that the file can be recovered.
    let (copy, mut read) = (open(&dir)?, Digest::default());
    for row in copy.scan(&[], &[u8::MAX]) {
        let (key, value) = proceed().and(row)?;
        read.add(&key, &value);
    }
    if read == written {
        Ok(copy)
    } else {
        Err(io::Error::other(RewriteError::VerificationFailed("it has other rows".into())))
    }
}

/// Makes `rows` durable in small batches, so that no sync of the WAL waits behind a large one.
pub(in crate::storage) fn write(copy: &dyn Disk, rows: impl Iterator<Item = io::Result<ChangedRow>>) -> io::Result<()> {
    let store = |batch: Batch| copy.apply(batch).and_then(|()| copy.flush()).and_then(|()| copy.sync());
    let (mut batch, mut bytes) = (Batch::default(), 0);
    for row in rows {
        let (key, value) = row?;
        bytes += key.len() + value.as_ref().map_or(0, |value| value.len());
        batch.push((key, value));
        if bytes >= CHECKPOINT_BATCH_BYTES {
            store(std::mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    store(batch)
}
