//! A node that knows no other one, for tests of its other parts.

use futures::future::BoxFuture;
use rollcall_cluster::LinkError;
use rollcall_node::{
    admin::operations::{Admin, AdminRejection},
    routing::peers::PeerLinks,
};
use rollcall_presence::{ClusterEvent, NodeName, Placement};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// The only node of a cluster: its data cannot be moved anywhere.
pub struct OnlyNode(pub NodeName);

impl Admin for OnlyNode {
    fn drain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>> {
        Box::pin(async move {
            if *node != self.0 {
                return Err(AdminRejection::UnknownNode);
            }
            Err(AdminRejection::Rejected("cannot drain the only node of a cluster: add another node first".into()))
        })
    }

    fn undrain<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>> {
        Box::pin(async move { if *node == self.0 { Ok(()) } else { Err(AdminRejection::UnknownNode) } })
    }

    fn set_replication(&self, _: u8) -> BoxFuture<'_, Result<(), AdminRejection>> {
        Box::pin(async move { Err(AdminRejection::Rejected("this cluster has one node".into())) })
    }

    fn complete_restore(&self) -> BoxFuture<'_, Result<(), AdminRejection>> {
        Box::pin(async move { Ok(()) })
    }

    fn finalize(&self) -> BoxFuture<'_, Result<u16, AdminRejection>> {
        Box::pin(async move { Ok(rollcall_presence::PROTOCOL_VERSION) })
    }

    fn events(&self, _: usize) -> Option<Vec<ClusterEvent>> {
        None
    }

    fn remove<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<(), AdminRejection>> {
        Box::pin(async move {
            if *node == self.0 { Err(AdminRejection::LastReplica) } else { Err(AdminRejection::UnknownNode) }
        })
    }

    fn repair<'a>(
        &'a self,
        _: &'a [NodeName],
        _: bool,
    ) -> BoxFuture<'a, Result<rollcall_api::repair::RepairStatus, AdminRejection>> {
        Box::pin(async move { Err(AdminRejection::Rejected("this cluster has one node, and it is running".into())) })
    }
}

/// The links of a single node: there is no other node to reach, and no cluster to be cut off from.
#[derive(Debug)]
pub struct NoLinks {
    placement: watch::Sender<Arc<Placement>>,
    reaches_majority: watch::Sender<bool>,
}

impl Default for NoLinks {
    fn default() -> Self {
        Self { placement: watch::Sender::default(), reaches_majority: watch::Sender::new(true) }
    }
}

impl PeerLinks for NoLinks {
    fn request<'a>(&'a self, peer: &'a NodeName, _: Vec<u8>, _: Duration) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable(peer.clone()))))
    }

    fn send(&self, _: &NodeName, _: Vec<u8>) -> bool {
        false
    }

    fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.placement.subscribe()
    }

    fn reaches_majority(&self) -> watch::Receiver<bool> {
        self.reaches_majority.subscribe()
    }
}
