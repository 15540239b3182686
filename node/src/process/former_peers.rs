//! Makes a node that has founded a cluster wait for the members of an earlier one, in case it has only lost its data directory.

use rollcall_cluster::Cluster;
use std::{fs, io, path::Path};

/// Exists until the wait is over, so that a restart does not skip it.
const MARKER: &str = "awaits-former-peers";

/// Waits if that is due. `is_key_given` says whether other nodes may have the cluster key.
pub(super) async fn wait(cluster: &Cluster, data_dir: &Path, is_key_given: bool) -> io::Result<()> {
    let marker = data_dir.join(MARKER);
    if is_key_given && cluster.identity().is_founder {
        fs::write(&marker, "")?;
    }
    if marker.try_exists()? {
        cluster.wait_for_former_peers().await;
        fs::remove_file(marker)?;
    }
    Ok(())
}
