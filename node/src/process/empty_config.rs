//! Keeps a node from starting with a configuration file that has lost its settings.
//!
//! With the default limits, the node would delete history for good. With the default data directory, it would create a new cluster. So
//! the data directory records whether the node had settings from a file.

use rollcall_cluster::atomic_file;
use rollcall_config::Loaded;
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The name of the record in the data directory.
const FILE: &str = "config-source";
/// Its content if the node had settings from a file.
const FROM_FILE: &str = "file\n";
/// Its content if the node had no file, or an empty one.
const WITHOUT_FILE: &str = "none\n";

/// Why a node must not start with an empty configuration file. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the configuration file {} is empty, but {evidence}. With the defaults, the node could delete history or create a new cluster. \
     Restore the file. To use the defaults on purpose, put one setting in it, such as `webhooks = []`, or start without --config",
    file.display()
)]
pub struct EmptyConfig {
    file: PathBuf,
    evidence: Evidence,
}

/// What shows that an empty file is a mistake.
#[derive(Debug, thiserror::Error)]
enum Evidence {
    #[error("the node in {} last ran with settings from a file", .0.display())]
    Recorded(PathBuf),
    #[error("the working directory {} is a data directory", .0.display())]
    WorkingDirectory(PathBuf),
}

/// Checks the settings that were `loaded` from `file`. Changes nothing.
///
/// # Errors
/// [`EmptyConfig`].
pub(crate) fn check(file: Option<&Path>, loaded: &Loaded) -> Result<(), EmptyConfig> {
    let Some(file) = file.filter(|_| loaded.is_file_empty) else { return Ok(()) };
    let (data_dir, here) = (&loaded.settings.node.data_dir, env::current_dir().unwrap_or_else(|_| ".".into()));
    let evidence = match (recorded(data_dir).as_deref(), recorded(&here).as_deref()) {
        (Some(FROM_FILE), _) => Evidence::Recorded(data_dir.clone()),
        (_, Some(FROM_FILE)) => Evidence::Recorded(here),
        // As in the container image: the node runs in its data directory, and has never needed the file.
        (Some(WITHOUT_FILE), _) if is_working_directory(data_dir) => return Ok(()),
        _ if here.join("watermark").is_file() => Evidence::WorkingDirectory(here),
        _ => return Ok(()),
    };
    Err(EmptyConfig { file: file.to_owned(), evidence })
}

/// Records whether the node has settings from a file. The node must hold the lock of `data_dir`. A failure is only logged, because a node
/// must also start on a full disk.
pub(crate) fn record(data_dir: &Path, has_file_settings: bool) {
    let content = if has_file_settings { FROM_FILE } else { WITHOUT_FILE };
    // If only the file names the data directory, a systemd service can find the record only in its state directory.
    let state_dir = env::var_os("STATE_DIRECTORY").map(PathBuf::from).filter(|dir| is_working_directory(dir));
    for dir in [data_dir].into_iter().chain(state_dir.as_deref()) {
        let path = dir.join(FILE);
        if recorded(dir).as_deref() != Some(content)
            && let Err(error) = atomic_file::replace(&path, content.as_bytes())
        {
            tracing::warn!(%error, "cannot write {}; make sure that the configuration file is not empty at the next start", path.display());
        }
    }
}

/// `None` for a new directory, and for one that only releases before 0.6.0 have used.
fn recorded(dir: &Path) -> Option<String> {
    fs::read_to_string(dir.join(FILE)).ok()
}

fn is_working_directory(dir: &Path) -> bool {
    matches!((fs::canonicalize(dir), fs::canonicalize(".")), (Ok(dir), Ok(here)) if dir == here)
}
