//! Stores the last report of each member. After a restart, a member that is down still counts, and so do this node's history limits.

use crate::wire::settings::SettingsReport;
use rollcall_cluster::atomic_file;
use rollcall_presence::codec;
use std::{fs, io, path::Path};

/// The name of the file in the data directory.
const FILE: &str = "member-settings";
/// The first byte of the file: the version of its format.
const FORMAT: u8 = 1;

/// Reads the reports. A missing or damaged file has none: the other nodes send them again.
pub(super) fn read(data_dir: &Path) -> Vec<SettingsReport> {
    let path = data_dir.join(FILE);
    let reports = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
        read => read.ok().and_then(|bytes| codec::decode(bytes.strip_prefix(&[FORMAT])?).ok()),
    };
    reports.unwrap_or_else(|| {
        tracing::warn!(path = %path.display(), "cannot read the stored settings of the other nodes; requesting them again");
        Vec::new()
    })
}

/// Replaces the file atomically and durably.
pub(super) fn write(data_dir: &Path, reports: &[SettingsReport]) -> io::Result<()> {
    atomic_file::replace(&data_dir.join(FILE), &codec::encode(&(FORMAT, reports)))
}
