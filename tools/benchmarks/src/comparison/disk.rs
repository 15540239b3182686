//! The sync rate of the disk, and the space that a directory takes on it.

use std::{fs, io::Write as _, os::unix::fs::MetadataExt as _, path::Path, time::Duration};
use tokio::time::Instant;

/// How much a change takes in the log, more or less.
const WRITTEN_BYTES: usize = 256;

/// How often this disk appends a few bytes durably, one after the other.
pub(super) fn syncs_per_s(time: Duration) -> f64 {
    let mut file = tempfile::tempfile().expect("a file");
    let (begun, mut count) = (Instant::now(), 0);
    while begun.elapsed() < time {
        file.write_all(&[1; WRITTEN_BYTES]).and_then(|()| file.sync_data()).expect("a disk");
        count += 1;
    }
    f64::from(count) / begun.elapsed().as_secs_f64()
}

/// What the files below a folder take on the disk.
pub(super) fn taken_kib(folder: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(folder) else { return 0 };
    let of = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => taken_kib(&entry.path()),
        Ok(metadata) => metadata.blocks() / 2,
        // Files come and go while a node runs.
        Err(_) => 0,
    };
    entries.flatten().map(of).sum()
}
