//! The key files of a node. They are created on the first start, and only their owner can read them.

use rollcall_cluster::atomic_file;
use std::{
    io,
    path::{Path, PathBuf},
};

/// Random bytes of a generated key. The file has two hexadecimal characters for each.
const KEY_BYTES: usize = 32;

/// Why a key cannot be used. A file that was not completely written never gets the key's name.
#[derive(Debug, thiserror::Error)]
#[error("key file {}: {source}", path.display())]
pub struct KeyFileError {
    path: PathBuf,
    source: io::Error,
}

impl KeyFileError {
    /// Whether the file or its directory does not exist. The settings are wrong then, not the machine.
    pub fn is_missing(&self) -> bool {
        self.source.kind() == io::ErrorKind::NotFound
    }
}

/// The content of the key file at `path`. If there is no file, it is created with a new key.
///
/// # Errors
/// [`KeyFileError`] naming the file.
pub fn read_or_create(path: &Path) -> Result<Vec<u8>, KeyFileError> {
    let failed = |source| KeyFileError { path: path.to_owned(), source };
    match std::fs::read(path) {
        Ok(content) => Ok(content),
        Err(error) if error.kind() == io::ErrorKind::NotFound => create(path, &generate(path)?).map_err(failed),
        Err(error) => Err(failed(error)),
    }
}

/// The content of a key file that must exist.
///
/// # Errors
/// [`KeyFileError`] naming the file.
pub fn read(path: &Path) -> Result<Vec<u8>, KeyFileError> {
    std::fs::read(path).map_err(|source| KeyFileError { path: path.to_owned(), source })
}

/// The content of a new key file for `path`.
pub(super) fn generate(path: &Path) -> Result<Vec<u8>, KeyFileError> {
    let mut key = [0u8; KEY_BYTES];
    getrandom::fill(&mut key)
        .map_err(|error| KeyFileError { path: path.to_owned(), source: io::Error::other(error) })?;
    Ok((base16ct::lower::encode_string(&key) + "\n").into_bytes())
}

fn create(path: &Path, content: &[u8]) -> io::Result<Vec<u8>> {
    match atomic_file::create_new(path, content) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        // A key that another process has created in the meantime stays.
        _ => std::fs::read(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_key_is_generated_once_with_owner_only_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("auth.key");
        let stored = read_or_create(&path).unwrap();
        assert_eq!(stored.len(), 65);
        assert!(stored[..64].iter().all(u8::is_ascii_hexdigit));
        assert_eq!(read_or_create(&path).unwrap(), stored);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "nothing half-made is left");
    }
}
