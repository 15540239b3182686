//! Makes this node instance known to the cluster: bootstraps the cluster, or announces the start until the placement names it.
//!
//! This runs in the background while the groups of this node run, so that the nodes of a cluster that starts as a whole do not wait for
//! each other.

use super::{
    address_book::AddressBook,
    admin::Admin,
    admission::{Admission, Join},
    call::call_address,
    duplicates::DuplicateMonitor,
    join_reply::JoinRejection,
    leader_client::LeaderClient,
    local_node::LocalNode,
    placement_writer::PlacementWriter,
    quorum_contact::Contact,
    removal::Removal,
};
use crate::base::limits::{JOIN_BACKOFF_MS, LEADER_REQUEST_TIMEOUT_MS, REDISCOVER_AFTER_MS};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{JoiningNode, Placement, PlacementCommand, ZoneName};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

enum AnnounceOutcome {
    /// A member knows this node's address.
    Accepted,
    /// This node is not a member anymore.
    Removed,
    /// No member has accepted it.
    Pending,
}

/// The settings with which this node bootstraps a cluster.
#[derive(Clone, Copy)]
pub(crate) struct NewCluster {
    pub(crate) replication: u8,
    /// Whether the cluster rejects clients until a restore is complete.
    pub(crate) await_restore: bool,
}

/// Keeps this node's entry in the placement up to date.
pub(super) struct Registration {
    pub(super) node: Arc<LocalNode>,
    pub(super) contact: Arc<Contact>,
    pub(super) removal: Arc<Removal>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) client: Arc<LeaderClient>,
    pub(super) admin: Arc<Admin>,
    pub(super) duplicates: Arc<DuplicateMonitor>,
    /// The addresses in `cluster.join`.
    pub(super) join: Vec<String>,
    pub(super) zone: Option<ZoneName>,
    /// The cluster that this node bootstraps, if it does.
    pub(super) new_cluster: Option<NewCluster>,
}

impl Registration {
    /// Registers this incarnation, and keeps it registered until the node is removed.
    pub(super) async fn run(self) {
        let mut placement = self.node.placement();
        let mut pause_ms = JOIN_BACKOFF_MS.0;
        let mut last_contact = Instant::now();
        let (mut is_address_known, mut lacks_join) = (false, self.join.is_empty());
        loop {
            let now = placement.borrow_and_update().clone();
            if now.members.len() > 1 && std::mem::take(&mut lacks_join) {
                tracing::warn!(
                    "this node has peers, but no cluster.join. If it loses its data directory, it founds a second, empty cluster: \
                     set cluster.join to the peer addresses of the members"
                );
            }
            if let Some(new_cluster) = self.new_cluster
                && !now.is_bootstrapped()
            {
                self.bootstrap(new_cluster).await;
            } else if !self.node.is_registered(&now)
                || last_contact.elapsed() > Duration::from_millis(REDISCOVER_AFTER_MS)
            {
                if !is_address_known && self.duplicates.exit_if_previous_address_is_in_use(&now).await {
                    return;
                }
                match self.announce(pause_ms > JOIN_BACKOFF_MS.0).await {
                    AnnounceOutcome::Removed => return,
                    AnnounceOutcome::Accepted => is_address_known = true,
                    AnnounceOutcome::Pending => {}
                }
            } else {
                pause_ms = JOIN_BACKOFF_MS.0;
                self.register_zone(&now).await;
                self.admin.keep_leaving(&now).await;
                // The incarnation is registered. Check again when the placement changes, or when no placement leader responds for too long.
                let _ = timeout(Duration::from_millis(REDISCOVER_AFTER_MS / 2), placement.changed()).await;
                if self.contact.current().confirmed && !self.contact.is_behind() {
                    last_contact = Instant::now();
                }
                continue;
            }
            let _ = timeout(Duration::from_millis(pause_ms), placement.changed()).await;
            pause_ms = (pause_ms * 2).min(JOIN_BACKOFF_MS.1);
        }
    }

    /// Records this node's zone in the placement, if it differs.
    async fn register_zone(&self, placement: &Placement) {
        let zone = self.zone.clone();
        if placement.zones.get(self.node.me()) == zone.as_ref() {
            return;
        }
        let response = self.client.propose(PlacementCommand::SetZone { name: self.node.me().clone(), zone }).await;
        if !matches!(response, Ok(Ok(_))) {
            tracing::debug!(?response, "this node's zone is not recorded yet");
        }
    }

    async fn bootstrap(&self, NewCluster { replication, await_restore }: NewCluster) {
        if !self.node.leads_placement() {
            let mut role = self.node.replica_set.placement_role_watch();
            let _ = timeout(Duration::from_millis(JOIN_BACKOFF_MS.1), role.changed()).await;
        }
        if !self.node.leads_placement() {
            return;
        }
        let (cluster_id, partitions) = (self.node.cluster_id.clone(), self.node.partitions);
        // A new cluster has no release to go back to.
        let first = JoiningNode { protocol_version: *self.node.protocols.end(), ..self.node.this_node.clone() };
        let command = if await_restore {
            PlacementCommand::BootstrapForRestore { cluster_id, partitions, replication, first }
        } else {
            PlacementCommand::Bootstrap { cluster_id, partitions, replication, first }
        };
        match self.writer.commit(command).await {
            Ok(Ok(_)) => {
                tracing::info!(cluster = self.node.cluster_id, "bootstrapped a new cluster")
            }
            response => tracing::warn!(?response, "cluster bootstrap has not completed yet"),
        }
    }

    async fn announce(&self, by_address: bool) -> AnnounceOutcome {
        let request = Join {
            node: self.node.this_node.clone(),
            cluster_id: Some(self.node.cluster_id.clone()),
            cluster_name: None,
            partitions: self.node.partitions,
            is_restart: true,
        };
        let max_wait = Duration::from_millis(if by_address {
            LEADER_REQUEST_TIMEOUT_MS / 5
        } else {
            LEADER_REQUEST_TIMEOUT_MS / 2
        });
        let mut response = self.client.request_leader(&request, max_wait).await.ok();
        if response.is_none() {
            response = self.request_by_address(&request).await;
        }
        match response {
            Some(Ok(accepted)) => {
                self.addresses.apply_join_accepted(&accepted);
                return AnnounceOutcome::Accepted;
            }
            Some(Err(JoinRejection::Removed)) => {
                self.removal.record();
                return AnnounceOutcome::Removed;
            }
            Some(Err(rejection)) => {
                tracing::error!(
                    ?rejection,
                    "the cluster rejected this node's registration; its Raft groups keep running, but it gets no \
                     new assignments"
                );
            }
            None => tracing::debug!("this node's restart is not registered yet"),
        }
        AnnounceOutcome::Pending
    }

    /// Sends the request to all known addresses in parallel. Any member passes the request on to the placement leader. If there is none, it
    /// records this node's new address.
    async fn request_by_address(&self, request: &Join) -> Option<Admission> {
        // Members that have moved count with their new addresses. The local placement learns of those only once this node is reached.
        let members = self.addresses.members();
        let known = members.iter().filter(|member| member.name != *self.node.me()).map(|member| member.peer.as_str());
        let addresses: BTreeSet<&str> = known.chain(self.join.iter().map(String::as_str)).collect();
        let send = |address| async move {
            let pending = call_address(self.node.link(), address, request);
            Some((address, timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), pending).await.ok()?))
        };
        let mut responses: FuturesUnordered<_> = addresses.into_iter().map(send).collect();
        while let Some(responded) = responses.next().await {
            let Some((address, response)) = responded else { continue };
            match response {
                // It says nothing about this node's cluster. The verifier warns of it.
                Ok(Ok(Err(JoinRejection::WrongCluster { .. }))) => {}
                Ok(Ok(admission)) => return Some(admission),
                Ok(Err(error)) => tracing::debug!(address, ?error, "no response from the placement leader"),
                Err(error) => tracing::debug!(%error, "no response from a known address"),
            }
        }
        None
    }
}
