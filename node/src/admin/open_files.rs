//! Fits the number of connections to the number of files that this process may open, since each connection needs one.
//!
//! Raises the soft limit to the hard limit, and leaves some files for the node itself. If the system rejects, the soft limit applies.

use parking_lot::Mutex;
use rollcall_config::Limits;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::{Duration, Instant};

/// Files that are kept for the node itself if there are enough: for the store, links to other nodes, and the operators' address.
const RESERVED_FILES: u64 = 1_024;
/// `OPEN_MAX` of macOS, which may reject its unlimited hard limit as a soft limit. Its default soft limit is only 256.
const MACOS_OPEN_MAX: u64 = 10_240;

/// The directory with an entry for each open file.
const DESCRIPTORS: &str = "/proc/self/fd";
/// How long a listing of that directory is reused. Its cost grows with the number of connections, and anyone may request the metrics.
const LISTING_MAX_AGE: Duration = Duration::from_secs(60);

/// How many files this process has open; `None` if the system does not report that.
pub(crate) async fn count() -> Option<u64> {
    static LISTED: Mutex<Option<(Instant, u64)>> = Mutex::new(None);
    let list = || {
        let mut listed = LISTED.lock();
        if listed.is_none_or(|(at, _)| at.elapsed() >= LISTING_MAX_AGE) {
            *listed = Some((Instant::now(), std::fs::read_dir(DESCRIPTORS).ok()?.count() as u64));
        }
        listed.map(|(_, count)| count)
    };
    // Since Linux 6.2, the size of the directory is the number of its entries.
    match std::fs::metadata(DESCRIPTORS).ok()?.len() {
        0 => tokio::task::spawn_blocking(list).await.ok()?,
        count => Some(count),
    }
}

/// Raises the limit as far as the system allows. Returns the new limit.
pub fn raise() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if setrlimit(Resource::Nofile, raised).is_err() && current_limit() < MACOS_OPEN_MAX {
        // If this is rejected too, the soft limit stays, and is returned.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(MACOS_OPEN_MAX), ..limit });
    }
    current_limit()
}

/// How many files this process may open now.
pub(crate) fn current_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Raises the limit, and lowers `limits.connections` if there are not enough files. Otherwise clients could use up the files that the
/// store and other nodes need. Returns how many sockets clients may have for any purpose.
pub(crate) fn fit(limits: &mut Limits) -> u32 {
    let files = raise();
    let sockets = for_clients(files);
    let (fit, configured) = (rollcall_api::max_streams(sockets), limits.connections);
    if fit < configured {
        tracing::info!(
            "the open file limit of {files} allows {fit} clients, not {configured} (limits.connections); raise it if \
             you expect more (ulimit -n, or LimitNOFILE in systemd)"
        );
        limits.connections = fit;
    }
    sockets
}

/// How many of `files` clients may use.
fn for_clients(files: u64) -> u32 {
    u32::try_from(files - RESERVED_FILES.min(files / 4)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_is_raised_to_the_hard_limit() {
        let raised = raise();
        match getrlimit(Resource::Nofile).maximum {
            Some(hard) => assert_eq!(raised, hard),
            None => assert!(raised >= MACOS_OPEN_MAX, "{raised}"),
        }
    }

    #[test]
    fn clients_leave_files_for_the_node_and_streams_leave_some_for_requests() {
        for (files, sockets, streams) in [(1_024, 768, 384), (1 << 20, (1 << 20) - 1_024, (1 << 20) - 2_048)] {
            assert_eq!((for_clients(files), rollcall_api::max_streams(for_clients(files))), (sockets, streams));
        }
        assert_eq!(for_clients(u64::MAX), u32::MAX);
    }
}
