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
use rollcall_presence::{UserId, partition_of};
use rollcall_testkit::{cluster::TestCluster, time::until};
use std::sync::Arc;
use tokio::time::Instant;

/// No token is verified, but nodes compare their keys.
const SIGNING_KEY: &[u8] = b"the-signing-key-of-all-three-nodes";

/// Nodes are counted from 0 here, and from 1 in `cluster`.
pub struct WholeNodes {
    pub cluster: TestCluster,
    nodes: Vec<Option<(NodeCore, NodeService)>>,
}

impl WholeNodes {
    /// Three nodes that have formed a cluster.
    pub async fn new() -> Self {
        Self::with_grace(2_000).await
    }

    pub async fn with_grace(grace_ms: u64) -> Self {
        let (cluster, mut nodes, began) = (TestCluster::new(PARTITIONS), Vec::new(), Instant::now());
        for n in 1..=3 {
            let options = cluster.options(n, if n == 1 { &[] } else { &[1] });
            let mut settings = Settings::default();
            settings.node.data_dir.clone_from(&options.data_dir);
            settings.presence.grace_ms = grace_ms;
            let keys = Keys::load(&settings.auth, Some(SIGNING_KEY)).unwrap();
            let clock = Arc::new(move || began.elapsed().as_millis() as u64);
            let instruments = Instruments { observer: None, monotonic_clock: Some(clock) };
            let core =
                NodeCore::start(&settings, options, keys, cluster.environment(n, &[]), instruments).await.unwrap();
            cluster.adopt(n, core.cluster());
            core.wait_ready().await.unwrap();
            core.admit_clients();
            let service = core.service();
            nodes.push(Some((core, service)));
        }
        cluster.settled(3, 3, 0).await;
        cluster.until_placement_voters(3).await;
        until("leaders are even", || cluster.led().into_values().eq([2; 3])).await;
        Self { cluster, nodes }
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
