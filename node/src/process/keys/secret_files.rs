//! The secret files that the settings name, and a warning if other OS users of this machine can use them.

use super::{
    key_file::{self, KeyFileError},
    retirement::unless_retired,
};
use crate::process::data_dir::{chmod_advice, excess_permissions, is_own};
use rollcall_api::CertificateFiles;
use rollcall_config::{Algorithm, Auth, Scope, Settings};
use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Reading and writing: a user that can write a key can replace it.
const READ_WRITE_BITS: u32 = 0o066;
/// Entering a directory. Without it, nothing in the directory can be opened.
const EXECUTE_BITS: u32 = 0o011;

/// The file of the key `local`, if the settings need it.
pub(crate) fn local_key(settings: &Settings) -> Option<PathBuf> {
    match &settings.auth.key_file {
        Some(file) => Some(file.clone()),
        None => settings.auth.keys.is_empty().then(|| settings.node.data_dir.join("auth.key")),
    }
}

/// The key `local`, if the settings need it. `read` reads the generated one.
pub(crate) fn read_local_key(
    settings: &Settings,
    read: fn(&Path) -> Result<Vec<u8>, KeyFileError>,
) -> Result<Option<Vec<u8>>, KeyFileError> {
    let key = |file: PathBuf| match settings.auth.key_file {
        Some(_) => key_file::read(&file),
        None => unless_retired(&file, read(&file)?),
    };
    local_key(settings).map(key).transpose()
}

/// A warning if no key grants `service` or `admin`. The key `local` grants both.
pub(crate) fn no_privileged_key(auth: &Auth) -> Option<&'static str> {
    let has_local_key = auth.key_file.is_some() || auth.keys.is_empty();
    let mut scopes = auth.keys.iter().flat_map(|key| &key.scopes);
    (!has_local_key && scopes.all(|scope| matches!(scope, Scope::User | Scope::Monitor))).then_some(
        "no key grants the scope admin or service, so backends and operators get 403: set scopes = [\"service\"] or [\"admin\"] on \
         a key in auth.keys, or set auth.key_file",
    )
}

/// The certificate for clients. The settings have either both files or none.
pub(crate) fn certificate_files(settings: &Settings) -> Option<CertificateFiles> {
    let (certificate, private_key) = (settings.http.certificate.clone()?, settings.http.private_key.clone()?);
    Some(CertificateFiles { settings: ["http.certificate", "http.private_key"], certificate, private_key })
}

/// Warns of each secret file that other OS users can use. Public keys are not checked.
pub(crate) fn warn_if_exposed(settings: &Settings) {
    let signing = settings.auth.keys.iter().filter(|key| key.algorithm == Algorithm::HS256).map(|key| key.file.clone());
    let cluster_key = settings.cluster.key_file.clone().unwrap_or_else(|| settings.node.data_dir.join("cluster.key"));
    let mut files: Vec<PathBuf> = signing.chain(local_key(settings)).chain([cluster_key]).collect();
    files.extend(settings.cluster.old_key_file.clone());
    files.extend(certificate_files(settings).map(|files| files.private_key));
    files.extend(settings.peer.private_key.clone());
    files.extend(settings.webhooks.iter().map(|webhook| webhook.secret_file.clone()));
    files.sort_unstable();
    files.dedup();
    for file in files {
        // A missing file is reported where it is needed.
        let Ok(metadata) = fs::metadata(&file) else { continue };
        if is_in_private_dir(&file) {
            continue;
        }
        if let Some(why) = exposure_warning(&file, &metadata) {
            tracing::warn!("{why}");
        }
    }
}

/// Whether other OS users cannot enter the directory of `file`.
fn is_in_private_dir(file: &Path) -> bool {
    let dir = fs::canonicalize(file).ok().and_then(|file| fs::metadata(file.parent()?).ok());
    dir.is_some_and(|dir| is_own(&dir) && excess_permissions(&dir) & EXECUTE_BITS == 0)
}

/// The warning about a key file, if other OS users can use it.
fn exposure_warning(file: &Path, metadata: &Metadata) -> Option<String> {
    let (file, mode, how) = (file.display(), metadata.mode() & 0o777, chmod_advice(metadata));
    // By default, Kubernetes mounts a Secret as a file of root that all users can read.
    let secret = if is_own(metadata) { "" } else { "; a Kubernetes Secret needs `defaultMode: 0440` and `fsGroup`" };
    (excess_permissions(metadata) & READ_WRITE_BITS != 0).then(|| {
        format!(
            "the key file {file} can be read or modified by other users of this machine (mode {mode:o}): restrict \
             access{how}{secret}. Rotate the key if it may have been exposed"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs::Permissions,
        os::unix::fs::{PermissionsExt, chown},
    };

    #[test]
    fn a_key_file_in_an_owner_only_directory_counts_as_private() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("auth.key");
        fs::write(&file, "x").unwrap();
        let closed = |mode| {
            fs::set_permissions(dir.path(), Permissions::from_mode(mode)).unwrap();
            is_in_private_dir(&file)
        };
        assert_eq!([closed(0o700), closed(0o711), closed(0o755)], [true, false, false]);
    }

    #[test]
    fn the_permission_advice_for_a_key_file_keeps_it_readable_by_rollcall() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("auth.key");
        let warning = |mode| {
            fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
            exposure_warning(&file, &fs::metadata(&file).unwrap())
        };
        fs::write(&file, "x").unwrap();
        assert_eq!(warning(0o600), None);
        assert!(warning(0o640).unwrap().contains("chmod go-rwx"));
        if chown(&file, Some(12_345), None).is_err() {
            return rollcall_testkit::skip::not_run("needs root to change the owner of a file");
        }
        assert_eq!(warning(0o440), None, "its group is how this account reads it");
        assert!(
            warning(0o644)
                .is_some_and(|warning| warning.contains("chmod o-rwx") && warning.contains("defaultMode: 0440"))
        );
    }
}
