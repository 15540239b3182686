//! Stores the last good key set of each provider in the data directory, as the provider sent it.

use rollcall_api::keys::{Jwks, RemoteKeySet};
use rollcall_cluster::atomic_file;
use rollcall_presence::codec;
use sha2::{Digest, Sha256};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The name of the directory in the data directory.
pub(super) const DIRECTORY: &str = "key-sets";

/// The file of a set. Its name depends on the URL too, so that keys from a URL that is no longer configured are not restored.
pub(super) fn path(directory: &Path, set: &RemoteKeySet) -> PathBuf {
    let hash = Sha256::digest(codec::encode(&(&set.issuer, &set.jwks_url)));
    let name = base16ct::lower::encode_string(&hash[..16]);
    directory.join(name).with_extension("json")
}

/// Reads a set. `None` if the file is missing or damaged.
pub(super) fn read(path: &Path) -> Option<Jwks> {
    let keys = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        read => read.ok().and_then(|document| Jwks::parse(&document).ok()),
    };
    if keys.is_none() {
        tracing::warn!(path = %path.display(), "cannot read a stored key set; waiting for the identity provider");
    }
    keys
}

/// Replaces the file atomically and durably, unless it already has this content.
pub(super) fn write(path: &Path, document: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|stored| stored == document) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    atomic_file::replace(path, document)?;
    // The directory itself may be new.
    path.ancestors().nth(2).map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

/// Removes the files of providers that are no longer configured. If one is configured again later, its old keys must not return.
pub(super) fn remove_others(directory: &Path, sets: &[Arc<RemoteKeySet>]) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let file = entry.path();
        if sets.iter().all(|set| path(directory, set) != file.with_extension("json"))
            && let Err(error) = fs::remove_file(&file)
        {
            tracing::warn!(path = %file.display(), %error, "cannot remove the key set of a former identity provider");
        }
    }
}
