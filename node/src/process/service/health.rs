//! The readiness, metrics and memory of this node.

use super::NodeService;
use crate::{admin::backups::awaited_restore, base::limits::RETRY_AFTER_MS, edge::node::admission::AWAITS_UPGRADE};
use futures::future::BoxFuture;
use rollcall_api::{
    SocketMemory,
    service::{HealthService, ServiceError},
    stats::NodeStats,
};
use rollcall_cluster::{Pressure, Role};
use rollcall_presence::MemberState;

const SUSPENDED: &str = "this node has founded a second cluster, and lacks the data of the one that it belonged to";

impl HealthService for NodeService {
    fn admit_client(&self) -> Result<(), ServiceError> {
        if self.node.admission.awaits_upgrade() {
            return Err(ServiceError::Unavailable { why: AWAITS_UPGRADE, after_ms: RETRY_AFTER_MS });
        }
        if self.node.homes.peers().links().is_suspended() {
            return Err(ServiceError::Unavailable { why: SUSPENDED, after_ms: RETRY_AFTER_MS });
        }
        awaited_restore::admit_client(&self.node)
    }

    fn stats(&self) -> BoxFuture<'_, NodeStats> {
        Box::pin(async move {
            NodeStats {
                webhooks: self.webhooks.stats(&self.node.homes, self.node.clock.unix_ms()),
                certificate_expiry_s: self.certificates.expiry_s(),
                ..self.view.stats(&self.node).await
            }
        })
    }

    fn ready(&self) -> BoxFuture<'_, Result<(), &'static str>> {
        Box::pin(async move {
            self.node.admission.set_probed();
            let homes = &self.node.homes;
            if homes.peers().links().is_removed() {
                return Err("this node was removed from the cluster");
            }
            if self.node.admission.awaits_upgrade() {
                return Err(AWAITS_UPGRADE);
            }
            self.node.admission.admit_request().map_err(|_| "this node is starting")?;
            if homes.peers().links().is_suspended() {
                return Err(SUSPENDED);
            }
            if !*homes.peers().links().reaches_majority().borrow() {
                return Err("this node cannot reach a majority of the cluster");
            }
            let placement = homes.peers().placement();
            match placement.members.get(homes.peers().this().node.as_str()).map(|member| member.state) {
                Some(MemberState::Up) => {}
                None if placement.members.is_empty() => {}
                Some(MemberState::Draining | MemberState::Drained | MemberState::Removing) => {
                    return Err("this node is draining");
                }
                Some(MemberState::Joining | MemberState::Down(_)) | None => {
                    return Err("this node is joining the cluster");
                }
            }
            // Partitions without a home do not count here: the other nodes find no home for them either, so sending clients there would not
            // help.
            let led = homes.partitions().iter().any(|p| !matches!(p.role(), Role::Follower { leader: None }));
            if led { Ok(()) } else { Err("no partition has a leader") }
        })
    }

    fn has_caught_up(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.view.has_caught_up(&self.node).await })
    }

    fn socket_memory(&self) -> SocketMemory {
        match self.node.homes.peers().links().socket_pressure() {
            Pressure::Normal => SocketMemory::Ample,
            Pressure::High => SocketMemory::Low,
            Pressure::Full | Pressure::Exhausted => SocketMemory::Full,
        }
    }

    fn is_low_on_memory(&self) -> bool {
        let links = self.node.homes.peers().links();
        links.memory().pressure() != Pressure::Normal || links.socket_pressure() != Pressure::Normal
    }

    fn is_out_of_memory(&self) -> bool {
        self.node.admit_growth(true).is_err()
    }
}
