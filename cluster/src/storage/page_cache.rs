//! Makes a start read files from the disk itself, not from the kernel's cache.
//!
//! After a failed sync, the kernel treats pages as clean although they never reached the disk. A reader still finds the data in the cache,
//! and the next sync succeeds. A start would then trust data that the next power cut destroys. So each file is first synced and then
//! dropped from the cache. After a killed process nothing is lost: its pages are only not written yet, and the sync writes them.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

/// Makes later reads of the file at `path` come from the disk. If `path` is a directory, this applies to all files below it.
///
/// # Errors
/// When data that was written before cannot be synced.
pub(crate) fn sync_and_evict(path: &Path) -> io::Result<()> {
    for path in files(path)? {
        let file = File::open(&path)?;
        // The kernel only drops clean pages.
        file.sync_all().map_err(|error| sync_error(&error))?;
        if !is_table(&path) {
            evict(&file)?;
        }
    }
    Ok(())
}

/// Whether this is a table file. fjall uses one only after its sync has succeeded, and never changes it.
pub(super) fn is_table(path: &Path) -> bool {
    path.parent().is_some_and(|dir| dir.ends_with("tables"))
}

/// The file at `path`, or all files below it; none if `path` does not exist. `path` itself may be a symbolic link, because the database may
/// be on another disk.
pub(super) fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    let kind = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        metadata => metadata?.file_type(),
    };
    let (mut left, mut files) = (vec![(path.to_owned(), kind)], Vec::new());
    while let Some((path, kind)) = left.pop() {
        if kind.is_dir() {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                left.push((entry.path(), entry.file_type()?));
            }
        } else if kind.is_file() {
            files.push(path);
        }
    }
    Ok(files)
}

fn sync_error(error: &io::Error) -> io::Error {
    let text =
        format!("the most recent writes did not reach the disk ({error}); check the disk, then restart this node");
    io::Error::new(error.kind(), text)
}

/// Drops a file from the cache, except for pages that are not written yet.
#[cfg(target_os = "linux")]
pub(super) fn evict(file: &File) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
}

/// Other systems cannot drop a file from the cache, so a start trusts it there.
#[cfg(not(target_os = "linux"))]
pub(super) fn evict(_: &File) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn database_files_are_found_through_a_symlink() {
        let dir = tempfile::tempdir().unwrap();
        let (store, link) = (dir.path().join("elsewhere"), dir.path().join("store"));
        fs::create_dir_all(store.join("deeper")).unwrap();
        fs::write(store.join("deeper/db"), "x").unwrap();
        symlink(dir.path(), store.join("around")).unwrap();
        symlink(&store, &link).unwrap();
        assert_eq!(files(&link).unwrap(), [link.join("deeper/db")]);
        assert_eq!(files(&dir.path().join("nothing")).unwrap(), Vec::<PathBuf>::new());
    }
}
