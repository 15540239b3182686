//! Disk usage, lags and gateways for the cluster status: what each node measures, and how the results are combined.

use super::{disk_space, replica_lag, stats_sources::StatsSources};
use crate::{edge::node::Node, wire::gateway_report::GatewayReport};
use rollcall_api::wire::WebhookStatus;
use rollcall_cluster::ReplicaLag;
use rollcall_presence::{NodeName, message_codec};
use std::collections::BTreeMap;

/// The part of a node's report that only the cluster status needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeDetails {
    /// The size of its data directory.
    pub store_bytes: Option<u64>,
    /// The free space on the file system of its store.
    pub disk_available_bytes: Option<u64>,
    /// The size of that file system.
    pub disk_size_bytes: Option<u64>,
    /// The lag of each other node that is up, in the partitions that this node leads.
    pub replica_lag: BTreeMap<NodeName, NodeLag>,
    /// The lag of each webhook in those partitions, s; `None` if it is up to date.
    pub webhooks_behind_s: BTreeMap<String, Option<u64>>,
    /// The replicas that are too far behind it.
    pub lagging: Vec<ReplicaLag>,
    pub gateways: Vec<GatewayReport>,
    /// When the oldest data was deleted that its files may still hold.
    pub unerased_since: Option<u64>,
}
message_codec!(NodeDetails {
    store_bytes,
    disk_available_bytes,
    disk_size_bytes,
    replica_lag,
    webhooks_behind_s,
    lagging,
    gateways,
    unerased_since
});

/// How far the replicas on one node are behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NodeLag {
    /// The age of the oldest committed entry that one of them lacks, ms.
    pub behind_ms: u64,
    /// The committed entries that they lack.
    pub entries: u64,
}
message_codec!(NodeLag { behind_ms, entries });

pub(crate) async fn of(node: &Node, sources: Option<&StatsSources>) -> NodeDetails {
    let peers = node.homes.peers();
    let usage = disk_space::usage(sources.map(|sources| sources.data_dir.clone())).await;
    let lags = replica_lag::stats(peers).into_iter().map(|(name, lag)| {
        (name, NodeLag { behind_ms: u64::try_from(lag.behind.as_millis()).unwrap_or(u64::MAX), entries: lag.entries })
    });
    let webhooks = sources.into_iter().flat_map(|sources| (sources.webhooks)());
    NodeDetails {
        store_bytes: usage.store_bytes,
        disk_available_bytes: usage.disk.map(|disk| disk.available_bytes),
        disk_size_bytes: usage.disk.map(|disk| disk.size_bytes),
        replica_lag: lags.collect(),
        webhooks_behind_s: webhooks.map(|(name, stats)| (name, stats.behind_s)).collect(),
        lagging: replica_lag::lagging(peers),
        gateways: node.gateways.reports(),
        unerased_since: peers.links().replication_stats().unerased_since,
    }
}

/// The details of several nodes.
pub(crate) struct ClusterDetails(pub(super) BTreeMap<NodeName, NodeDetails>);

impl ClusterDetails {
    pub(crate) fn get(&self, node: &NodeName) -> Option<&NodeDetails> {
        self.0.get(node)
    }

    /// How far the replicas on `node` are behind the `leaders`. `None` if there is no leader, or one has sent no details.
    pub(crate) fn replica_lag<'a>(
        &self,
        node: &NodeName,
        leaders: impl Iterator<Item = &'a NodeName>,
    ) -> Option<NodeLag> {
        let mut total: Option<NodeLag> = None;
        for leader in leaders {
            let lag = self.get(leader)?.replica_lag.get(node).copied().unwrap_or_default();
            let total = total.get_or_insert_default();
            total.behind_ms = total.behind_ms.max(lag.behind_ms);
            total.entries += lag.entries;
        }
        total
    }

    /// Each webhook with its worst lag, sorted by name.
    pub(crate) fn webhooks(&self) -> Vec<WebhookStatus> {
        let mut worst: BTreeMap<&String, Option<u64>> = BTreeMap::new();
        for (name, behind_s) in self.0.values().flat_map(|details| &details.webhooks_behind_s) {
            let known = worst.entry(name).or_default();
            *known = (*known).max(*behind_s);
        }
        worst.into_iter().map(|(name, behind_s)| WebhookStatus { name: name.clone(), behind_s }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lags_are_combined_over_all_leaders() {
        let [n1, n2, n3] = ["n1", "n2", "n3"].map(|name| NodeName::new(name).unwrap());
        let details = |behind_ms, calls_behind_s| NodeDetails {
            replica_lag: [(n3.clone(), NodeLag { behind_ms, entries: 10 })].into(),
            webhooks_behind_s: [("calls".to_owned(), calls_behind_s), ("crm".to_owned(), None)].into(),
            ..NodeDetails::default()
        };
        let cluster = ClusterDetails([(n1.clone(), details(900, Some(4))), (n2.clone(), details(300, None))].into());
        let lag = |node: &NodeName, leaders: &[&NodeName]| cluster.replica_lag(node, leaders.iter().copied());
        assert_eq!(lag(&n3, &[&n1, &n2]), Some(NodeLag { behind_ms: 900, entries: 20 }));
        assert_eq!(lag(&n1, &[&n1, &n2]), Some(NodeLag::default()));
        assert_eq!((lag(&n1, &[&n1, &n3]), lag(&n1, &[])), (None, None), "an unknown lag is not zero");
        let webhooks: Vec<_> = cluster.webhooks().into_iter().map(|webhook| (webhook.name, webhook.behind_s)).collect();
        assert_eq!(webhooks, [("calls".to_owned(), Some(4)), ("crm".to_owned(), None)]);
    }
}
