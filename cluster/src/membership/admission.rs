//! The call with which a node joins the cluster, or announces its restart.
//!
//! A node without a link sends it to any member, which passes it on. Only the placement leader admits a node.

use super::{
    address_book::MemberInfo,
    call::{Call, Caller},
    leader_client::{LeaderCall, LeaderService},
    server::ControlServer,
};
use crate::{base::limits::LEADER_REQUEST_TIMEOUT_MS, replicas::proposer::ProposeError};
use rollcall_presence::{Applied, JoiningNode, NodeName, PlacementCommand, PlacementRejection, Release, message_codec};
use std::time::Duration;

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

/// What a node learns when it is admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JoinAccepted {
    pub cluster_id: String,
    /// Its members, including the admitted node.
    pub members: Vec<MemberInfo>,
}
message_codec!(JoinAccepted { cluster_id, members });

/// Why a node is not admitted. Nothing was changed. `ours` is what the responding node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinRejection {
    /// It belongs to another cluster.
    WrongCluster { ours: String },
    /// It is configured with a different number of partitions.
    Partitions { ours: u16 },
    /// It is no longer a member.
    Removed,
    /// The placement rejects it.
    Placement(PlacementRejection),
    /// It runs on another machine, and other machines cannot reach the node `name`, a member or itself, at its address `peer`.
    Unadvertised { name: NodeName, peer: String },
    /// It has another `cluster.name`.
    ClusterName { ours: Option<String> },
}
message_codec!(enum JoinRejection {
    0 => WrongCluster { ours },
    1 => Partitions { ours },
    2 => Removed,
    3 => Placement(rejection),
    4 => Unadvertised { name, peer },
    5 => ClusterName { ours },
});

pub(crate) type Admission = Result<JoinAccepted, JoinRejection>;

impl Call for Join {
    const TAG: u8 = 1;
    type Reply = Result<Admission, ProposeError>;

    async fn handle(self, server: &ControlServer, caller: Caller<'_>) -> Option<Self::Reply> {
        Some(match caller {
            Caller::Member(_) => server.limited(server.client.decide_here(self)).await,
            Caller::Dialer { is_remote } => server.limited(self.pass_on(server, is_remote)).await,
        })
    }
}

impl Join {
    /// The part of the member that the node has dialed.
    async fn pass_on(self, server: &ControlServer, is_remote: bool) -> Result<Admission, ProposeError> {
        let node = &self.node;
        if self.cluster_id.is_none() {
            if server.verifier.copy.foreign.is_suspended() {
                return Err(ProposeError::Busy); // the node tries its other addresses
            }
            if self.cluster_name != server.cluster_name {
                tracing::warn!(node = %node.name, peer = node.peer, "rejected a join request: the node has another cluster.name");
                return Ok(Err(JoinRejection::ClusterName { ours: server.cluster_name.clone() }));
            }
        }
        // A fence is final, so it needs no leader.
        if server.node.current_placement().is_fenced(node.raft_id) {
            return Ok(Err(JoinRejection::Removed));
        }
        if is_remote
            && !self.is_restart
            && let Some(rejection) = server.addresses.check_advertised(node)
        {
            return Ok(Err(rejection));
        }
        let has_moved = self.is_restart
            && self.cluster_id.as_ref().is_some_and(|cluster_id| server.addresses.has_moved(cluster_id, node));
        // A node that has moved must get a response before it stops waiting, even without a leader: the cluster may need its vote to elect
        // one.
        let max_wait = if has_moved { LEADER_REQUEST_TIMEOUT_MS / 2 } else { LEADER_REQUEST_TIMEOUT_MS };
        match server.client.request_leader(&self, Duration::from_millis(max_wait)).await {
            Ok(admission) => Ok(admission),
            Err(_) if has_moved => Ok(Ok(server.addresses.join_accepted())),
            Err(_) => Err(ProposeError::NotLeader { leader: None }),
        }
    }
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
