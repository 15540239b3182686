//! The status and administration of the cluster.

use super::NodeService;
use crate::{
    admin::{cluster_top, rebalance, recent_stats},
    base::limits::RETRY_AFTER_MS,
};
use futures::future::BoxFuture;
use rollcall_api::{
    repair::RepairStatus,
    service::{ClusterService, ServiceError, ServiceFuture},
    top::ClusterTop,
    wire::{ClusterEvents, ClusterFigures, ClusterStatus, Located},
};
use rollcall_presence::{NodeName, UserId};

impl ClusterService for NodeService {
    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { self.view.status(&self.node).await })
    }

    fn cluster_stats(&self) -> BoxFuture<'_, ClusterFigures> {
        Box::pin(async move { recent_stats::of_cluster(&self.view.reporter).await })
    }

    fn cluster_top(&self) -> ServiceFuture<'_, ClusterTop> {
        Box::pin(async move { cluster_top::collect(&self.view.reporter).await })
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

    fn locate<'a>(&'a self, user: &'a UserId) -> BoxFuture<'a, Located> {
        Box::pin(async move { self.view.locate(&self.node, user).await })
    }

    fn drain<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { Ok(self.admin.drain(node).await?) })
    }

    fn undrain<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { Ok(self.admin.undrain(node).await?) })
    }

    fn set_replication(&self, replication: u8) -> ServiceFuture<'_, ()> {
        Box::pin(async move { Ok(self.admin.set_replication(replication).await?) })
    }

    fn rebalance(&self) -> ServiceFuture<'_, u64> {
        Box::pin(async move { rebalance::start(&self.view.reporter, &self.cluster_status().await).await })
    }

    fn finalize(&self) -> ServiceFuture<'_, u16> {
        Box::pin(async move { Ok(self.admin.finalize().await?) })
    }

    fn remove<'a>(&'a self, node: &'a NodeName) -> ServiceFuture<'a, ()> {
        Box::pin(async move { Ok(self.admin.remove(node).await?) })
    }

    fn repair<'a>(&'a self, lost: &'a [NodeName], dry_run: bool) -> ServiceFuture<'a, RepairStatus> {
        Box::pin(async move {
            let mut repair = self.admin.repair(lost, dry_run);
            // It restarts a Raft group, whose tasks must not end up in the runtime of the clients.
            let repair = std::future::poll_fn(|cx| {
                let _in_runtime = self.node.runtime.enter();
                repair.as_mut().poll(cx)
            });
            Ok(repair.await?)
        })
    }
}
