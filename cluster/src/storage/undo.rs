//! Undoes the recovery of a store that turns out to be corrupt.
//!
//! sled and fjall delete or cut off what they cannot read, before any check can run. So their files are copied first. The copy is synced
//! only if it is needed, and table files are only linked.

use super::{
    files::remove_dir,
    layout::TEMPORARY_DIR,
    page_cache::{files, is_table},
    reserve::RESERVE_FILE,
    space::{FileSystemSpace, allocated_bytes},
};
use crate::base::limits::{COMPACTION_SPARE_BYTES, UNDO_MAX_BYTES};
use rustix::{
    fs::{SeekFrom, seek},
    io::Errno,
};
use std::{
    fs::{self, DirEntry, File},
    io::{self, Read as _},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _, chown},
    path::{Path, PathBuf},
};

/// The files of a store before it was opened. Dropping it deletes the copy.
pub(super) struct Undo {
    store: PathBuf,
}

impl Undo {
    /// Copies the files of `store`. `None` if there are none, or the copy fails: a node must also start on a full disk.
    pub(super) fn prepare(store: &Path) -> Option<Self> {
        let undo = store.exists().then(|| Self { store: store.to_owned() })?;
        let copied = check_space(store).and_then(|()| copy_dir(store, &store.join(TEMPORARY_DIR)));
        copied.inspect_err(|error| tracing::info!(%error, "opening the store without a temporary copy")).ok()?;
        Some(undo)
    }

    /// Puts the files back. Both databases must be closed.
    pub(super) fn restore(self) {
        if let Err(error) = restore_dir(&self.store.join(TEMPORARY_DIR), &self.store) {
            tracing::error!(%error, "cannot restore the files that the failed start has changed");
        }
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        // The next start tries again.
        let _ = remove_dir(&self.store.join(TEMPORARY_DIR));
    }
}

/// The files and directories in `dir` that a recovery may change.
fn entries(dir: &Path) -> io::Result<Vec<DirEntry>> {
    let mut entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| {
        [TEMPORARY_DIR, RESERVE_FILE, "lost+found"].iter().all(|name| entry.file_name() != *name)
            && entry.file_type().is_ok_and(|kind| kind.is_file() || kind.is_dir())
    });
    Ok(entries)
}

fn check_space(store: &Path) -> io::Result<()> {
    let copied = files(store)?.into_iter().filter(|file| !is_table(file) && !file.ends_with(RESERVE_FILE));
    let bytes: u64 = copied.map(|file| allocated_bytes(&file)).sum();
    if bytes > UNDO_MAX_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    // The recovery may write as much again.
    if 2 * bytes + COMPACTION_SPARE_BYTES > FileSystemSpace::of(store)?.available_bytes {
        return Err(io::ErrorKind::StorageFull.into());
    }
    Ok(())
}

fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    fs::DirBuilder::new().mode(0o700).create(to)?;
    for entry in entries(from)? {
        let (source, target, metadata) = (entry.path(), to.join(entry.file_name()), entry.metadata()?);
        if metadata.is_dir() {
            copy_dir(&source, &target)?;
        } else if is_table(&source) {
            fs::hard_link(&source, &target)?;
            continue;
        } else {
            copy_sparse(&File::open(&source)?, &File::create_new(&target)?)?;
        }
        fs::set_permissions(&target, metadata.permissions())?;
        // Only root can, and only root needs to.
        let _ = chown(&target, Some(metadata.uid()), Some(metadata.gid()));
    }
    Ok(())
}

/// Keeps holes: a new journal of fjall is a hole of 64 MiB.
fn copy_sparse(from: &File, mut to: &File) -> io::Result<()> {
    let mut end = 0;
    loop {
        let start = match seek(from, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => return to.set_len(from.metadata()?.len()),
            start => start?,
        };
        end = seek(from, SeekFrom::Hole(start))?;
        seek(from, SeekFrom::Start(start))?;
        seek(to, SeekFrom::Start(start))?;
        io::copy(&mut from.take(end - start), &mut to)?;
    }
}

/// Replaces one file at a time, and removes new ones last. A crash then leaves each file in its old or its recovered form.
fn restore_dir(copy: &Path, dir: &Path) -> io::Result<()> {
    let saved = entries(copy)?;
    for entry in &saved {
        let (source, target) = (entry.path(), dir.join(entry.file_name()));
        if entry.file_type()?.is_dir() && target.try_exists()? {
            restore_dir(&source, &target)?;
        } else {
            files(&source)?.iter().try_for_each(|file| File::open(file)?.sync_all())?;
            fs::rename(source, target)?;
        }
    }
    for entry in entries(dir)? {
        if saved.iter().all(|saved| saved.file_name() != entry.file_name()) {
            if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path()) } else { fs::remove_file(entry.path()) }?;
        }
    }
    File::open(dir)?.sync_all()
}
