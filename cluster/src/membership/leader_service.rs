//! Handles the requests that only the placement leader decides: admissions, heartbeats and placement changes.

use super::{
    address_book::AddressBook,
    fenced_nodes::fence_response,
    local_node::LocalNode,
    message::{JoinRejection, MembershipRequest, MembershipResponse},
    placement_leader::PlacementLeader,
    placement_writer::PlacementWriter,
};
use crate::transport::interface::Peer;
use rollcall_presence::{Applied, JoiningNode, Placement, PlacementCommand, Release};
use std::sync::Arc;

/// The placement leader's side of control requests, from peers and from this node.
pub(super) struct LeaderService {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) leader: Arc<PlacementLeader>,
}

impl LeaderService {
    pub(crate) async fn handle_as_leader(&self, from: Option<&Peer>, request: MembershipRequest) -> MembershipResponse {
        if !self.node.leads_placement() {
            return MembershipResponse::NotLeader { leader: self.node.placement_leader() };
        }
        if let Some(response) = fence_response(&self.node.current_placement(), &request) {
            return response;
        }
        match request {
            MembershipRequest::Join { cluster_id, partitions, newcomer } => {
                self.handle_join(cluster_id, partitions, newcomer).await
            }
            MembershipRequest::Announce { cluster_id, newcomer } => self.handle_announce(&cluster_id, newcomer).await,
            MembershipRequest::Heartbeat(heartbeat) => match from {
                Some(from) => self.leader.renew_lease(from, &heartbeat).await,
                None => MembershipResponse::OutcomeUnknown,
            },
            MembershipRequest::Propose(PlacementCommand::RaiseProtocol { version }) => {
                self.writer.commit_finalize(version).await
            }
            MembershipRequest::Propose(command) => self.writer.commit(command).await,
            MembershipRequest::Report(report) => self.writer.commit_report(report).await,
            MembershipRequest::Relayed { name, raft_id, heartbeat } => {
                self.leader.renew_lease(&Peer { name, raft_id, generation: heartbeat.generation }, &heartbeat).await
            }
            MembershipRequest::CheckCluster { .. }
            | MembershipRequest::Identify
            | MembershipRequest::NewestProtocol
            | MembershipRequest::Pressure(_)
            | MembershipRequest::Probe(_)
            | MembershipRequest::Verify(_)
            | MembershipRequest::Synced(_)
            | MembershipRequest::JoinNamed { .. }
            | MembershipRequest::Waiting
            | MembershipRequest::Survey
            | MembershipRequest::RestartPlacement { .. }
            | MembershipRequest::IsFenced { .. } => MembershipResponse::NotLeader { leader: None },
        }
    }

    async fn handle_join(
        &self,
        cluster_id: Option<String>,
        partitions: u16,
        newcomer: JoiningNode,
    ) -> MembershipResponse {
        let placement = self.node.current_placement();
        if !placement.is_bootstrapped() {
            return MembershipResponse::NotLeader { leader: None };
        }
        if cluster_id.is_some_and(|theirs| theirs != placement.cluster_id) {
            return MembershipResponse::Rejected(JoinRejection::WrongCluster { ours: placement.cluster_id.clone() });
        }
        let ours = u16::try_from(placement.partitions.len()).unwrap_or(u16::MAX);
        if partitions != ours {
            return MembershipResponse::Rejected(JoinRejection::Partitions { ours });
        }
        let _guard = self.writer.membership.read().await;
        self.admit(newcomer).await
    }

    async fn handle_announce(&self, cluster_id: &str, newcomer: JoiningNode) -> MembershipResponse {
        let placement = self.node.current_placement();
        if !placement.is_bootstrapped() {
            return MembershipResponse::NotLeader { leader: None };
        }
        if cluster_id != placement.cluster_id {
            return MembershipResponse::Rejected(JoinRejection::WrongCluster { ours: placement.cluster_id.clone() });
        }
        let _guard = self.writer.membership.write().await;
        let placement = self.node.current_placement();
        let is_known = |placement: &Placement| {
            placement.members.get(&newcomer.name).is_some_and(|member| member.raft_id == newcomer.raft_id)
        };
        if !is_known(&placement) {
            // A node that gets this rejection stops permanently, so a leader that may have been deposed must not send it.
            if !self.writer.is_confirmed().await {
                return MembershipResponse::NotLeader { leader: None };
            }
            if !is_known(&self.node.current_placement()) {
                return MembershipResponse::Rejected(JoinRejection::Removed);
            }
        }
        self.admit(newcomer).await
    }

    async fn admit(&self, newcomer: JoiningNode) -> MembershipResponse {
        let protocol_version = admitted_protocol(&newcomer, self.node.current_placement().protocol_version);
        let newcomer = JoiningNode { protocol_version, ..newcomer };
        let name = newcomer.name.clone();
        match self.writer.commit(PlacementCommand::Admit(newcomer)).await {
            MembershipResponse::Done(Ok(applied)) => {
                // A waiting node repeats its request.
                match applied {
                    Applied::Changed => tracing::info!(node = %name, ?applied, "admitted a node"),
                    Applied::Unchanged => tracing::debug!(node = %name, ?applied, "admitted a node"),
                }
                self.addresses.join_accepted()
            }
            MembershipResponse::Done(Err(rejection)) => {
                tracing::warn!(node = %name, %rejection, "rejected a join request");
                MembershipResponse::Rejected(JoinRejection::Placement(rejection))
            }
            other => other,
        }
    }
}

/// The protocol version with which `node` is admitted to a cluster that runs `in_effect`.
pub(super) fn admitted_protocol(node: &JoiningNode, in_effect: u16) -> u16 {
    let supported = Release::from_label(&node.version, node.protocol_version).protocol;
    // A node that waits for `rollcall finalize` announces the previous version, also to a cluster that has left it.
    node.protocol_version.max(in_effect.min(supported))
}
