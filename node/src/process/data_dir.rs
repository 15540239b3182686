//! Keeps the data directory of a node, or of a local cluster, inaccessible to other OS users of the machine.
//!
//! The directory contains contacts, blocks and histories. New files are created private. Permissions that an earlier version left open are
//! tightened at startup, unless other programs may rely on the access: then a warning says what to do. None of this keeps a node from
//! starting.

use rustix::{fs::Mode, process};
use std::{
    fs::{self, DirBuilder, Metadata, Permissions},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::Path,
};

/// Access for the owner only.
const OWNER_ONLY: u32 = 0o700;
/// The access of the group and of all other OS users.
const GROUP_AND_OTHER: u32 = 0o077;
/// The access of all other OS users, without the group.
const OTHER: u32 = 0o007;
/// The sticky bit: set on directories that several OS users use, such as `/tmp`.
const STICKY_BIT: u32 = 0o1000;

/// The files and directories in a node's data directory.
const NODE_FILES: [&str; 18] = [
    "alive-until",
    "auth.key",
    "auth.retired",
    "awaits-former-peers",
    "check-required",
    "cluster.key",
    "cluster.retired",
    "config-source",
    "duplicate",
    "expects-restore",
    "key-sets",
    "last-heard",
    "lock",
    "member-settings",
    "store",
    "store-size",
    "unrecovered",
    "watermark",
];
/// The extension of a file while it is being written. It replaces the extension that the file has later.
const TEMP_SUFFIX: &str = ".new";
/// A directory that file systems create at their root.
const LOST_AND_FOUND: &str = "lost+found";

/// Makes sure that only the owner can use the files that this process creates from now on, including those created by libraries.
pub fn set_private_umask() {
    let before = process::umask(Mode::RWXG | Mode::RWXO);
    process::umask(before | Mode::RWXG | Mode::RWXO);
}

/// Creates the data directory of a node, or tightens its permissions.
///
/// # Errors
/// The directory does not exist and cannot be created.
pub(crate) fn prepare(path: &Path) -> io::Result<()> {
    let warning = prepare_for(path, is_node_file)?;
    warning.into_iter().for_each(|why| tracing::warn!("{why}"));
    Ok(())
}

/// Checks that `path` is a directory or could become one, and changes nothing. Permissions are not checked, because the node may run
/// under another OS user than the check.
///
/// # Errors
/// `path` or one of its ancestors is not a directory.
pub(crate) fn check(path: &Path) -> io::Result<()> {
    match path.ancestors().find(|ancestor| ancestor.symlink_metadata().is_ok()) {
        Some(existing) if !existing.is_dir() => {
            let why = format!("{} is not a directory: correct node.data_dir", existing.display());
            Err(io::Error::new(io::ErrorKind::NotADirectory, why))
        }
        _ => Ok(()),
    }
}

/// Like [`prepare`], for the directory of a local cluster, which contains the data directories of its nodes. Returns a warning if it stays
/// open.
///
/// # Errors
/// The directory does not exist and cannot be created.
pub fn prepare_cluster(path: &Path) -> io::Result<Option<String>> {
    let is_node = |name: &str| name.strip_prefix('n').is_some_and(|number| number.parse::<u16>().is_ok());
    prepare_for(path, |name| is_node(name) || is_node_file(name))
}

fn is_node_file(name: &str) -> bool {
    let is_temp_file =
        |known: &str| name.strip_suffix(TEMP_SUFFIX) == Some(known.strip_suffix(".key").unwrap_or(known));
    NODE_FILES.iter().any(|known| *known == name || is_temp_file(known))
}

fn prepare_for(path: &Path, is_ours: impl Fn(&str) -> bool) -> io::Result<Option<String>> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    match DirBuilder::new().mode(OWNER_ONLY).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        created => return created.map(|()| None),
    }
    Ok(restrict(path, is_ours).unwrap_or_else(|error| {
        Some(format!(
            "other users of this machine may be able to read {}: {error}; restrict access{}",
            path.display(),
            fs::metadata(path).map_or("", |metadata| chmod_advice(&metadata))
        ))
    }))
}

/// Closes the directory and a node's files in it to other OS users. Returns the reason if the directory stays open.
fn restrict(path: &Path, is_ours: impl Fn(&str) -> bool) -> io::Result<Option<String>> {
    let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let (ours, foreign): (Vec<String>, Vec<String>) =
        names.collect::<io::Result<Vec<_>>>()?.into_iter().partition(|name| is_ours(name));
    let foreign = foreign.into_iter().find(|name| name != LOST_AND_FOUND);
    let warning = restrict_directory(path, foreign.as_deref())?;
    // Operators sometimes share keys on purpose. Keys that other OS users can read cause a warning of their own.
    ours.iter().filter(|name| !name.ends_with(".key")).try_for_each(|name| {
        let path = path.join(name);
        restrict_recursively(&path, fs::metadata(&path)) // not `symlink_metadata`: the database may be a link to another disk
    })?;
    Ok(warning)
}

fn restrict_directory(path: &Path, foreign: Option<&str>) -> io::Result<Option<String>> {
    let metadata = fs::metadata(path)?;
    let (shown, mode) = (path.display(), metadata.mode() & 0o7777);
    if excess_permissions(&metadata) == 0 {
        return Ok(None);
    }
    let why = match foreign {
        _ if !is_own(&metadata) => "is owned by another user".to_owned(),
        _ if mode & STICKY_BIT != 0 => "is a shared directory (sticky bit)".to_owned(),
        Some(name) => format!("contains files that are not Rollcall's ({name})"),
        None => {
            remove_access(path, &metadata)?;
            tracing::info!(
                "tightened the permissions of {shown}, which was accessible to other users of this machine (mode {mode:o})"
            );
            return Ok(None);
        }
    };
    Ok(Some(format!(
        "{shown} is accessible to other users of this machine (mode {mode:o}) and was left unchanged because it \
         {why}: give Rollcall a dedicated directory (node.data_dir), or restrict access{}",
        chmod_advice(&metadata)
    )))
}

/// Restricts access to a file, or a directory with everything in it, if it belongs to this process's user. Does not follow links.
fn restrict_recursively(path: &Path, metadata: io::Result<Metadata>) -> io::Result<()> {
    let metadata = match metadata {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()), // a running node has removed it in the meantime
        metadata => metadata?,
    };
    if metadata.is_symlink() || !is_own(&metadata) {
        return Ok(());
    }
    if metadata.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| {
            let entry = entry?;
            restrict_recursively(&entry.path(), entry.metadata())
        })?;
    }
    if excess_permissions(&metadata) == 0 { Ok(()) } else { remove_access(path, &metadata) }
}

fn remove_access(path: &Path, metadata: &Metadata) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(metadata.mode() & 0o7777 & !GROUP_AND_OTHER))
}

/// Whether the file belongs to this process's user.
pub(crate) fn is_own(metadata: &Metadata) -> bool {
    metadata.uid() == process::geteuid().as_raw()
}

/// The access that others have and should not. A file of another OS user is shared with this process through its group, so the group's
/// access is intended.
pub(crate) fn excess_permissions(metadata: &Metadata) -> u32 {
    metadata.mode() & if is_own(metadata) { GROUP_AND_OTHER } else { OTHER }
}

/// What an operator should do, as the continuation of "restrict access". The advice must not take Rollcall's own access away.
pub(crate) fn chmod_advice(metadata: &Metadata) -> &'static str {
    if is_own(metadata) {
        " to its owner (chmod go-rwx)"
    } else {
        " to its owner and group (chmod o-rwx) after adding Rollcall's user to that group"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{chown, symlink};

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    /// A directory that an earlier version has left open.
    fn open_one(directory_mode: u32) -> (tempfile::TempDir, std::path::PathBuf) {
        let around = tempfile::tempdir().unwrap();
        let path = around.path().join("data");
        fs::create_dir_all(path.join("store")).unwrap();
        for file in ["store/db", "watermark", "lock"] {
            fs::write(path.join(file), "x").unwrap();
            fs::set_permissions(path.join(file), Permissions::from_mode(0o644)).unwrap();
        }
        fs::set_permissions(&path, Permissions::from_mode(directory_mode)).unwrap();
        (around, path)
    }

    #[test]
    fn new_and_existing_data_directories_get_owner_only_permissions() {
        let around = tempfile::tempdir().unwrap();
        let new = around.path().join("a/b/data");
        assert_eq!(prepare_cluster(&new).unwrap(), None);
        assert_eq!(mode(&new), 0o700);
        for open in [0o755, 0o750, 0o2775] {
            let (_around, path) = open_one(open);
            assert_eq!(prepare_cluster(&path).unwrap(), None);
            assert_eq!(mode(&path) & 0o777, 0o700);
            assert_eq!(mode(&path.join("store/db")), 0o600);
        }
    }

    #[test]
    fn a_symlinked_database_also_gets_owner_only_permissions() {
        let (around, path) = open_one(0o755);
        let elsewhere = around.path().join("elsewhere");
        fs::rename(path.join("store"), &elsewhere).unwrap();
        symlink(&elsewhere, path.join("store")).unwrap();
        let foreign = around.path().join("foreign");
        fs::write(&foreign, "x").unwrap();
        fs::set_permissions(&foreign, Permissions::from_mode(0o644)).unwrap();
        symlink(&foreign, elsewhere.join("link")).unwrap();
        assert_eq!(prepare_cluster(&path).unwrap(), None);
        assert_eq!((mode(&elsewhere), mode(&elsewhere.join("db")), mode(&foreign)), (0o700, 0o600, 0o644));
    }

    #[test]
    fn a_shared_directory_keeps_its_mode_with_a_warning_but_the_database_is_made_private() {
        let (_around, path) = open_one(0o755);
        fs::write(path.join("notes.txt"), "x").unwrap();
        let warning_text = prepare_cluster(&path).unwrap().unwrap();
        let says = ["notes.txt", &path.display().to_string(), "chmod go-rwx"];
        assert!(says.iter().all(|word| warning_text.contains(word)), "{warning_text}");
        assert_eq!((mode(&path), mode(&path.join("store/db"))), (0o755, 0o600));
        let (_around, path) = open_one(0o1777);
        assert!(prepare_cluster(&path).unwrap().is_some());
        assert_eq!(mode(&path), 0o1777);
    }

    #[test]
    fn files_owned_by_another_account_keep_their_permissions() {
        let (_around, path) = open_one(0o755);
        if chown(&path, Some(12_345), None).is_err() {
            return rollcall_testkit::skip::not_run("needs root to change the owner of a directory");
        }
        let warning_text = prepare_cluster(&path).unwrap().unwrap();
        assert!(warning_text.contains("chmod o-rwx"), "anything else would lock this account out: {warning_text}");
        assert_eq!(mode(&path), 0o755);
        fs::set_permissions(&path, Permissions::from_mode(0o770)).unwrap();
        assert_eq!(prepare_cluster(&path).unwrap(), None, "its group is how this account gets there");
    }
}
