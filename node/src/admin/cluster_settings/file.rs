//! Stores the last report of each other member, so that a member that is down still counts after this node restarts.

use crate::wire::settings::SettingsReport;
use rollcall_presence::codec;
use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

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
    let path = data_dir.join(FILE);
    let temp_path = path.with_extension("new");
    let mut file = File::create(&temp_path)?;
    file.write_all(&codec::encode(&(FORMAT, reports)))?;
    file.sync_all()?;
    fs::rename(&temp_path, path)?;
    File::open(data_dir)?.sync_all()
}
