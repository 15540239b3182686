//! Three complete nodes on a [`TestCluster`], started with the code that starts the server's.

use super::{
    client::Services,
    stage::{PARTITIONS, node_name},
};
use rollcall_api::Keys;
use rollcall_config::Settings;
use rollcall_node::process::{
    serve::{Instruments, NodeCore},
    service::NodeService,
};
use rollcall_presence::{OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, UserId, partition_of};
use rollcall_testkit::{cluster::TestCluster, time::until};
use std::{ops::RangeInclusive, sync::Arc};
use tokio::time::Instant;

/// No token is verified, but nodes compare their keys.
const SIGNING_KEY: &[u8] = b"the-signing-key-of-all-three-nodes";

/// Nodes are counted from 0 here, and from 1 in `cluster`.
pub struct WholeNodes {
    pub cluster: TestCluster,
    nodes: Vec<Option<(NodeCore, NodeService)>>,
    grace_ms: u64,
    began: Instant,
}

impl WholeNodes {
    /// Three nodes that have formed a cluster.
    pub async fn new() -> Self {
        Self::with_grace(2_000).await
    }

    pub async fn with_grace(grace_ms: u64) -> Self {
        Self::of_release(grace_ms, OLDEST_PEER_PROTOCOL..=PROTOCOL_VERSION).await
    }

    /// Three nodes that claim to serve with these protocol versions.
    pub async fn of_release(grace_ms: u64, protocols: RangeInclusive<u16>) -> Self {
        let (cluster, nodes) = (TestCluster::new(PARTITIONS), vec![None, None, None]);
        let mut this = Self { cluster, nodes, grace_ms, began: Instant::now() };
        for index in 0..3 {
            this.start(index, protocols.clone()).await;
        }
        this.cluster.settled(3, 3, 0).await;
        this.cluster.until_placement_voters(3).await;
        until("leaders are even", || this.cluster.led().into_values().eq([2; 3])).await;
        this
    }

    /// Starts a node that does not run.
    pub async fn start(&mut self, index: usize, protocols: RangeInclusive<u16>) {
        let (n, began) = (index as u64 + 1, self.began);
        let options = self.cluster.options_of_release(n, protocols);
        let mut settings = Settings::default();
        settings.node.data_dir.clone_from(&options.data_dir);
        settings.presence.grace_ms = self.grace_ms;
        let keys = Keys::load(&settings.auth, Some(SIGNING_KEY)).unwrap();
        let clock = Arc::new(move || began.elapsed().as_millis() as u64);
        let instruments = Instruments { observer: None, monotonic_clock: Some(clock) };
        let core = NodeCore::start(
            &settings,
            Default::default(),
            options,
            keys,
            self.cluster.environment(n, &[]),
            instruments,
        )
        .await
        .unwrap();
        self.cluster.adopt(n, core.cluster());
        core.wait_ready().await.unwrap();
        core.admit_clients();
        let service = core.service();
        self.nodes[index] = Some((core, service));
    }

    pub fn core(&self, index: usize) -> &NodeCore {
        &self.nodes[index].as_ref().unwrap().0
    }

    /// A user whose home is now node `index`.
    pub fn user_at(&self, index: usize, nth: usize) -> UserId {
        let users = (0..).map(|n| UserId::new(&format!("user{n}")).unwrap());
        let home = |user: &UserId| self.cluster.home(partition_of(user, PARTITIONS)).unwrap().0;
        users.filter(|user| home(user) == node_name(index)).nth(nth).unwrap()
    }

    /// Ends a node without notifying the others.
    pub async fn kill(&mut self, index: usize) {
        self.cluster.network.detach(&node_name(index));
        self.cluster.nodes.lock().unwrap().remove(&(index as u64 + 1));
        self.nodes[index].take().unwrap().0.stop().await;
    }

    pub async fn end(self) {
        for (core, _) in self.nodes.iter().flatten() {
            core.stop().await;
        }
    }
}

impl Services for WholeNodes {
    fn service(&self, at: usize) -> &NodeService {
        &self.nodes[at].as_ref().unwrap().1
    }
}
