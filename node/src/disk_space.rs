//! Measures the disks of the data directory, and warns before one is full. A node exits when a write to its store fails.

use rollcall_api::{
    stats::DiskSpace,
    warnings::{WarningCode, Warnings},
};
use std::{
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{task::spawn_blocking, time::MissedTickBehavior};

/// How often the free space is checked. A check takes microseconds.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A disk is nearly full below this share of free space, which is also where Kubernetes starts to evict pods.
const AVAILABLE_MIN_PERCENT: u64 = 10;
/// A disk with this much free space is not nearly full, however large it is: that lasts for days at 1,000 writes/s.
const AMPLE_BYTES: u64 = 50 << 30;
/// The subdirectory that may be a symbolic link to another disk.
const STORE: &str = "store";

/// The space on the file system that holds `path`.
fn space(path: &Path) -> io::Result<DiskSpace> {
    let system = rustix::fs::statvfs(path)?;
    // As in `df`, blocks that are reserved for root count as neither used nor available.
    let usable = system.f_blocks.saturating_sub(system.f_bfree).saturating_add(system.f_bavail);
    let bytes = |blocks: u64| blocks.saturating_mul(system.f_frsize);
    Ok(DiskSpace { available_bytes: bytes(system.f_bavail), size_bytes: bytes(usable) })
}

fn is_nearly_full(DiskSpace { available_bytes, size_bytes }: DiskSpace) -> bool {
    available_bytes < AMPLE_BYTES.min(size_bytes / 100 * AVAILABLE_MIN_PERCENT)
}

/// The space on the file system that holds the store.
pub(crate) fn of_store(data_dir: &Path) -> io::Result<DiskSpace> {
    space(&data_dir.join(STORE))
}

/// The disk usage of a data directory, including a store that was moved to another disk.
pub(crate) fn used_bytes(data_dir: &Path) -> io::Result<u64> {
    let store = data_dir.join(STORE);
    let linked = if store.is_symlink() { directory_bytes(&store)? } else { 0 };
    Ok(directory_bytes(data_dir)? + linked)
}

fn directory_bytes(directory: &Path) -> io::Result<u64> {
    const BLOCK_BYTES: u64 = 512;
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        // A file may be removed meanwhile.
        let Ok(entry) = entry else { continue };
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += metadata.blocks() * BLOCK_BYTES;
        if metadata.is_dir() {
            bytes += directory_bytes(&entry.path()).unwrap_or(0);
        }
    }
    Ok(bytes)
}

/// Keeps the warning about a nearly full disk current, until the task is aborted.
pub(crate) async fn monitor(data_dir: PathBuf, warnings: Warnings) {
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        checks.tick().await;
        let paths = [data_dir.clone(), data_dir.join(STORE)];
        // On a blocking thread, because the disk may hang.
        let full = spawn_blocking(move || paths.into_iter().find(|path| space(path).is_ok_and(is_nearly_full)));
        match full.await.ok().flatten() {
            Some(path) => {
                let detail = format!(
                    "less than {AVAILABLE_MIN_PERCENT}% of the disk that holds {} (node.data_dir) is free, and \
                     the node exits when it is full: free up space or grow the disk",
                    path.display()
                );
                warnings.raise(WarningCode::DiskNearlyFull, "node.data_dir", detail);
            }
            None => warnings.clear(WarningCode::DiskNearlyFull, "node.data_dir"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_nearly_full_below_a_tenth_unless_that_is_ample() {
        let full = |available_gib: u64, size_gib: u64| {
            is_nearly_full(DiskSpace { available_bytes: available_gib << 30, size_bytes: size_gib << 30 })
        };
        assert_eq!([full(9, 100), full(11, 100), full(49, 4_000), full(51, 4_000)], [true, false, true, false]);
        assert!(!full(0, 0), "some file systems report no size");
    }

    #[test]
    fn a_store_on_another_disk_counts_as_used() {
        let (data, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let incompressible: Vec<u8> =
            (0..1_u32 << 16).flat_map(|n| n.wrapping_mul(0x9e37_79b9).to_le_bytes()).collect();
        std::fs::write(other.path().join("db"), incompressible).unwrap();
        std::os::unix::fs::symlink(other.path(), data.path().join(STORE)).unwrap();
        assert!(used_bytes(data.path()).unwrap() >= 1 << 17);
    }
}
