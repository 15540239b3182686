//! Atomic file creation: a file appears under its final name only once it is completely on disk.
//!
//! It is written next to its final place, readable only by its owner. An existing file of that name stays unchanged until
//! the new one is complete. Dropping an unfinished file deletes it.

use super::limits::BYTES_PER_SYNC;
use std::{
    ffi::OsString,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Only the owner can read and write.
const OWNER_ONLY: u32 = 0o600;
/// A sync that takes longer doubles the distance to the next one. A mounted object store may upload the whole file each time.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// Replaces or creates one of a node's own files.
///
/// # Errors
/// If the file cannot be written.
pub fn replace(name: &Path, content: &[u8]) -> io::Result<()> {
    write_whole(name, content, true)
}

/// Creates one of a node's own files.
///
/// # Errors
/// If the file cannot be written, or [`io::ErrorKind::AlreadyExists`].
pub fn create_new(name: &Path, content: &[u8]) -> io::Result<()> {
    write_whole(name, content, false)
}

/// Where [`replace`] and [`create_new`] write first. The name is fixed, so that the next write reuses what a crash has left.
#[must_use]
pub fn temp_path(name: &Path) -> PathBuf {
    name.with_extension("new")
}

fn write_whole(name: &Path, content: &[u8], overwrite: bool) -> io::Result<()> {
    let temp_path = temp_path(name);
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(OWNER_ONLY).open(&temp_path)?;
    let mut file = AtomicFile {
        name: name.to_owned(),
        temp_path,
        file,
        overwrite,
        unsynced_bytes: 0,
        bytes_per_sync: BYTES_PER_SYNC,
    };
    file.write(content)?;
    file.commit()
}

/// A file that is being written.
#[derive(Debug)]
pub struct AtomicFile {
    name: PathBuf,
    temp_path: PathBuf,
    file: File,
    overwrite: bool,
    unsynced_bytes: u64,
    bytes_per_sync: u64,
}

impl AtomicFile {
    /// Starts a file that gets the name `name` when it is complete. Its temporary name is unique, so the directory may be shared.
    ///
    /// # Errors
    /// If the file cannot be created, or if `name` exists and `overwrite` is false.
    pub fn create(name: &Path, overwrite: bool) -> io::Result<Self> {
        if !overwrite && name.symlink_metadata().is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file_name = name.file_name().ok_or(io::ErrorKind::InvalidInput)?;
        let mut temp_path = OsString::from(".");
        temp_path.push(file_name);
        temp_path.push(format!(".{}.partial", std::process::id()));
        let temp_path = parent_dir(name).join(temp_path);
        let file = OpenOptions::new().write(true).create_new(true).mode(OWNER_ONLY).open(&temp_path)?;
        Ok(Self {
            name: name.to_owned(),
            temp_path,
            file,
            overwrite,
            unsynced_bytes: 0,
            bytes_per_sync: BYTES_PER_SYNC,
        })
    }

    /// Appends `bytes`. A large file is synced as it grows, so that a node on the same disk does not wait behind one long sync.
    ///
    /// # Errors
    /// If the write or a sync fails.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.unsynced_bytes += bytes.len() as u64;
        if self.unsynced_bytes >= self.bytes_per_sync {
            let began = Instant::now();
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
            self.bytes_per_sync *= if began.elapsed() > SLOW_SYNC { 2 } else { 1 };
        }
        Ok(())
    }

    /// Syncs the file to disk and gives it its name.
    ///
    /// # Errors
    /// If the sync or the rename fails, or if `name` has been created in the meantime and `overwrite` is false.
    pub fn commit(self) -> io::Result<()> {
        self.file.sync_all()?;
        if self.overwrite {
            fs::rename(&self.temp_path, &self.name)?;
        } else {
            // Unlike a rename, a hard link never replaces an existing file.
            fs::hard_link(&self.temp_path, &self.name)?;
            fs::remove_file(&self.temp_path)?;
        }
        File::open(parent_dir(&self.name))?.sync_all()
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        // After a commit there is nothing to remove.
        let _ = fs::remove_file(&self.temp_path);
    }
}

fn parent_dir(name: &Path) -> &Path {
    name.parent().filter(|parent_dir| !parent_dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<String> =
            fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn a_file_is_created_atomically_with_owner_only_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let name = dir.path().join("b");
        let mut partial = AtomicFile::create(&name, false).unwrap();
        partial.write(b"abc").unwrap();
        assert!(!name.exists());
        partial.commit().unwrap();
        assert_eq!(names(dir.path()), ["b"]);
        assert_eq!(fs::metadata(&name).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read(&name).unwrap(), b"abc");
    }

    #[test]
    fn a_large_file_is_synced_as_it_grows() {
        let dir = tempfile::tempdir().unwrap();
        let mut partial = AtomicFile::create(&dir.path().join("b"), false).unwrap();
        // This device accepts writes, and rejects syncs.
        partial.file = OpenOptions::new().write(true).open("/dev/null").unwrap();
        partial.write(&vec![0; BYTES_PER_SYNC as usize - 1]).unwrap();
        assert!(partial.write(&[0]).is_err());
    }

    #[test]
    fn an_existing_file_is_replaced_only_on_request_and_atomically() {
        let dir = tempfile::tempdir().unwrap();
        let name = dir.path().join("b");
        fs::write(&name, b"old").unwrap();
        assert_eq!(AtomicFile::create(&name, false).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        let mut given_up = AtomicFile::create(&name, true).unwrap();
        given_up.write(b"half").unwrap();
        drop(given_up);
        assert_eq!((names(dir.path()), fs::read(&name).unwrap()), (vec!["b".to_owned()], b"old".to_vec()));
        let mut partial = AtomicFile::create(&name, true).unwrap();
        partial.write(b"new").unwrap();
        partial.commit().unwrap();
        assert_eq!((names(dir.path()), fs::read(&name).unwrap()), (vec!["b".to_owned()], b"new".to_vec()));
        let late = dir.path().join("late");
        let partial = AtomicFile::create(&late, false).unwrap();
        fs::write(&late, b"other").unwrap();
        assert!(partial.commit().is_err());
        assert_eq!(fs::read(&late).unwrap(), b"other");
    }
}
