//! `rollcall compact` and `rollcall readmit`, which work on the database of a stopped node.

use crate::process::data_dir;
use clap::Args;
use rollcall_cluster::{
    compact::{self, CompactError, Compacted},
    readmit,
};
use std::{
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Instant,
};

/// Which node's database is compacted.
#[derive(Debug, Args)]
#[command(
    after_help = "Stop the node first, and run the command as the user that the node runs as. It checks every row, and needs free \
     disk space for a copy of the live data. It is safe to interrupt.\n\nExamples:\n  sudo -u rollcall rollcall compact \
     --data-dir /var/lib/rollcall"
)]
pub struct CompactOptions {
    /// Data directory of the stopped node
    #[arg(long, value_name = "DIR", default_value = "rollcall-data")]
    pub data_dir: PathBuf,
}

/// Which old copy is admitted.
#[derive(Debug, Args)]
#[command(
    after_help = "Use this only if most or all nodes were restored from disk snapshots: writes that no remaining copy has are lost. \
     Replace a single such node instead. Run it on every restored node, as the user that the node runs as, and then start all \
     nodes. See docs/operations/disk-snapshots.md.\n\nExamples:\n  sudo -u rollcall rollcall readmit --data-dir /var/lib/rollcall"
)]
pub struct ReadmitOptions {
    /// Data directory of the stopped node
    #[arg(long, value_name = "DIR", default_value = "rollcall-data")]
    pub data_dir: PathBuf,
}

/// Why the command failed.
#[derive(Debug, thiserror::Error)]
pub enum CompactCommandError {
    /// The node could not read the files that this user would create. Nothing was changed.
    #[error("the data in {} belongs to another user (uid {owner}); run the command as that user, for example with `sudo -u`", path.display())]
    OtherOwner {
        /// The data directory.
        path: PathBuf,
        /// The owner of the database.
        owner: u32,
    },
    /// The database was not rewritten.
    #[error(transparent)]
    Compact(#[from] CompactError),
    /// Standard output cannot be written. The command has done its work.
    #[error("standard output: {0}")]
    Output(io::Error),
}

/// Compacts the database, and prints its size before and after.
///
/// # Errors
/// [`CompactCommandError`].
pub fn run(options: &CompactOptions) -> Result<(), CompactCommandError> {
    data_dir::set_private_umask();
    check_owner(&options.data_dir, rustix::process::geteuid().as_raw())?;
    let since = Instant::now();
    let Compacted { before_bytes, after_bytes } = compact::compact(&options.data_dir)?;
    let [before, after] = [before_bytes, after_bytes].map(|bytes| bytes as f64 / 1e6);
    let took = since.elapsed().as_secs_f64();
    writeln!(anstream::stdout(), "compacted the database from {before:.1} MB to {after:.1} MB in {took:.1} s")
        .map_err(CompactCommandError::Output)
}

/// Lets the node start from this directory although it is an old copy.
///
/// # Errors
/// [`CompactCommandError`].
pub fn readmit(options: &ReadmitOptions) -> Result<(), CompactCommandError> {
    data_dir::set_private_umask();
    check_owner(&options.data_dir, rustix::process::geteuid().as_raw())?;
    let node = readmit::readmit(&options.data_dir)?;
    writeln!(anstream::stdout(), "{node} is readmitted; at its next start it waits for all other members")
        .map_err(CompactCommandError::Output)
}

/// Fails if the database belongs to someone other than `user`. A database that cannot be found is reported when it is opened.
fn check_owner(data_dir: &Path, user: u32) -> Result<(), CompactCommandError> {
    match std::fs::metadata(data_dir.join("store/db")).map(|file| file.uid()) {
        Ok(owner) if owner != user => Err(CompactCommandError::OtherOwner { path: data_dir.to_owned(), owner }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_of_a_database_may_compact_it() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("store")).unwrap();
        std::fs::write(dir.path().join("store/db"), "").unwrap();
        let me = rustix::process::geteuid().as_raw();
        assert!(check_owner(dir.path(), me).is_ok());
        assert!(check_owner(dir.path(), me + 1).unwrap_err().to_string().contains("sudo -u"));
    }
}
