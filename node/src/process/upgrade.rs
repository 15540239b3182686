//! What a node does about an upgrade that is not complete: it rejects clients while its data is too old, and raises warnings.

use crate::edge::node::Node;
use rollcall_api::warnings::{WarningCode, Warnings};
use rollcall_cluster::{Cluster, UPGRADE_ADVICE, aligned_sleep, spawn_boxed, spawn_supervised};
use rollcall_presence::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, Placement};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Makes `node` reject clients for as long as the cluster awaits an upgrade, which also pauses its grace periods. Returns the task that
/// maintains that, and the warnings.
pub(super) fn monitor(cluster: &Arc<Cluster>, node: &Arc<Node>) -> JoinHandle<()> {
    node.admission.set_awaits_upgrade(*cluster.awaits_upgrade().borrow());
    let (cluster, node) = (cluster.clone(), node.clone());
    spawn_supervised("monitoring the upgrade", move || run(cluster.clone(), node.clone()))
}

async fn run(cluster: Arc<Cluster>, node: Arc<Node>) {
    let mut awaits_upgrade = cluster.awaits_upgrade();
    loop {
        node.admission.set_awaits_upgrade(*awaits_upgrade.borrow_and_update());
        tokio::select! {
            Ok(()) = awaits_upgrade.changed() => {}
            () = aligned_sleep(CHECK_INTERVAL) => update_warnings(&cluster, &node.warnings),
        }
    }
}

fn update_warnings(cluster: &Cluster, warnings: &Warnings) {
    const CODE: WarningCode = WarningCode::UpgradeNotFinalized;
    const QUORUM: &str = "quorum";
    const MEMBERS: &str = "members";
    // A new member has no old data. It only passes through old versions while it replays the placement's log.
    if *cluster.awaits_upgrade().borrow() && !cluster.identity().is_first_start && !cluster.is_removed() {
        let detail = format!(
            "this node serves no clients until a quorum runs protocol version {OLDEST_PEER_PROTOCOL}, which cannot be undone. Take a \
             backup, stop the other members, upgrade them and start them again. If they are upgraded, read this node's log; see docs/operations/upgrade.md"
        );
        warnings.raise(CODE, QUORUM, detail);
    } else {
        warnings.clear(CODE, QUORUM);
    }
    let earlier = cluster.earlier_releases();
    if earlier.is_empty() {
        return warnings.clear(CODE, MEMBERS);
    }
    let names = earlier.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
    warnings.raise_about(CODE, MEMBERS, format!("Rollcall 0.6.0 or older runs on {names}: {UPGRADE_ADVICE}"), earlier);
}

/// Waits until the cluster runs a supported protocol version. A single node also waits for its registration, which completes its upgrade.
pub(super) async fn wait_for_protocol(cluster: &Cluster) {
    let generation = cluster.identity().generation;
    let is_settled = |Placement { protocol_version, members, .. }: &Placement| {
        *protocol_version >= OLDEST_PEER_PROTOCOL
            && (members.len() > 1 || members.values().all(|only| only.generation == generation))
    };
    let _ = cluster.placement().wait_for(|placement| is_settled(placement)).await;
}

/// Raises a warning if this node holds the cluster at the previous protocol version. Returns the task that clears it.
pub(super) fn warn_until_finalized(cluster: &Cluster, warnings: &Warnings) -> Option<JoinHandle<()>> {
    const SETTING: &str = "cluster.auto_finalize";
    let (mut placement, warnings) = (cluster.placement(), warnings.clone());
    // The setting does not hold back the rise to the oldest supported version.
    if placement.borrow().protocol_version.max(OLDEST_PEER_PROTOCOL) >= PROTOCOL_VERSION {
        return None;
    }
    let detail = format!(
        "{SETTING} is false, so the cluster stays at protocol version {OLDEST_PEER_PROTOCOL}. Run `rollcall finalize` once all nodes \
         are upgraded; they cannot be rolled back afterward"
    );
    warnings.raise(WarningCode::UpgradeNotFinalized, SETTING, detail);
    Some(spawn_boxed(async move {
        let _ = placement.wait_for(|placement| placement.protocol_version >= PROTOCOL_VERSION).await;
        warnings.clear(WarningCode::UpgradeNotFinalized, SETTING);
    }))
}
