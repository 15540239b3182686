//! Handles control requests: joins, heartbeats and placement changes.
//!
//! Only the placement leader decides. Other nodes pass a newcomer's request on to it. A heartbeat gets a response only once a quorum has
//! confirmed the leadership.

use super::{
    Controller,
    message::{
        Heartbeat, HeartbeatResponse, JoinAccepted, JoinRejection, MemberInfo, MembershipRequest, MembershipResponse,
    },
    upgrade::admitted_protocol,
};
use crate::{
    base::limits::{HEARTBEAT_TIMEOUT_MS, LEADER_REQUEST_TIMEOUT_MS},
    protocol::types::Proposal,
    replicas::proposer::ProposeError,
    transport::{interface::Peer, is_local_only},
};
use rollcall_presence::{
    Applied, EventReport, JoiningNode, PROTOCOL_VERSION, Placement, PlacementCommand, TimedAction, TimedEntry,
};
use std::time::Duration;
use tokio::time::Instant;

impl Controller {
    /// Handles a request from a member.
    pub(crate) async fn handle_member_request(&self, from: &Peer, request: Vec<u8>) -> Option<Vec<u8>> {
        let request = MembershipRequest::opened(&request)?;
        if let MembershipRequest::Probe(report) = request {
            self.health.lock().record_report(from.name.clone(), from.generation, *report, Instant::now());
            return Some(MembershipResponse::Done(Ok(Applied::Unchanged)).sealed());
        }
        let Ok(_permit) = self.request_permits.try_acquire() else { return Some(MembershipResponse::Busy.sealed()) };
        if let MembershipRequest::Pressure(pressure) = request {
            self.context.replica_set.context().capacity.record(&from.name, pressure);
            return Some(MembershipResponse::Done(Ok(Applied::Unchanged)).sealed());
        }
        if matches!(request, MembershipRequest::Survey | MembershipRequest::RestartPlacement { .. }) {
            return self.handle_repair_request(request).await.map(|response| response.sealed());
        }
        if let MembershipRequest::Relayed { name, .. } = &request
            && *name == from.name
            && !self.leads_placement()
        {
            return Some(self.forward(&request).await.sealed());
        }
        Some(self.handle_as_leader(Some(from), request).await.sealed())
    }

    /// Forwards a heartbeat to the placement leader. A heartbeat that was already forwarded is not forwarded again.
    async fn forward(&self, request: &MembershipRequest) -> MembershipResponse {
        let Some(leader) = self.placement_leader().filter(|leader| leader != self.me()) else {
            return MembershipResponse::NotLeader { leader: None };
        };
        let max_wait = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        let response = self.context.link.control(&leader, request.sealed(), max_wait).await;
        response
            .ok()
            .and_then(|response| MembershipResponse::opened(&response))
            .unwrap_or(MembershipResponse::NotLeader { leader: None })
    }

    /// Handles a request from a node that has the cluster key but may not be a member. `is_remote` says that it runs on another
    /// machine.
    pub(crate) async fn handle_join_request(&self, request: Vec<u8>, is_remote: bool) -> Option<Vec<u8>> {
        let request = MembershipRequest::opened(&request)?;
        if request == MembershipRequest::Identify {
            return Some(MembershipResponse::Identity(self.process_identity()).sealed());
        }
        if request == MembershipRequest::NewestProtocol {
            return Some(MembershipResponse::NewestProtocol(PROTOCOL_VERSION).sealed());
        }
        if let Some(response) = self.fence_response(&request) {
            return Some(response.sealed());
        }
        if let MembershipRequest::CheckCluster { cluster_id } = &request {
            let ours = self.context.cluster_id.clone();
            let response = if *cluster_id == ours {
                self.join_accepted()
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
            && let Some(rejection) = self.check_advertised(newcomer)
        {
            return Some(MembershipResponse::Rejected(rejection).sealed());
        }
        let Ok(_permit) = self.request_permits.try_acquire() else { return Some(MembershipResponse::Busy.sealed()) };
        let moved = match &request {
            MembershipRequest::Announce { cluster_id, newcomer } => self.has_moved(cluster_id, newcomer),
            _ => false,
        };
        // A node that has moved must get a response before it stops waiting, even without a leader: the cluster may need its vote to elect
        // one.
        let max_wait = if moved { LEADER_REQUEST_TIMEOUT_MS / 2 } else { LEADER_REQUEST_TIMEOUT_MS };
        let result = self.request_leader(&request, Duration::from_millis(max_wait)).await;
        let without_leader =
            || if moved { self.join_accepted() } else { MembershipResponse::NotLeader { leader: None } };
        Some(result.unwrap_or_else(|_| without_leader()).sealed())
    }

    /// Why `newcomer`, on another machine, and the members could not reach each other. If it were admitted, it could never serve.
    fn check_advertised(&self, newcomer: &JoiningNode) -> Option<JoinRejection> {
        // The placement may have an older address of this node, or none yet.
        let me = &self.context.this_node;
        let members = self.context.extra_peers.members(&self.current_placement());
        let others = members.into_iter().filter(|member| member.raft_id != me.raft_id);
        let known = others.map(|member| (member.name, member.peer));
        let mut all = [me, newcomer].map(|node| (node.name.clone(), node.peer.clone())).into_iter().chain(known);
        let (name, peer) = all.find(|(_, peer)| is_local_only(peer))?;
        tracing::warn!(
            newcomer = %newcomer.name,
            "rejected a join request from another machine: other machines cannot reach {name} at {peer}; set \
             peer.advertise on {name}, and also peer.listen if it is a loopback address"
        );
        Some(JoinRejection::Unadvertised { name, peer })
    }

    /// Links with a member at the address that it announces, even without a placement leader. Returns whether the address is new.
    fn has_moved(&self, cluster_id: &str, newcomer: &JoiningNode) -> bool {
        let JoiningNode { name, raft_id, generation, peer, .. } = newcomer.clone();
        let member = MemberInfo { name, raft_id, generation, peer };
        let placement = self.current_placement();
        let moved = cluster_id == placement.cluster_id && self.context.extra_peers.has_moved(&placement, &member);
        if moved {
            self.update_peers();
        }
        moved
    }

    pub(crate) async fn handle_as_leader(&self, from: Option<&Peer>, request: MembershipRequest) -> MembershipResponse {
        if !self.leads_placement() {
            return MembershipResponse::NotLeader { leader: self.placement_leader() };
        }
        if let Some(response) = self.fence_response(&request) {
            return response;
        }
        match request {
            MembershipRequest::Join { cluster_id, partitions, newcomer } => {
                self.handle_join(cluster_id, partitions, newcomer).await
            }
            MembershipRequest::Announce { cluster_id, newcomer } => self.handle_announce(&cluster_id, newcomer).await,
            MembershipRequest::Heartbeat(heartbeat) => match from {
                Some(from) => self.renew_lease(from, &heartbeat).await,
                None => MembershipResponse::OutcomeUnknown,
            },
            MembershipRequest::Propose(PlacementCommand::RaiseProtocol { version }) => {
                self.commit_finalize(version).await
            }
            MembershipRequest::Propose(command) => self.commit(command).await,
            MembershipRequest::Report(report) => self.commit_report(report).await,
            MembershipRequest::Relayed { name, raft_id, heartbeat } => {
                self.renew_lease(&Peer { name, raft_id, generation: heartbeat.generation }, &heartbeat).await
            }
            MembershipRequest::CheckCluster { .. }
            | MembershipRequest::Identify
            | MembershipRequest::NewestProtocol
            | MembershipRequest::Pressure(_)
            | MembershipRequest::Probe(_)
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
        let placement = self.current_placement();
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
        let _guard = self.membership.read().await;
        self.admit(newcomer).await
    }

    async fn handle_announce(&self, cluster_id: &str, newcomer: JoiningNode) -> MembershipResponse {
        let placement = self.current_placement();
        if !placement.is_bootstrapped() {
            return MembershipResponse::NotLeader { leader: None };
        }
        if cluster_id != placement.cluster_id {
            return MembershipResponse::Rejected(JoinRejection::WrongCluster { ours: placement.cluster_id.clone() });
        }
        let _guard = self.membership.write().await;
        let placement = self.current_placement();
        let is_known = |placement: &Placement| {
            placement.members.get(&newcomer.name).is_some_and(|member| member.raft_id == newcomer.raft_id)
        };
        if !is_known(&placement) {
            // A node that gets this rejection stops permanently, so a leader that may have been deposed must not send it.
            if !self.is_confirmed().await {
                return MembershipResponse::NotLeader { leader: None };
            }
            if !is_known(&self.current_placement()) {
                return MembershipResponse::Rejected(JoinRejection::Removed);
            }
        }
        self.admit(newcomer).await
    }

    /// Whether a quorum confirms that this node leads the placement. What is applied here is then as new as this call.
    pub(super) async fn is_confirmed(&self) -> bool {
        let Some(group) = self.placement_group() else { return false };
        tokio::time::timeout(Duration::from_millis(HEARTBEAT_TIMEOUT_MS), group.confirm_leadership())
            .await
            .unwrap_or(false)
    }

    async fn admit(&self, newcomer: JoiningNode) -> MembershipResponse {
        let newcomer = match admitted_protocol(&newcomer, self.current_placement().protocol_version) {
            Ok(protocol_version) => JoiningNode { protocol_version, ..newcomer },
            Err(response) => return response,
        };
        let name = newcomer.name.clone();
        match self.commit(PlacementCommand::Admit(newcomer)).await {
            MembershipResponse::Done(Ok(applied)) => {
                // A waiting node repeats its request.
                match applied {
                    Applied::Changed => tracing::info!(node = %name, ?applied, "admitted a node"),
                    Applied::Unchanged => tracing::debug!(node = %name, ?applied, "admitted a node"),
                }
                self.join_accepted()
            }
            MembershipResponse::Done(Err(rejection)) => {
                tracing::warn!(node = %name, %rejection, "rejected a join request");
                MembershipResponse::Rejected(JoinRejection::Placement(rejection))
            }
            other => other,
        }
    }

    fn join_accepted(&self) -> MembershipResponse {
        let (placement, me) = (self.current_placement(), &self.context.this_node);
        let mut members = self.context.extra_peers.members(&placement);
        if let Some(mine) = members.iter_mut().find(|member| member.raft_id == me.raft_id) {
            (mine.generation, mine.peer) = (me.generation, me.peer.clone());
        }
        MembershipResponse::Accepted(JoinAccepted {
            cluster_id: placement.cluster_id.clone(),
            partitions: u16::try_from(placement.partitions.len()).unwrap_or(u16::MAX),
            replication: placement.replication,
            members,
        })
    }

    async fn renew_lease(&self, from: &Peer, heartbeat: &Heartbeat) -> MembershipResponse {
        let Some(group) = self.placement_group() else { return MembershipResponse::NotLeader { leader: None } };
        if self.record_heartbeat(from.raft_id, heartbeat) {
            self.lease_changed.notify_one();
        }
        if !self.is_confirmed().await {
            return MembershipResponse::NotLeader { leader: None };
        }
        let placement = self.current_placement();
        let known = placement.members.get(&from.name);
        if known.is_none_or(|member| member.raft_id != from.raft_id) {
            return MembershipResponse::Rejected(JoinRejection::Removed);
        }
        let median_unix_ms =
            self.leases.lock().median_unix_ms(&placement, self.now_ms(), (self.context.wall_clock)()).unwrap_or(0);
        MembershipResponse::HeartbeatResponse(HeartbeatResponse {
            term: group.term(),
            epoch: placement.epoch,
            median_unix_ms,
        })
    }

    fn record_heartbeat(&self, raft_id: u64, heartbeat: &Heartbeat) -> bool {
        self.leases.lock().record_heartbeat(raft_id, heartbeat, self.now_ms(), (self.context.wall_clock)())
    }

    /// Proposes `command` to the placement group, which this node leads.
    pub(crate) async fn commit(&self, command: PlacementCommand) -> MembershipResponse {
        let admits = matches!(command, PlacementCommand::Admit(_));
        let _guard = if admits { None } else { Some(self.membership.read().await) };
        tracing::debug!(?command, "proposing a placement change");
        let protocol_version = match &command {
            PlacementCommand::Bootstrap { first, .. } | PlacementCommand::BootstrapForRestore { first, .. } => {
                first.protocol_version
            }
            _ => self.current_placement().protocol_version,
        };
        self.propose(Proposal::for_placement(command, protocol_version, self.unix_ms())).await
    }

    /// Proposes `report` to the placement group, which this node leads.
    async fn commit_report(&self, report: EventReport) -> MembershipResponse {
        self.propose(TimedEntry { at: self.unix_ms(), action: TimedAction::Report(report) }.into()).await
    }

    pub(super) async fn propose(&self, proposal: Proposal) -> MembershipResponse {
        let Some(group) = self.placement_group() else { return MembershipResponse::NotLeader { leader: None } };
        match group.propose(proposal).await {
            Ok(done) => MembershipResponse::Done(done),
            Err(ProposeError::NotLeader { leader }) => MembershipResponse::NotLeader { leader },
            Err(ProposeError::Busy) => MembershipResponse::Busy,
            Err(ProposeError::Unknown) => MembershipResponse::OutcomeUnknown,
        }
    }
}
