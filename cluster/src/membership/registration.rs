//! Makes this node instance known to the cluster: bootstraps the cluster, or announces the start until the placement names it.
//!
//! This runs in the background while the groups of this node run, so that the nodes of a cluster that starts as a whole do not wait for
//! each other.

use super::{
    Controller, ControllerContext,
    message::{JoinAccepted, JoinRejection, MembershipRequest, MembershipResponse},
};
use crate::base::limits::{JOIN_BACKOFF_MS, LEADER_REQUEST_TIMEOUT_MS, REDISCOVER_AFTER_MS};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{JoiningNode, PROTOCOL_VERSION, Placement, PlacementCommand};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// The outcome of announcing this incarnation.
enum AnnounceOutcome {
    /// A member knows this node's address.
    Accepted,
    /// This node is not a member anymore.
    Removed,
    /// No member has accepted it.
    Pending,
}

impl Controller {
    /// Registers this incarnation, and keeps it registered until the node is removed.
    pub(crate) async fn register(self: Arc<Self>) {
        let mut placement = self.placement();
        let mut pause_ms = JOIN_BACKOFF_MS.0;
        let mut last_contact = Instant::now();
        let mut is_address_known = false;
        loop {
            let now = placement.borrow_and_update().clone();
            if self.context.bootstraps && !now.is_bootstrapped() {
                self.bootstrap().await;
            } else if !self.is_registered(&now) || last_contact.elapsed() > Duration::from_millis(REDISCOVER_AFTER_MS) {
                if !is_address_known && self.exit_if_previous_address_is_in_use(&now).await {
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
                self.keep_leaving(&now).await;
                // The incarnation is registered. Check again when the placement changes, or when no placement leader responds for too long.
                let _ = timeout(Duration::from_millis(REDISCOVER_AFTER_MS / 2), placement.changed()).await;
                if self.quorum_contact.borrow().confirmed && !self.is_behind() {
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
        let zone = self.context.zone.clone();
        if placement.zones.get(self.me()) == zone.as_ref() {
            return;
        }
        let request = MembershipRequest::Propose(PlacementCommand::SetZone { name: self.me().clone(), zone });
        let response = self.request_leader(&request, Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS)).await;
        if !matches!(response, Ok(MembershipResponse::Done(Ok(_)))) {
            tracing::debug!(?response, "this node's zone is not recorded yet");
        }
    }

    /// Whether the local placement is older than the one by which this node was last confirmed. That lasts if the placement leader joined
    /// while this node was cut off: the two do not link until a third node introduces them.
    pub(crate) fn is_behind(&self) -> bool {
        let epoch = self.current_placement().epoch;
        self.confirmed.borrow().is_some_and(|confirmed| confirmed.epoch > epoch)
    }

    async fn bootstrap(&self) {
        if !self.leads_placement() {
            let mut role = self.context.replica_set.placement_role_watch();
            let _ = timeout(Duration::from_millis(JOIN_BACKOFF_MS.1), role.changed()).await;
        }
        if !self.leads_placement() {
            return;
        }
        let ControllerContext { partitions, replication, await_restore, .. } = self.context;
        let cluster_id = self.context.cluster_id.clone();
        // A new cluster has no release to go back to.
        let first = JoiningNode { protocol_version: PROTOCOL_VERSION, ..self.context.this_node.clone() };
        let command = if await_restore {
            PlacementCommand::BootstrapForRestore { cluster_id, partitions, replication, first }
        } else {
            PlacementCommand::Bootstrap { cluster_id, partitions, replication, first }
        };
        match self.commit(command).await {
            MembershipResponse::Done(Ok(_)) => {
                tracing::info!(cluster = self.context.cluster_id, "bootstrapped a new cluster")
            }
            response => tracing::warn!(?response, "cluster bootstrap has not completed yet"),
        }
    }

    /// Announces this incarnation.
    async fn announce(&self, by_address: bool) -> AnnounceOutcome {
        let request = MembershipRequest::Announce {
            cluster_id: self.context.cluster_id.clone(),
            newcomer: self.context.this_node.clone(),
        };
        let max_wait = Duration::from_millis(if by_address {
            LEADER_REQUEST_TIMEOUT_MS / 5
        } else {
            LEADER_REQUEST_TIMEOUT_MS / 2
        });
        let mut response = self.request_leader(&request, max_wait).await.ok();
        if response.is_none() {
            response = self.request_by_address(&request).await;
        }
        match response {
            Some(MembershipResponse::Accepted(accepted)) => {
                self.apply_join_accepted(&accepted);
                return AnnounceOutcome::Accepted;
            }
            Some(MembershipResponse::Rejected(JoinRejection::Removed)) => {
                self.record_removal();
                return AnnounceOutcome::Removed;
            }
            Some(MembershipResponse::Rejected(rejection)) => {
                tracing::error!(
                    ?rejection,
                    "the cluster rejected this node's registration; its Raft groups keep running, but it gets no \
                     new assignments"
                );
            }
            response => tracing::debug!(?response, "this node's restart is not registered yet"),
        }
        AnnounceOutcome::Pending
    }

    /// Sends the request to all known addresses in parallel. Any member passes the request on to the placement leader. If there is none, it
    /// records this node's new address.
    async fn request_by_address(&self, request: &MembershipRequest) -> Option<MembershipResponse> {
        // Members that have moved count with their new addresses. The local placement learns of those only once this node is reached.
        let members = self.context.extra_peers.members(&self.current_placement());
        let known = members.iter().filter(|member| member.name != *self.me()).map(|member| member.peer.as_str());
        let addresses: BTreeSet<&str> = known.chain(self.context.join.iter().map(String::as_str)).collect();
        let send = |address| async move {
            let pending = self.context.link.join(address, request.sealed());
            (address, timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), pending).await)
        };
        let mut responses: FuturesUnordered<_> = addresses.into_iter().map(send).collect();
        while let Some((address, response)) = responses.next().await {
            match response {
                Ok(Ok(bytes)) => match MembershipResponse::opened(&bytes) {
                    Some(response @ (MembershipResponse::Accepted(_) | MembershipResponse::Rejected(_))) => {
                        return Some(response);
                    }
                    response => tracing::debug!(address, ?response, "no response from the placement leader"),
                },
                Ok(Err(error)) => tracing::debug!(%error, "no response from a known address"),
                Err(_) => {}
            }
        }
        None
    }

    fn apply_join_accepted(&self, accepted: &JoinAccepted) {
        let placement = self.current_placement();
        for member in accepted.members.iter().filter(|member| member.name != *self.me()) {
            self.context.extra_peers.has_moved(&placement, member);
        }
        self.context.extra_peers.introduce(&accepted.members);
        self.update_peers();
    }
}
