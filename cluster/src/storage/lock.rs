//! Locks a data directory, so that only one process uses it.

use std::{
    fs::{File, TryLockError},
    io,
    path::Path,
};

/// The lock. The operating system releases it when the process ends, even after a crash.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    file: File,
}

impl DirectoryLock {
    /// Takes the lock; `None` when another process has it.
    ///
    /// # Errors
    /// When the lock file cannot be created.
    pub(crate) fn acquire(path: &Path) -> io::Result<Option<Self>> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self { file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // If this fails, closing the file releases the lock.
        let _ = self.file.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_has_one_holder_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let first = DirectoryLock::acquire(&path).unwrap();
        assert!(first.is_some());
        assert!(DirectoryLock::acquire(&path).unwrap().is_none());
        drop(first);
        assert!(DirectoryLock::acquire(&path).unwrap().is_some());
    }
}
