//! Handles control requests: joins, heartbeats and placement changes.
//!
//! Only the placement leader decides. Other nodes pass a newcomer's request on to it. A heartbeat gets a response only once a quorum has
//! confirmed the leadership.

use super::{
    Control,
    message::{Heartbeat, HeartbeatAnswer, Introduced, JoinRefusal, JoinWelcome, MembershipAnswer, MembershipQuestion},
};
use crate::{
    limits::{ASK_LEADER_MS, LEASE_ANSWER_MS},
    links::{interface::Peer, stays_here},
    replicas::proposer::ProposeError,
};
use rollcall_presence::{Applied, JoiningNode, Placement, PlacementCommand};
use std::time::Duration;

impl Control {
    /// Handles a request from a member.
    pub(crate) async fn answer_member(&self, from: &Peer, question: Vec<u8>) -> Option<Vec<u8>> {
        let question = MembershipQuestion::opened(&question)?;
        let Ok(_room) = self.room.try_acquire() else { return Some(MembershipAnswer::Busy.sealed()) };
        if matches!(question, MembershipQuestion::Survey | MembershipQuestion::RestartPlacement { .. }) {
            return self.answer_repair(question).await.map(|answer| answer.sealed());
        }
        if let MembershipQuestion::Relayed { name, .. } = &question
            && *name == from.name
            && !self.leads_placement()
        {
            return Some(self.pass_on(&question).await.sealed());
        }
        Some(self.answer_as_leader(Some(from), question).await.sealed())
    }

    /// Passes a heartbeat on to the placement leader. A heartbeat that was passed on already goes no further.
    async fn pass_on(&self, question: &MembershipQuestion) -> MembershipAnswer {
        let Some(leader) = self.placement_leader().filter(|leader| leader != self.me()) else {
            return MembershipAnswer::NotLeader { leader: None };
        };
        let patience = Duration::from_millis(LEASE_ANSWER_MS);
        let answer = self.base.link.control(&leader, question.sealed(), patience).await;
        answer
            .ok()
            .and_then(|answer| MembershipAnswer::opened(&answer))
            .unwrap_or(MembershipAnswer::NotLeader { leader: None })
    }

    /// Handles a request from a node that has the cluster key but may not be a member. `from_elsewhere` says that it runs on another
    /// machine.
    pub(crate) async fn answer_stranger(&self, question: Vec<u8>, from_elsewhere: bool) -> Option<Vec<u8>> {
        let question = MembershipQuestion::opened(&question)?;
        if question == MembershipQuestion::Identify {
            return Some(MembershipAnswer::Identity(self.process_identity()).sealed());
        }
        if let Some(answer) = self.answer_fenced(&question) {
            return Some(answer.sealed());
        }
        if let MembershipQuestion::Greet { cluster_id } = &question {
            let ours = self.base.cluster_id.clone();
            let answer = if *cluster_id == ours {
                self.welcome()
            } else {
                MembershipAnswer::NotWelcome(JoinRefusal::WrongCluster { ours })
            };
            return Some(answer.sealed());
        }
        if !matches!(question, MembershipQuestion::Join { .. } | MembershipQuestion::Announce { .. }) {
            return None;
        }
        if let MembershipQuestion::Join { newcomer, .. } = &question
            && from_elsewhere
            && let Some(refusal) = self.unadvertised(newcomer)
        {
            return Some(MembershipAnswer::NotWelcome(refusal).sealed());
        }
        let Ok(_room) = self.room.try_acquire() else { return Some(MembershipAnswer::Busy.sealed()) };
        let moved = match &question {
            MembershipQuestion::Announce { cluster_id, newcomer } => self.has_moved(cluster_id, newcomer),
            _ => false,
        };
        // A node that has moved must get a response before it stops waiting, even without a leader: the cluster may need its vote to elect
        // one.
        let patience = if moved { ASK_LEADER_MS / 2 } else { ASK_LEADER_MS };
        let asked = self.ask_leader(&question, Duration::from_millis(patience)).await;
        let unled = || if moved { self.welcome() } else { MembershipAnswer::NotLeader { leader: None } };
        Some(asked.unwrap_or_else(|_| unled()).sealed())
    }

    /// Why `newcomer`, on another machine, and the members could not reach each other. If it were admitted, it could never serve.
    fn unadvertised(&self, newcomer: &JoiningNode) -> Option<JoinRefusal> {
        // The placement may have an older address of this node, or none yet.
        let me = &self.base.about;
        let members = self.base.side.members(&self.placement_now());
        let others = members.into_iter().filter(|member| member.raft_id != me.raft_id);
        let known = others.map(|member| (member.name, member.peer));
        let mut all = [me, newcomer].map(|node| (node.name.clone(), node.peer.clone())).into_iter().chain(known);
        let (name, peer) = all.find(|(_, peer)| stays_here(peer))?;
        tracing::warn!(
            newcomer = %newcomer.name,
            "rejected a join request from another machine: other machines cannot reach {name} at {peer}; set \
             peer.advertise on {name}, and also peer.listen if it is a loopback address"
        );
        Some(JoinRefusal::unadvertised(newcomer, name, peer))
    }

    /// Links with a member at the address that it announces, even without a placement leader. Returns whether the address is new.
    fn has_moved(&self, cluster_id: &str, newcomer: &JoiningNode) -> bool {
        let JoiningNode { name, raft_id, generation, peer, .. } = newcomer.clone();
        let member = Introduced { name, raft_id, generation, peer };
        let placement = self.placement_now();
        let moved = cluster_id == placement.cluster_id && self.base.side.has_moved(&placement, &member);
        if moved {
            self.know_members();
        }
        moved
    }

    pub(crate) async fn answer_as_leader(&self, from: Option<&Peer>, question: MembershipQuestion) -> MembershipAnswer {
        if !self.leads_placement() {
            return MembershipAnswer::NotLeader { leader: self.placement_leader() };
        }
        if let Some(answer) = self.answer_fenced(&question) {
            return answer;
        }
        match question {
            MembershipQuestion::Join { cluster_id, partitions, newcomer } => {
                self.let_in(cluster_id, partitions, newcomer).await
            }
            MembershipQuestion::Announce { cluster_id, newcomer } => self.let_back_in(&cluster_id, newcomer).await,
            MembershipQuestion::Heartbeat(heartbeat) => match from {
                Some(from) => self.renew(from, &heartbeat).await,
                None => MembershipAnswer::Unsure,
            },
            MembershipQuestion::Propose(command) => self.commit(command).await,
            MembershipQuestion::Relayed { name, raft_id, heartbeat } => {
                self.renew(&Peer { name, raft_id, generation: heartbeat.generation }, &heartbeat).await
            }
            MembershipQuestion::Greet { .. }
            | MembershipQuestion::Identify
            | MembershipQuestion::Waits
            | MembershipQuestion::Survey
            | MembershipQuestion::RestartPlacement { .. }
            | MembershipQuestion::IsFenced { .. } => MembershipAnswer::NotLeader { leader: None },
        }
    }

    async fn let_in(&self, cluster_id: Option<String>, partitions: u16, newcomer: JoiningNode) -> MembershipAnswer {
        let placement = self.placement_now();
        if !placement.is_bootstrapped() {
            return MembershipAnswer::NotLeader { leader: None };
        }
        if cluster_id.is_some_and(|theirs| theirs != placement.cluster_id) {
            return MembershipAnswer::NotWelcome(JoinRefusal::WrongCluster { ours: placement.cluster_id.clone() });
        }
        let ours = u16::try_from(placement.partitions.len()).unwrap_or(u16::MAX);
        if partitions != ours {
            return MembershipAnswer::NotWelcome(JoinRefusal::Partitions { ours });
        }
        self.admit(newcomer).await
    }

    async fn let_back_in(&self, cluster_id: &str, newcomer: JoiningNode) -> MembershipAnswer {
        let placement = self.placement_now();
        if !placement.is_bootstrapped() {
            return MembershipAnswer::NotLeader { leader: None };
        }
        if cluster_id != placement.cluster_id {
            return MembershipAnswer::NotWelcome(JoinRefusal::WrongCluster { ours: placement.cluster_id.clone() });
        }
        let _held = self.membership.write().await;
        let placement = self.placement_now();
        let is_known = |placement: &Placement| {
            placement.members.get(&newcomer.name).is_some_and(|member| member.raft_id == newcomer.raft_id)
        };
        if !is_known(&placement) {
            // A node that gets this rejection ends permanently. So a leader that others may have replaced already must not give it.
            if !self.is_confirmed().await {
                return MembershipAnswer::NotLeader { leader: None };
            }
            if !is_known(&self.placement_now()) {
                return MembershipAnswer::NotWelcome(JoinRefusal::Removed);
            }
        }
        self.admit(newcomer).await
    }

    /// Whether a quorum confirms that this node leads the placement. What is applied here is then as new as this call.
    async fn is_confirmed(&self) -> bool {
        let Some(group) = self.placement_group() else { return false };
        tokio::time::timeout(Duration::from_millis(LEASE_ANSWER_MS), group.leads_still()).await.unwrap_or(false)
    }

    async fn admit(&self, newcomer: JoiningNode) -> MembershipAnswer {
        let name = newcomer.name.clone();
        match self.commit(PlacementCommand::Admit(newcomer)).await {
            MembershipAnswer::Done(Ok(applied)) => {
                // A waiting node repeats its request.
                match applied {
                    Applied::Changed => tracing::info!(node = %name, ?applied, "admitted a node"),
                    Applied::Unchanged => tracing::debug!(node = %name, ?applied, "admitted a node"),
                }
                self.welcome()
            }
            MembershipAnswer::Done(Err(refusal)) => {
                tracing::warn!(node = %name, %refusal, "rejected a join request");
                MembershipAnswer::NotWelcome(JoinRefusal::Placement(refusal))
            }
            other => other,
        }
    }

    fn welcome(&self) -> MembershipAnswer {
        let (placement, me) = (self.placement_now(), &self.base.about);
        let mut members = self.base.side.members(&placement);
        if let Some(mine) = members.iter_mut().find(|member| member.raft_id == me.raft_id) {
            (mine.generation, mine.peer) = (me.generation, me.peer.clone());
        }
        MembershipAnswer::Welcome(JoinWelcome {
            cluster_id: placement.cluster_id.clone(),
            partitions: u16::try_from(placement.partitions.len()).unwrap_or(u16::MAX),
            replication: placement.replication,
            members,
        })
    }

    async fn renew(&self, from: &Peer, heartbeat: &Heartbeat) -> MembershipAnswer {
        let Some(group) = self.placement_group() else { return MembershipAnswer::NotLeader { leader: None } };
        if self.hear(from.raft_id, heartbeat) {
            self.lease_news.notify_one();
        }
        if !self.is_confirmed().await {
            return MembershipAnswer::NotLeader { leader: None };
        }
        let placement = self.placement_now();
        let known = placement.members.get(&from.name);
        if known.is_none_or(|member| member.raft_id != from.raft_id) {
            return MembershipAnswer::NotWelcome(JoinRefusal::Removed);
        }
        let median_unix_ms =
            self.leases.lock().median_unix_ms(&placement, self.now_ms(), (self.base.wall_clock)()).unwrap_or(0);
        MembershipAnswer::HeartbeatAnswer(HeartbeatAnswer {
            term: group.term(),
            epoch: placement.epoch,
            median_unix_ms,
        })
    }

    fn hear(&self, raft_id: u64, heartbeat: &Heartbeat) -> bool {
        self.leases.lock().hear(raft_id, heartbeat, self.now_ms(), (self.base.wall_clock)())
    }

    /// Proposes `command` to the placement group, which this node leads.
    pub(crate) async fn commit(&self, command: PlacementCommand) -> MembershipAnswer {
        let Some(group) = self.placement_group() else { return MembershipAnswer::NotLeader { leader: None } };
        let admits = matches!(command, PlacementCommand::Admit(_));
        let _held = if admits { None } else { Some(self.membership.read().await) };
        tracing::debug!(?command, "proposing a placement change");
        match group.propose(command).await {
            Ok(done) => MembershipAnswer::Done(done),
            Err(ProposeError::NotLeader { leader }) => MembershipAnswer::NotLeader { leader },
            Err(ProposeError::Busy) => MembershipAnswer::Busy,
            Err(ProposeError::Unknown) => MembershipAnswer::Unsure,
        }
    }
}
