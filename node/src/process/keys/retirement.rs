//! Retires the keys that a node has generated, once its settings have replaced them.
//!
//! A start without those settings would otherwise accept the old key again. The key's file stays, because a setting may name it later.
//! A marker next to it has the key's hash, so that another key in that file is not retired.

use super::key_file::{self, KeyFileError};
use rollcall_cluster::atomic_file;
use rollcall_config::Settings;
use sha2::{Digest as _, Sha256};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::OnceLock,
};

/// The generated keys of a data directory: the name of each, and the setting that can name it.
const TOKEN_KEY: (&str, &str) = ("auth.key", "auth.key_file");
const CLUSTER_KEY: (&str, &str) = ("cluster.key", "cluster.key_file");

fn marker_of(file: &Path) -> PathBuf {
    file.with_extension("retired")
}

fn hash(key: &[u8]) -> Vec<u8> {
    base16ct::lower::encode_string(&Sha256::digest(key.trim_ascii())).into_bytes()
}

fn is_retired(file: &Path) -> bool {
    fs::read(marker_of(file)).is_ok_and(|marked| fs::read(file).is_ok_and(|key| hash(&key) == marked))
}

/// Each generated key, and the files of the keys that the settings accept instead. Without any, the generated key is the default.
fn named_instead(settings: &Settings) -> [((&'static str, &'static str), Vec<&PathBuf>); 2] {
    let (auth, cluster) = (&settings.auth, &settings.cluster);
    let cluster_keys = cluster.key_file.iter().flat_map(|file| [file].into_iter().chain(&cluster.old_key_file));
    [
        (TOKEN_KEY, auth.key_file.iter().chain(auth.keys.iter().map(|key| &key.file)).collect()),
        (CLUSTER_KEY, cluster_keys.collect()),
    ]
}

/// The `key` that was read from the generated `file`, which no setting names. If that is retired, a key that nobody has.
///
/// # Errors
/// The system has no randomness.
pub(crate) fn unless_retired(file: &Path, key: Vec<u8>) -> Result<Vec<u8>, KeyFileError> {
    /// The same at every reload.
    static SUBSTITUTE: OnceLock<Vec<u8>> = OnceLock::new();
    if !is_retired(file) {
        return Ok(key);
    }
    let random = key_file::generate(file)?;
    Ok(SUBSTITUTE.get_or_init(|| random).clone())
}

/// A warning for each retired key that the settings would use by default.
pub(crate) fn warnings(settings: &Settings) -> Vec<String> {
    let by_default = named_instead(settings).into_iter().filter(|(_, named)| named.is_empty());
    let files = by_default.map(|((name, setting), _)| (settings.node.data_dir.join(name), setting));
    let warning = |(file, setting): (PathBuf, _)| {
        format!(
            "the generated key {} is not accepted, because other keys have replaced it, and the settings name none: restore the \
             settings, name that file in {setting}, or delete it to generate a new key",
            file.display()
        )
    };
    files.filter(|(file, _)| is_retired(file)).map(warning).collect()
}

/// Records which generated keys the settings in effect have replaced. The node must hold the lock of its data directory. A failure is only
/// logged, because a node must also start on a full disk.
pub(crate) fn record(settings: &Settings) {
    for ((name, _), named) in named_instead(settings).into_iter().filter(|(_, named)| !named.is_empty()) {
        let file = settings.node.data_dir.join(name);
        if let Err(error) = record_one(&file, &named) {
            tracing::warn!(%error, "cannot record whether {} is retired; delete it if it is no longer used", file.display());
        }
    }
}

fn record_one(file: &Path, named: &[&PathBuf]) -> io::Result<()> {
    let Ok(generated) = fs::read(file).map(|key| hash(&key)) else { return Ok(()) };
    let is_named = named.iter().any(|other| fs::read(other).is_ok_and(|key| hash(&key) == generated));
    match (is_named, is_retired(file)) {
        (true, true) => fs::remove_file(marker_of(file)),
        (false, false) => atomic_file::replace(&marker_of(file), &generated),
        _ => Ok(()),
    }
}
