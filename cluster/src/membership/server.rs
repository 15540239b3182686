//! Handles control requests: joins, heartbeats and placement changes.
//!
//! Only the placement leader decides. Other nodes pass a newcomer's request on to it.

use super::{
    address_book::AddressBook,
    duplicates::DuplicateMonitor,
    fenced_nodes::fence_response,
    leader_client::LeaderClient,
    leader_service::LeaderService,
    local_node::LocalNode,
    message::{JoinRejection, MembershipRequest, MembershipResponse},
    survivor::Survivor,
    verification::Verifier,
};
use crate::{
    base::limits::{HEARTBEAT_TIMEOUT_MS, LEADER_REQUEST_TIMEOUT_MS},
    health::detector::Detector,
    transport::interface::Peer,
};
use parking_lot::Mutex;
use rollcall_presence::{Applied, JoiningNode};
use std::{sync::Arc, time::Duration};
use tokio::{sync::Semaphore, time::Instant};

/// Passes each of a peer's control requests to the part that handles it.
pub(crate) struct ControlServer {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) client: Arc<LeaderClient>,
    pub(super) duplicates: Arc<DuplicateMonitor>,
    pub(super) survivor: Arc<Survivor>,
    pub(super) health: Arc<Mutex<Detector>>,
    pub(super) service: Arc<LeaderService>,
    pub(super) verifier: Arc<Verifier>,
    /// The setting `cluster.name`.
    pub(super) cluster_name: Option<String>,
    pub(super) request_permits: Semaphore,
}

impl ControlServer {
    pub(crate) async fn handle_member_request(&self, from: &Peer, request: Vec<u8>) -> Option<Vec<u8>> {
        let request = match MembershipRequest::opened(&request)? {
            MembershipRequest::Verify(inquiry) => return Some(self.verifier.respond(*inquiry)?.sealed()),
            MembershipRequest::Synced(position) => {
                self.verifier.copy.gate.state().observe(from.raft_id, position);
                return Some(MembershipResponse::Done(Ok(Applied::Unchanged)).sealed());
            }
            request => request,
        };
        if let MembershipRequest::Probe(report) = request {
            self.health.lock().record_report(from.name.clone(), from.generation, *report, Instant::now());
            return Some(MembershipResponse::Done(Ok(Applied::Unchanged)).sealed());
        }
        let Ok(_permit) = self.request_permits.try_acquire() else { return Some(MembershipResponse::Busy.sealed()) };
        if let MembershipRequest::Pressure(pressure) = request {
            self.node.replica_set.context().capacity.record(&from.name, pressure);
            return Some(MembershipResponse::Done(Ok(Applied::Unchanged)).sealed());
        }
        if matches!(request, MembershipRequest::Survey | MembershipRequest::RestartPlacement { .. }) {
            return self.survivor.handle_repair_request(request).await.map(|response| response.sealed());
        }
        if let MembershipRequest::Relayed { name, .. } = &request
            && *name == from.name
            && !self.node.leads_placement()
        {
            return Some(self.forward(&request).await.sealed());
        }
        Some(self.service.handle_as_leader(Some(from), request).await.sealed())
    }

    /// The rejection of a node with another `cluster.name`.
    fn other_name(&self, newcomer: &JoiningNode) -> JoinRejection {
        tracing::warn!(node = %newcomer.name, peer = newcomer.peer, "rejected a join request: the node has another cluster.name");
        JoinRejection::ClusterName { ours: self.cluster_name.clone() }
    }

    /// Forwards a heartbeat to the placement leader. A heartbeat that was already forwarded is not forwarded again.
    async fn forward(&self, request: &MembershipRequest) -> MembershipResponse {
        let Some(leader) = self.node.placement_leader().filter(|leader| leader != self.node.me()) else {
            return MembershipResponse::NotLeader { leader: None };
        };
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let response = self.node.link().control(&leader, request.sealed(), max_wait).await;
        response
            .ok()
            .and_then(|response| MembershipResponse::opened(&response))
            .unwrap_or(MembershipResponse::NotLeader { leader: None })
    }

    /// Handles a request from a node that has the cluster key but may not be a member. `is_remote` says that it runs on another
    /// machine.
    pub(crate) async fn handle_join_request(&self, request: Vec<u8>, is_remote: bool) -> Option<Vec<u8>> {
        let (request, cluster_name) = match MembershipRequest::opened(&request)? {
            MembershipRequest::Verify(inquiry) => return Some(self.verifier.respond(*inquiry)?.sealed()),
            MembershipRequest::JoinNamed { cluster_name, partitions, newcomer } => {
                (MembershipRequest::Join { cluster_id: None, partitions, newcomer }, Some(cluster_name))
            }
            request => (request, None),
        };
        if let MembershipRequest::Join { cluster_id: None, newcomer, .. } = &request {
            if self.verifier.copy.foreign.is_suspended() {
                return Some(MembershipResponse::Busy.sealed()); // the node tries its other addresses
            }
            if cluster_name != self.cluster_name {
                return Some(MembershipResponse::Rejected(self.other_name(newcomer)).sealed());
            }
        }
        if request == MembershipRequest::Identify {
            return Some(MembershipResponse::Identity(self.duplicates.process_identity()).sealed());
        }
        if request == MembershipRequest::NewestProtocol {
            return Some(MembershipResponse::NewestProtocol(*self.node.protocols.end()).sealed());
        }
        if let Some(response) = fence_response(&self.node.current_placement(), &request) {
            return Some(response.sealed());
        }
        if let MembershipRequest::CheckCluster { cluster_id } = &request {
            let ours = self.node.cluster_id.clone();
            let response = if *cluster_id == ours {
                self.addresses.join_accepted()
            } else {
                MembershipResponse::Rejected(JoinRejection::WrongCluster { ours })
            };
            return Some(response.sealed());
        }
        if !matches!(request, MembershipRequest::Join { .. } | MembershipRequest::Announce { .. }) {
            return None;
        }
        if let MembershipRequest::Join { newcomer, .. } = &request
            && is_remote
            && let Some(rejection) = self.addresses.check_advertised(newcomer)
        {
            return Some(MembershipResponse::Rejected(rejection).sealed());
        }
        let Ok(_permit) = self.request_permits.try_acquire() else { return Some(MembershipResponse::Busy.sealed()) };
        let moved = match &request {
            MembershipRequest::Announce { cluster_id, newcomer } => self.addresses.has_moved(cluster_id, newcomer),
            _ => false,
        };
        // A node that has moved must get a response before it stops waiting, even without a leader: the cluster may need its vote to elect
        // one.
        let max_wait = if moved { LEADER_REQUEST_TIMEOUT_MS / 2 } else { LEADER_REQUEST_TIMEOUT_MS };
        let result = self.client.request_leader(&request, Duration::from_millis(max_wait)).await;
        let without_leader =
            || if moved { self.addresses.join_accepted() } else { MembershipResponse::NotLeader { leader: None } };
        Some(result.unwrap_or_else(|_| without_leader()).sealed())
    }
}
