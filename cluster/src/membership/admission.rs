//! The call with which a node joins the cluster, or announces its restart.
//!
//! A node without a link sends it to any member, which passes it on. Only the placement leader admits a node.

use super::{
    call::{Call, Caller},
    join_reply::{JoinAccepted, JoinRejection},
    leader_client::LeaderClient,
    leader_service::{LeaderCall, LeaderService},
    verification::LocalCopy,
};
use crate::{base::limits::LEADER_REQUEST_TIMEOUT_MS, replicas::proposer::ProposeError};
use rollcall_presence::{
    Applied, JoiningNode, Placement, PlacementCommand, PlacementRejection, Release, message_codec,
};
use std::{sync::Arc, time::Duration};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Join {
    pub node: JoiningNode,
    /// The cluster of a node that was admitted before.
    pub cluster_id: Option<String>,
    /// The setting `cluster.name`. It is checked only without a `cluster_id`.
    pub cluster_name: Option<String>,
    /// The number of partitions in its settings.
    pub partitions: u16,
    /// Whether the node has run as a member. It is then admitted only if it still is one.
    pub is_restart: bool,
}
message_codec!(Join { node, cluster_id, cluster_name, partitions, is_restart });

pub(crate) type Admission = Result<JoinAccepted, JoinRejection>;

/// What a member needs to check a node that has dialed it, and to pass its request on.
pub(crate) struct JoinServer {
    pub(super) client: Arc<LeaderClient>,
    pub(super) copy: Arc<LocalCopy>,
    /// The setting `cluster.name`.
    pub(super) cluster_name: Option<String>,
}

impl Call for Join {
    const TAG: u8 = 1;
    type Reply = Result<Admission, ProposeError>;
    type Server = JoinServer;

    async fn handle(self, server: &JoinServer, caller: Caller<'_>) -> Option<Self::Reply> {
        let service = &server.client.service;
        Some(match caller {
            Caller::Member(_) => service.limited(service.decide_here(self)).await,
            Caller::Dialer { is_remote } => service.limited(self.pass_on(server, is_remote)).await,
        })
    }
}

impl Join {
    /// The part of the member that the node has dialed.
    async fn pass_on(self, server: &JoinServer, is_remote: bool) -> Result<Admission, ProposeError> {
        let (node, service) = (&self.node, &server.client.service);
        if self.cluster_id.is_none() {
            if server.copy.foreign.is_suspended() {
                return Err(ProposeError::Busy); // the node tries its other addresses
            }
            if self.cluster_name != server.cluster_name {
                tracing::warn!(node = %node.name, peer = node.peer, "rejected a join request: the node has another cluster.name");
                return Ok(Err(JoinRejection::ClusterName { ours: server.cluster_name.clone() }));
            }
        }
        // A fence is final, so it needs no leader.
        if service.node.current_placement().is_fenced(node.raft_id) {
            return Ok(Err(JoinRejection::Removed));
        }
        // One of two members that has lost its data has taken the quorum with it, so no leader could tell it.
        if !self.is_restart && is_name_taken_in_pair(&service.node.current_placement(), node) {
            return Ok(Err(JoinRejection::Placement(PlacementRejection::NameInUse { name: node.name.clone() })));
        }
        if is_remote
            && !self.is_restart
            && let Some(rejection) = service.addresses.check_advertised(node)
        {
            return Ok(Err(rejection));
        }
        let has_moved = self.is_restart
            && self.cluster_id.as_ref().is_some_and(|cluster_id| service.addresses.has_moved(cluster_id, node));
        // A node that has moved must get a response before it stops waiting, even without a leader: the cluster may need its vote to elect
        // one.
        let max_wait = if has_moved { LEADER_REQUEST_TIMEOUT_MS / 2 } else { LEADER_REQUEST_TIMEOUT_MS };
        match server.client.request_leader(&self, Duration::from_millis(max_wait)).await {
            Ok(admission) => Ok(admission),
            Err(_) if has_moved => Ok(Ok(service.addresses.join_accepted())),
            Err(_) => Err(ProposeError::NotLeader { leader: None }),
        }
    }
}

/// Whether the cluster has two members, and `node` has the name of one that stays, but not its identity.
fn is_name_taken_in_pair(placement: &Placement, node: &JoiningNode) -> bool {
    let known = placement.members.get(&node.name).filter(|_| placement.members.len() == 2);
    known.is_some_and(|member| member.raft_id != node.raft_id && !member.is_removing())
}

impl LeaderCall for Join {
    async fn decide(self, service: &LeaderService) -> Self::Reply {
        let placement = service.node.current_placement();
        if !placement.is_bootstrapped() {
            return Err(ProposeError::NotLeader { leader: None });
        }
        if placement.is_fenced(self.node.raft_id) {
            return Ok(Err(JoinRejection::Removed));
        }
        if self.cluster_id.is_some_and(|theirs| theirs != placement.cluster_id) {
            return Ok(Err(JoinRejection::WrongCluster { ours: placement.cluster_id.clone() }));
        }
        if self.partitions != service.node.partitions {
            return Ok(Err(JoinRejection::Partitions { ours: service.node.partitions }));
        }
        if self.is_restart {
            return admit_again(service, self.node).await;
        }
        let _guard = service.writer.membership.read().await;
        admit(service, self.node).await
    }
}

async fn admit_again(service: &LeaderService, node: JoiningNode) -> Result<Admission, ProposeError> {
    let _guard = service.writer.membership.write().await;
    let is_member = || {
        service.node.current_placement().members.get(&node.name).is_some_and(|member| member.raft_id == node.raft_id)
    };
    if !is_member() {
        // A node that gets this rejection stops permanently, so a leader that may have been deposed must not send it.
        service.writer.confirm().await?;
        if !is_member() {
            return Ok(Err(JoinRejection::Removed));
        }
    }
    admit(service, node).await
}

async fn admit(service: &LeaderService, node: JoiningNode) -> Result<Admission, ProposeError> {
    let protocol_version = admitted_protocol(&node, service.node.current_placement().protocol_version);
    let name = node.name.clone();
    match service.writer.commit(PlacementCommand::Admit(JoiningNode { protocol_version, ..node })).await? {
        Ok(applied @ Applied::Changed) => tracing::info!(node = %name, ?applied, "admitted a node"),
        // A waiting node repeats its request.
        Ok(applied @ Applied::Unchanged) => tracing::debug!(node = %name, ?applied, "admitted a node"),
        Err(rejection) => {
            tracing::warn!(node = %name, %rejection, "rejected a join request");
            return Ok(Err(JoinRejection::Placement(rejection)));
        }
    }
    Ok(Ok(service.addresses.join_accepted()))
}

/// The protocol version with which `node` is admitted to a cluster that runs `in_effect`.
pub(super) fn admitted_protocol(node: &JoiningNode, in_effect: u16) -> u16 {
    let supported = Release::from_label(&node.version, node.protocol_version).protocol;
    // A node that waits for `rollcall finalize` announces the previous version, also to a cluster that has left it.
    node.protocol_version.max(in_effect.min(supported))
}
