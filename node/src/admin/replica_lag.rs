//! Reports replicas that are behind their leaders.
//!
//! Each leader knows only its own partitions. It raises a warning without numbers, for its log and its metrics. The cluster status replaces
//! these warnings with one for each lagging node, with the progress that all leaders report.

use crate::{edge::node::Node, routing::peers::PeerNodes};
use rollcall_api::{
    stats::LagStats,
    warnings::{Warning, WarningCode},
};
use rollcall_cluster::{ReplicaLag, aligned_sleep};
use rollcall_presence::NodeName;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// A replica that is further behind is reported, s: longer than a failover or a quick restart keeps it behind.
const LAGGING_S: u64 = 5;
/// How often a node updates its own warnings: a fraction of [`LAGGING_S`].
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The lag of the replicas of the partitions that this node leads. Nodes that are down are left out: they are reported as that.
fn measured(peers: &PeerNodes) -> impl Iterator<Item = ReplicaLag> + use<> {
    let placement = peers.placement();
    let lags = peers.links().replication_stats().lags.into_iter();
    lags.filter(move |lag| placement.members.get(&lag.node).is_some_and(|member| !member.is_down()))
}

/// The replicas that are too far behind this node.
pub(crate) fn lagging(peers: &PeerNodes) -> Vec<ReplicaLag> {
    measured(peers).filter(|lag| lag.behind_ms > LAGGING_S * 1_000).collect()
}

/// The lag of each node, for the metrics.
pub(crate) fn stats(peers: &PeerNodes) -> BTreeMap<NodeName, LagStats> {
    let mut nodes: BTreeMap<NodeName, LagStats> = BTreeMap::new();
    for lag in measured(peers) {
        let node = nodes.entry(lag.node).or_default();
        node.behind = node.behind.max(Duration::from_millis(lag.behind_ms));
        node.entries += lag.entries;
    }
    nodes
}

/// Keeps this node's warnings current, until the task is aborted.
pub(crate) async fn monitor(node: Arc<Node>) {
    loop {
        aligned_sleep(CHECK_INTERVAL).await;
        let lagging = by_node(lagging(node.homes.peers()));
        node.warnings.retain(WarningCode::ReplicaLagging, |raised| lagging.keys().any(|name| name.as_str() == raised));
        for name in lagging.keys() {
            let detail =
                format!("replicas on {name} are over {LAGGING_S} s behind; `rollcall status` shows their progress");
            node.warnings.raise_about(WarningCode::ReplicaLagging, name.as_str(), detail, vec![name.clone()]);
        }
    }
}

fn by_node(lags: impl IntoIterator<Item = ReplicaLag>) -> BTreeMap<NodeName, Vec<ReplicaLag>> {
    let mut nodes: BTreeMap<NodeName, Vec<ReplicaLag>> = BTreeMap::new();
    for lag in lags {
        nodes.entry(lag.node.clone()).or_default().push(lag);
    }
    nodes
}

/// One warning for each node among the `lagging` replicas of all leaders.
pub(crate) fn warnings(lagging: impl IntoIterator<Item = ReplicaLag>) -> impl Iterator<Item = Warning> {
    by_node(lagging).into_iter().map(|(node, lags)| Warning {
        code: WarningCode::ReplicaLagging.name().to_owned(),
        detail: progress(&node, &lags),
        nodes: vec![node],
    })
}

/// Removes the warning that the replicas of `node` are behind.
pub(crate) fn drop_warning(warnings: &mut Vec<Warning>, node: &NodeName) {
    warnings.retain(|warning| warning.code != WarningCode::ReplicaLagging.name() || !warning.nodes.contains(node));
}

fn progress(node: &NodeName, lags: &[ReplicaLag]) -> String {
    let counted = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let percents: Vec<usize> = lags.iter().filter_map(|lag| lag.snapshot_percent.map(usize::from)).collect();
    let entries: u64 = lags.iter().filter(|lag| lag.snapshot_percent.is_none()).map(|lag| lag.entries).sum();
    let log = (percents.len() < lags.len()).then(|| format!("{entries} log entries to go"));
    let snapshots = percents.iter().sum::<usize>().checked_div(percents.len());
    let snapshots = snapshots.map(|percent| format!("{percent}% of {} received", counted(percents.len(), "snapshot")));
    format!(
        "{node} is up to {} s behind in {}: {}. Do not stop another node until it has caught up",
        lags.iter().map(|lag| lag.behind_ms / 1_000).max().unwrap_or(0),
        counted(lags.len(), "partition"),
        log.into_iter().chain(snapshots).collect::<Vec<_>>().join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_one_warning_with_the_progress_of_all_its_partitions() {
        let lag = |node: &str, behind_ms, snapshot_percent| ReplicaLag {
            node: NodeName::new(node).unwrap(),
            behind_ms,
            entries: 100,
            snapshot_percent,
        };
        let lags =
            [lag("n2", 6_000, None), lag("n3", 7_000, Some(9)), lag("n2", 9_500, None), lag("n2", 6_000, Some(40))];
        let mut remaining = warnings(lags.clone()).collect();
        drop_warning(&mut remaining, &lags[0].node);
        assert!(matches!(&remaining[..], [only] if only.detail.starts_with("n3")), "{remaining:?}");
        let details: Vec<String> = warnings(lags).map(|warning| warning.detail).collect();
        let [n2, n3] = &details[..] else { panic!("{details:?}") };
        assert!(n2.contains("9 s behind in 3 partitions: 200 log entries to go, 40% of 1 snapshot received."), "{n2}");
        assert!(n3.contains("7 s behind in 1 partition: 9% of 1 snapshot received."), "{n3}");
    }
}
