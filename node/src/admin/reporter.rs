//! Holds what this node's reports are made from, and collects a report from the whole cluster.

use super::{stats_history::StatsHistory, stats_sources::StatsSources};
use crate::{edge::node::Node, wire::peer::PeerRequest};
use futures::{StreamExt, future::join};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Instant,
};

/// How many batches this node's homes have sent to each node.
pub(crate) type BatchCounts = Arc<Mutex<BTreeMap<NodeName, u64>>>;

/// The source of a node's reports.
pub struct Reporter {
    pub(super) node: Arc<Node>,
    pub(super) started: Instant,
    /// The recent statistics of all nodes.
    pub(super) history: StatsHistory,
    /// Set once the server has created its API.
    pub(crate) sources: OnceLock<StatsSources>,
    pub(crate) batches_sent: BatchCounts,
}

impl Reporter {
    pub(crate) fn new(node: Arc<Node>) -> Arc<Self> {
        Arc::new(Self {
            node,
            started: Instant::now(),
            history: StatsHistory::default(),
            sources: OnceLock::new(),
            batches_sent: Arc::default(),
        })
    }

    /// One kind of report from this node, and from the live nodes that respond in time.
    pub(super) async fn collect<R: PeerRequest<Server = Self> + Clone>(
        &self,
        request: R,
    ) -> BTreeMap<NodeName, R::Reply> {
        let peers = self.node.homes.peers();
        let others = peers.request_reports(peers.live().into_iter().skip(1).map(|other| (other.node, request.clone())));
        let (own, others) = join(request.serve(self, peers.this()), others.collect::<Vec<_>>()).await;
        others.into_iter().chain(own.map(|reply| (peers.this().node.clone(), reply))).collect()
    }
}
