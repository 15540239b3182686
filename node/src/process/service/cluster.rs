//! The status and administration of the cluster.

use super::NodeService;
use crate::{
    admin::{cluster_top, rebalance, recent_stats},
    base::limits::RETRY_AFTER_MS,
};
use async_trait::async_trait;
use rollcall_api::{
    repair::RepairStatus,
    service::{ClusterService, ServiceError},
    top::ClusterTop,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, Located},
};
use rollcall_presence::{NodeName, UserId};

#[async_trait]
impl ClusterService for NodeService {
    async fn cluster_status(&self) -> ClusterStatus {
        self.view.status(&self.node).await
    }

    async fn cluster_stats(&self) -> ClusterFigures {
        recent_stats::of_cluster(&self.view.reporter).await
    }

    async fn cluster_top(&self) -> Result<ClusterTop, ServiceError> {
        cluster_top::collect(&self.view.reporter).await
    }

    fn cluster_events(&self, limit: usize) -> Result<ClusterEvents, ServiceError> {
        let events = self.admin.events(limit).ok_or(ServiceError::Unavailable {
            why: "this node has no readable copy of the cluster events; query another node",
            after_ms: RETRY_AFTER_MS,
        })?;
        Ok(ClusterEvents { events: events.into_iter().map(Into::into).collect() })
    }

    fn protocol_version(&self) -> u16 {
        self.node.homes.peers().protocol_version()
    }

    async fn locate(&self, user: &UserId) -> Located {
        self.view.locate(&self.node, user).await
    }

    async fn drain(&self, node: &NodeName) -> Result<(), ServiceError> {
        Ok(self.admin.drain(node).await?)
    }

    async fn undrain(&self, node: &NodeName) -> Result<(), ServiceError> {
        Ok(self.admin.undrain(node).await?)
    }

    async fn set_replication(&self, replication: u8) -> Result<(), ServiceError> {
        Ok(self.admin.set_replication(replication).await?)
    }

    async fn rebalance(&self) -> Result<u64, ServiceError> {
        rebalance::start(&self.view.reporter, &self.cluster_status().await).await
    }

    async fn finalize(&self) -> Result<u16, ServiceError> {
        Ok(self.admin.finalize().await?)
    }

    async fn remove(&self, node: &NodeName) -> Result<(), ServiceError> {
        Ok(self.admin.remove(node).await?)
    }

    async fn repair(&self, lost: &[NodeName], dry_run: bool) -> Result<RepairStatus, ServiceError> {
        let mut repair = self.admin.repair(lost, dry_run);
        // It restarts a Raft group, whose tasks must not end up in the runtime of the clients.
        let repair = std::future::poll_fn(|cx| {
            let _in_runtime = self.node.runtime.enter();
            repair.as_mut().poll(cx)
        });
        Ok(repair.await?)
    }
}
