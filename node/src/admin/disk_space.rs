//! Measures the disks of the data directory, and warns before one is full, or if compaction would free much of it.

use rollcall_api::{
    stats::DiskSpace,
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::{CompactionAdvice, DISK_AVAILABLE_MIN_PERCENT, DiskState, FileSystemSpace, aligned_interval};
use std::{
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

/// How often the free space is checked. A check takes microseconds.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The subdirectory that may be a symbolic link to another disk.
const STORE: &str = "store";
/// How long the size of the data directory is waited for. It takes a millisecond.
const USAGE_TIMEOUT: Duration = Duration::from_millis(500);

/// The disk usage of a node. `None` stands for a value that could not be measured.
#[derive(Default)]
pub(crate) struct DiskUsage {
    pub(crate) store_bytes: Option<u64>,
    pub(crate) database_bytes: Option<u64>,
    pub(crate) disk: Option<DiskSpace>,
}

/// Measures a data directory, if there is one. The wait is limited: the disk may hang, and statistics are needed most then.
pub(crate) async fn usage(data_dir: Option<PathBuf>) -> DiskUsage {
    let Some(data_dir) = data_dir else { return DiskUsage::default() };
    let measuring = spawn_blocking(move || DiskUsage {
        store_bytes: used_bytes(&data_dir).ok(),
        database_bytes: Some(rollcall_cluster::database_bytes(&data_dir)).filter(|bytes| *bytes > 0),
        disk: of_store(&data_dir).ok(),
    });
    timeout(USAGE_TIMEOUT, measuring).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// The space on the file system that holds the store.
pub(crate) fn of_store(data_dir: &Path) -> io::Result<DiskSpace> {
    let FileSystemSpace { available_bytes, size_bytes } = FileSystemSpace::of(&data_dir.join(STORE))?;
    Ok(DiskSpace { available_bytes, size_bytes })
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

/// Raises or clears the warning that compaction would halve the database.
fn recommend_compaction(advice: Option<CompactionAdvice>, warnings: &Warnings) {
    match advice {
        Some(CompactionAdvice { compacted_bytes }) => {
            let detail = format!(
                "compaction would shrink the database to about {} MB, at most half of its size: stop the node, run \
                 `rollcall compact`, and start it again",
                compacted_bytes.div_ceil(1_000_000)
            );
            warnings.raise(WarningCode::CompactionRecommended, "node.data_dir", detail);
        }
        None => warnings.clear(WarningCode::CompactionRecommended, "node.data_dir"),
    }
}

/// Keeps the warnings about a nearly full disk and about compaction current, until the task is aborted.
pub(crate) async fn monitor(
    data_dir: PathBuf,
    advice: watch::Receiver<Option<CompactionAdvice>>,
    disk: impl Fn() -> DiskState,
    warnings: Warnings,
) {
    let mut checks = aligned_interval(CHECK_INTERVAL);
    loop {
        checks.tick().await;
        recommend_compaction(*advice.borrow(), &warnings);
        let paths = [data_dir.clone(), data_dir.join(STORE)];
        // On a blocking thread, because the disk may hang.
        let full = spawn_blocking(move || {
            paths.into_iter().find(|path| FileSystemSpace::of(path).is_ok_and(FileSystemSpace::is_nearly_full))
        });
        let DiskState { available_bytes, needed_bytes, .. } = disk();
        match full.await.ok().flatten() {
            Some(path) => {
                let detail = format!(
                    "less than {DISK_AVAILABLE_MIN_PERCENT}% of the disk that holds {} (node.data_dir) is free, and \
                     growth is rejected when it is full: free up space or grow the disk",
                    path.display()
                );
                warnings.raise(WarningCode::DiskNearlyFull, "node.data_dir", detail);
            }
            // On a small disk, merges need more than that share.
            None if available_bytes < needed_bytes + needed_bytes / 2 => {
                let detail = "the disk of node.data_dir has little room for the database to merge its files, and growth is \
                              rejected without it: free up space or grow the disk";
                warnings.raise(WarningCode::DiskNearlyFull, "node.data_dir", detail.to_owned());
            }
            None => warnings.clear(WarningCode::DiskNearlyFull, "node.data_dir"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_warning_about_compaction_follows_the_advice() {
        let (dir, warnings) = (tempfile::tempdir().unwrap(), Warnings::default());
        let advice = watch::Sender::new(Some(CompactionAdvice { compacted_bytes: 700_000_000 }));
        tokio::spawn(monitor(dir.path().to_owned(), advice.subscribe(), DiskState::default, warnings.clone()));
        let this = rollcall_presence::NodeName::new("n1").unwrap();
        let until = async |is_raised: bool| {
            let is_advice = |w: &rollcall_api::warnings::Warning| {
                w.code == "compaction_recommended" && w.detail.contains("about 700 MB")
            };
            while warnings.list(&this).iter().any(is_advice) != is_raised {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), until(true)).await.unwrap();
        advice.send_replace(None);
        tokio::time::timeout(Duration::from_secs(30), until(false)).await.unwrap();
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
