//! Keeps a file with the time until which the partitions of this node were alive.
//!
//! When sessions were last seen is only in memory, at the home and its replicas. If all of them lose power, this file remains: users who
//! were online then were online at least until the time in it. It has one number for each partition, and none where no user is online. If
//! the file is missing, only `last_seen` is less exact.

use crate::{base::limits::ALIVE_WRITE_MS, routing::homes::Homes};
use futures::future::join_all;
use rollcall_cluster::atomic_file;
use rollcall_presence::UnixMs;
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::time::MissedTickBehavior;

/// The name of the file in the data directory.
pub const FILE: &str = "alive-until";

/// Until when each partition was alive, by the number of the partition.
pub type AliveUntil = BTreeMap<u16, UnixMs>;

/// Reads the file. Returns nothing if it is missing or damaged.
#[must_use]
pub fn read(path: &Path) -> AliveUntil {
    match fs::read(path).map(|bytes| serde_json::from_slice(&bytes)) {
        Ok(Ok(stored)) => stored,
        Ok(Err(error)) => {
            tracing::warn!(path = %path.display(), %error, "cannot read the alive-until file; last_seen may be less accurate");
            AliveUntil::new()
        }
        Err(_) => AliveUntil::new(),
    }
}

/// Keeps the file up to date. Never returns.
pub async fn run(path: PathBuf, homes: Arc<Homes>) {
    let mut ticks = tokio::time::interval(Duration::from_millis(ALIVE_WRITE_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut stored = AliveUntil::new();
    loop {
        ticks.tick().await;
        let times =
            join_all(homes.partitions().iter().map(|home| async move { (home.id().0, home.alive_until().await) }))
                .await;
        let now: AliveUntil = times.into_iter().filter(|(_, until)| *until > 0).collect();
        if now == stored {
            continue;
        }
        let (path, written) = (path.clone(), now.clone());
        let writing = tokio::task::spawn_blocking(move || write(&path, &written)).await;
        match writing.unwrap_or_else(|panic| Err(io::Error::other(panic))) {
            Ok(()) => stored = now,
            Err(error) => {
                tracing::warn!(%error, "cannot write the alive-until file; last_seen may be less accurate after a power loss")
            }
        }
    }
}

/// Replaces the file in one step.
fn write(path: &Path, stored: &AliveUntil) -> io::Result<()> {
    atomic_file::replace(path, &serde_json::to_vec(stored)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_alive_file_round_trips_and_a_torn_or_missing_one_reads_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        assert_eq!(read(&path), AliveUntil::new());
        let stored = AliveUntil::from([(0, 1_732_400_000_000), (31, 5)]);
        write(&path, &stored).unwrap();
        write(&path, &stored).unwrap();
        assert_eq!(read(&path), stored);
        fs::write(&path, b"{\"0\":17324").unwrap();
        assert_eq!(read(&path), AliveUntil::new());
    }
}
