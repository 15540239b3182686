//! Warns of old copies, diverged members and other clusters, and disconnects the clients of a node that has founded a second cluster.

use crate::{base::limits::RECONNECT_JITTER_MS, edge::node::Node};
use rollcall_api::{
    service::GoodbyeReason,
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::{
    Cluster, DISK_SNAPSHOTS_RUNBOOK as RUNBOOK, ForeignPeer, PeerFindings, aligned_sleep, spawn_supervised,
};
use rollcall_presence::NodeName;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const TWO_CLUSTERS: &str = "see docs/operations/form-a-cluster.md#two-clusters";

/// Starts the task, which runs until it is aborted.
pub(super) fn spawn(cluster: &Arc<Cluster>, node: &Arc<Node>) -> JoinHandle<()> {
    let (cluster, node) = (cluster.clone(), node.clone());
    spawn_supervised("monitoring peers", move || run(cluster.clone(), node.clone()))
}

async fn run(cluster: Arc<Cluster>, node: Arc<Node>) {
    loop {
        let is_suspended = cluster.is_suspended();
        update(&node.warnings, &cluster.peer_findings(), &cluster.identity().node, is_suspended);
        // Repeated, because a connection may have been admitted just before the suspension.
        if is_suspended {
            node.registry.goodbye_all(GoodbyeReason::Isolated, || rand::random_range(0..RECONNECT_JITTER_MS));
        }
        aligned_sleep(CHECK_INTERVAL).await;
    }
}

fn update(warnings: &Warnings, findings: &PeerFindings, this: &NodeName, is_suspended: bool) {
    let diverged = findings.diverged.iter().map(|node| {
        let detail = format!(
            "{node} has exited, because it has committed writes that the cluster has lost. Keep its data directory, and see {RUNBOOK}"
        );
        (node.to_string(), detail, node.clone())
    });
    let conflicting = findings.conflicting.iter().filter(|node| !findings.diverged.contains(node)).map(|node| {
        let detail = format!(
            "{this} and {node} have committed different writes, so they do not replicate to each other. Keep both data \
             directories, and see {RUNBOOK}"
        );
        (node.to_string(), detail, node.clone())
    });
    replace(warnings, WarningCode::Diverged, diverged.chain(conflicting).collect());
    let old_copies = findings.old_copies.iter().map(|node| {
        let detail = format!(
            "{node} has run with an old copy of its data directory before a member could fence it, so acknowledged writes may be \
             lost; see {RUNBOOK}"
        );
        (node.to_string(), detail, node.clone())
    });
    replace(warnings, WarningCode::OldCopy, old_copies.collect());
    let foreign = findings.foreign.iter().map(|ForeignPeer { name, cluster_id, is_caller }| {
        let subject = format!("{name} {cluster_id} {is_caller}");
        if !is_caller {
            let detail =
                format!("the node at the address of {name} belongs to another cluster, {cluster_id}; {TWO_CLUSTERS}");
            return (subject, detail, name.clone());
        }
        let effect = if is_suspended { " and rejects clients" } else { "" };
        let detail =
            format!("cluster {cluster_id} has {this} as a member, but {this} runs without it{effect}; {TWO_CLUSTERS}");
        (subject, detail, this.clone())
    });
    replace(warnings, WarningCode::ForeignCluster, foreign.collect());
}

/// Replaces the warnings with this code. Each has a subject, a detail and the node that it is about.
fn replace(warnings: &Warnings, code: WarningCode, current: Vec<(String, String, NodeName)>) {
    warnings.retain(code, |raised| current.iter().any(|(subject, ..)| subject == raised));
    for (subject, detail, node) in current {
        warnings.raise_about(code, &subject, detail, vec![node]);
    }
}
