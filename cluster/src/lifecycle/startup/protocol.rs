//! Keeps a node out of a running cluster that is too old for it, and records the cluster's protocol version for later starts.

use super::identity::write_identity;
use crate::{
    base::group_ids::PLACEMENT,
    lifecycle::{options::Options, peer_handler::NodeHandler},
    membership::protocol_probe::{Compatibility, UPGRADE_PATH, compatibility},
    state::{apply_placement::placement, shared_state::SharedState},
    storage::{
        checks::ExpectedNode,
        data_dir,
        disk::Disk,
        key,
        layout::Engines,
        metadata::{MetadataRow, StateHeader, StoredIdentity},
        preview,
        start_error::StartError,
        writer::Writer,
    },
    transport::{
        Peers, PeersOptions,
        interface::{NoPresence, Peer},
    },
};
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use rollcall_presence::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, Placement};
use std::{collections::BTreeSet, fs::File, io, path::PathBuf, sync::Arc};
use tokio::{sync::watch, task::spawn_blocking};

/// This file exists once the cluster has reached the oldest supported version. It only saves later starts the check.
fn marker(options: &Options) -> PathBuf {
    options.data_dir.join(format!("store/protocol-{OLDEST_PEER_PROTOCOL}"))
}

/// Fails if a stored member or a node in `cluster.join` runs below the oldest supported version. The store must not be open yet.
pub(super) async fn reject_outdated_cluster(options: &Options) -> Result<(), StartError> {
    if marker(options).exists() {
        return Ok(());
    }
    let own = options.clone();
    // After a panic, opening the store reports the damage.
    let Ok(stored) = spawn_blocking(move || stored_placement(&own)).await else { return Ok(()) };
    let stored = stored?;
    if stored.protocol_version >= OLDEST_PEER_PROTOCOL {
        return Ok(());
    }
    let others = stored.members.iter().filter(|(name, _)| **name != options.node).map(|(_, member)| &member.peer);
    let addresses: BTreeSet<&String> = others.chain(&options.join).collect();
    let peers = PeersOptions {
        tls: options.peer_tls.clone(),
        ..PeersOptions::new(options.peer_listen, options.cluster_keys.clone())
    };
    let me = Peer { name: options.node.clone(), raft_id: 0, generation: 0 };
    let link = Peers::outgoing(peers, me, NodeHandler::new(Arc::new(NoPresence)));
    let link = link.map_err(|error| StartError::Links(error.to_string()))?;
    let cluster_id = stored.is_bootstrapped().then_some(&*stored.cluster_id);
    let mut checks = FuturesUnordered::new();
    for address in addresses {
        checks.push(compatibility(&link, address, cluster_id, options.partitions).map(move |found| (address, found)));
    }
    let mut outdated = None;
    while let Some((address, found)) = checks.next().await {
        match found {
            // The cluster has advanced, or is about to. A node that was left behind must not keep this one out.
            Some(Compatibility::Compatible) => return Ok(()),
            Some(Compatibility::Outdated) => outdated = Some(address),
            // Without a leader, the stored version is the last one known.
            Some(Compatibility::Undecided) if stored.is_bootstrapped() => outdated = Some(address),
            Some(Compatibility::Undecided) | None => {}
        }
    }
    let Some(address) = outdated else { return Ok(()) };
    Err(StartError::Incompatible { address: address.clone(), reason: format!("{UPGRADE_PATH}. No data was changed") })
}

/// The placement in the data directory; the default if it has none. Blocks.
fn stored_placement(options: &Options) -> Result<Placement, StartError> {
    let path = &options.data_dir;
    if !path.join("store/db").exists() {
        return Ok(Placement::default());
    }
    preview::with_states(path, read_placement).or_else(|error| {
        // This recovers the store as the release that wrote it would, or says what is wrong with it. It migrates nothing.
        tracing::debug!(%error, "cannot read a copy of the store");
        let expected = ExpectedNode { node: options.node.clone(), partitions: options.partitions };
        let opened = data_dir::open_with_budget(path, Engines::new(options.cache_bytes), Some(&expected), 0)?;
        let stored = read_placement(&opened.disks.state);
        opened.disks.close();
        stored.map_err(|error| StartError::Corrupt { path: path.clone(), reason: error.to_string() })
    })
}

fn read_placement(states: &Arc<dyn Disk>) -> io::Result<Placement> {
    let Some(header) = states.get(&key::state_header(PLACEMENT))? else { return Ok(Placement::default()) };
    let header = StateHeader::opened(&header).map_err(io::Error::other)?;
    SharedState::new(PLACEMENT, Arc::clone(states), header, 0).with_rows(placement).map_err(io::Error::other)
}

/// Records in the data directory when the cluster reaches the oldest supported version, and then the newest.
pub(super) async fn record_versions(
    mut placement: watch::Receiver<Arc<Placement>>,
    writer: Arc<Writer>,
    identity: StoredIdentity,
    options: Options,
) {
    if placement.wait_for(|placement| placement.protocol_version >= OLDEST_PEER_PROTOCOL).await.is_ok() {
        let marker = marker(&options);
        let _ = spawn_blocking(|| File::create_new(marker)).await;
    }
    for (version, format) in
        [(OLDEST_PEER_PROTOCOL, StoredIdentity::REVERSIBLE), (PROTOCOL_VERSION, StoredIdentity::FINALIZED)]
    {
        if identity.format < format
            && placement.wait_for(|placement| placement.protocol_version >= version).await.is_ok()
        {
            // The writer reports a failed disk itself.
            let _ =
                write_identity(&writer, &StoredIdentity { bootstraps: false, format, ..identity.clone() }, &options)
                    .await;
        }
    }
}

#[cfg(test)]
#[path = "protocol_tests.rs"]
mod tests;
