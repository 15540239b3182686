//! Makes this node instance known to the cluster: bootstraps the cluster, or announces the start until the placement names it.
//!
//! This runs in the background while the groups of this node run, so that the nodes of a cluster that starts as a whole do not wait for
//! each other.

use super::{
    Control,
    message::{JoinRefusal, JoinWelcome, MembershipAnswer, MembershipQuestion},
};
use crate::limits::{ASK_LEADER_MS, JOIN_PAUSE_MS, LOST_MS};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::{JoiningNode, PROTOCOL_WITH_ZONES, Placement, PlacementCommand};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// The protocol version that a node announces if it supports up to `newest`. A cluster of several members admits at most the version
/// after its own, so a node that skipped a release takes one step with each restart.
fn offered_rules(placement: &Placement, newest: u16) -> u16 {
    if placement.members.len() > 1 { newest.min(placement.protocol_version.saturating_add(1)) } else { newest }
}

/// What came of announcing this start.
enum AnnounceOutcome {
    /// A member knows this node's address.
    Accepted,
    /// This node is not a member anymore.
    Removed,
    /// No member has accepted it.
    Pending,
}

impl Control {
    /// Registers this start, and keeps it registered until the node is removed.
    pub(crate) async fn register(self: Arc<Self>) {
        let mut placement = self.placement();
        let mut pause_ms = JOIN_PAUSE_MS.0;
        let mut met = Instant::now();
        let mut is_address_known = false;
        loop {
            let now = placement.borrow_and_update().clone();
            if self.base.founder && !now.is_bootstrapped() {
                self.found().await;
            } else if !self.is_settled(&now) || met.elapsed() > Duration::from_millis(LOST_MS) {
                if !is_address_known && self.exit_if_previous_address_is_in_use(&now).await {
                    return;
                }
                match self.announce(pause_ms > JOIN_PAUSE_MS.0).await {
                    AnnounceOutcome::Removed => return,
                    AnnounceOutcome::Accepted => is_address_known = true,
                    AnnounceOutcome::Pending => {}
                }
            } else {
                pause_ms = JOIN_PAUSE_MS.0;
                self.tell_zone(&now).await;
                // The start is known. Check again when the placement changes, or when no placement leader responds for too long.
                let _ = timeout(Duration::from_millis(LOST_MS / 2), placement.changed()).await;
                if self.quorum_contact.borrow().confirmed && !self.is_behind() {
                    met = Instant::now();
                }
                continue;
            }
            let _ = timeout(Duration::from_millis(pause_ms), placement.changed()).await;
            pause_ms = (pause_ms * 2).min(JOIN_PAUSE_MS.1);
        }
    }

    /// Has the placement record the zone of this node, if it has another one. Older nodes know of no zones.
    async fn tell_zone(&self, placement: &Placement) {
        let zone = self.base.zone.clone();
        if placement.protocol_version < PROTOCOL_WITH_ZONES || placement.zones.get(self.me()) == zone.as_ref() {
            return;
        }
        let question = MembershipQuestion::Propose(PlacementCommand::SetZone { name: self.me().clone(), zone });
        let answer = self.ask_leader(&question, Duration::from_millis(ASK_LEADER_MS)).await;
        if !matches!(answer, Ok(MembershipAnswer::Done(Ok(_)))) {
            tracing::debug!(?answer, "this node's zone is not recorded yet");
        }
    }

    /// Whether the placement here is older than the one by which this node was last confirmed. That lasts if the placement leader
    /// joined while this node was cut off: the two do not link until a third node introduces them.
    pub(crate) fn is_behind(&self) -> bool {
        let epoch = self.placement_now().epoch;
        self.confirmed.borrow().is_some_and(|confirmed| confirmed.epoch > epoch)
    }

    async fn found(&self) {
        if !self.leads_placement() {
            let mut role = self.base.hosting.placement_role_watch();
            let _ = timeout(Duration::from_millis(JOIN_PAUSE_MS.1), role.changed()).await;
        }
        if !self.leads_placement() {
            return;
        }
        let command = PlacementCommand::Bootstrap {
            cluster_id: self.base.cluster_id.clone(),
            partitions: self.base.partitions,
            replication: self.base.replication,
            first: self.base.about.clone(),
        };
        match self.commit(command).await {
            MembershipAnswer::Done(Ok(_)) => {
                tracing::info!(cluster = self.base.cluster_id, "bootstrapped a new cluster")
            }
            answer => tracing::warn!(?answer, "cluster bootstrap has not completed yet"),
        }
    }

    /// Announces this start.
    async fn announce(&self, by_address: bool) -> AnnounceOutcome {
        let rules = offered_rules(&self.placement_now(), self.base.about.protocol_version);
        let question = MembershipQuestion::Announce {
            cluster_id: self.base.cluster_id.clone(),
            newcomer: JoiningNode { protocol_version: rules, ..self.base.about.clone() },
        };
        let patience = Duration::from_millis(if by_address { ASK_LEADER_MS / 5 } else { ASK_LEADER_MS / 2 });
        let mut answer = self.ask_leader(&question, patience).await.ok();
        if answer.is_none() {
            answer = self.ask_by_address(&question).await;
        }
        match answer {
            Some(MembershipAnswer::Welcome(welcome)) => {
                if rules < self.base.about.protocol_version {
                    tracing::warn!(
                        "the cluster advances one protocol version at a time, so this node runs version {rules} for now: once all \
                         nodes are upgraded, restart them again one by one"
                    );
                }
                self.be_welcome(&welcome);
                return AnnounceOutcome::Accepted;
            }
            Some(MembershipAnswer::NotWelcome(JoinRefusal::Removed)) => {
                self.note_removal();
                return AnnounceOutcome::Removed;
            }
            Some(MembershipAnswer::NotWelcome(refusal)) => {
                tracing::error!(
                    ?refusal,
                    "the cluster rejected this node's registration; its Raft groups keep running, but it gets no \
                     new assignments"
                );
            }
            answer => tracing::debug!(?answer, "this node's restart is not registered yet"),
        }
        AnnounceOutcome::Pending
    }

    /// Sends the request to all known addresses in parallel. Any member passes the request on to the placement leader. If there is none, it
    /// records this node's new address.
    async fn ask_by_address(&self, question: &MembershipQuestion) -> Option<MembershipAnswer> {
        // Members that have moved count with their new addresses. The placement here learns of those only once this node is reached.
        let members = self.base.side.members(&self.placement_now());
        let known = members.iter().filter(|member| member.name != *self.me()).map(|member| member.peer.as_str());
        let addresses: BTreeSet<&str> = known.chain(self.base.join.iter().map(String::as_str)).collect();
        let ask = |address| async move {
            let asked = self.base.link.join(address, question.sealed());
            (address, timeout(Duration::from_millis(ASK_LEADER_MS), asked).await)
        };
        let mut answers: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        while let Some((address, answer)) = answers.next().await {
            match answer {
                Ok(Ok(bytes)) => match MembershipAnswer::opened(&bytes) {
                    Some(answer @ (MembershipAnswer::Welcome(_) | MembershipAnswer::NotWelcome(_))) => {
                        return Some(answer);
                    }
                    answer => tracing::debug!(address, ?answer, "no response from the placement leader"),
                },
                Ok(Err(error)) => tracing::debug!(%error, "no response from a known address"),
                Err(_) => {}
            }
        }
        None
    }

    fn be_welcome(&self, welcome: &JoinWelcome) {
        let placement = self.placement_now();
        for member in welcome.members.iter().filter(|member| member.name != *self.me()) {
            self.base.side.has_moved(&placement, member);
        }
        self.base.side.introduce(&welcome.members);
        self.know_members();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{NodeName, apply_placement};

    #[test]
    fn a_cluster_that_skipped_a_release_advances_one_version_per_round_of_restarts() {
        let node = |raft_id: u64, generation, rules| JoiningNode {
            name: NodeName::new(&format!("n{raft_id}")).unwrap(),
            raft_id,
            generation,
            http: format!("h:{raft_id}"),
            peer: format!("p:{raft_id}"),
            version: "0".into(),
            protocol_version: rules,
        };
        let mut placement = Placement::default();
        let found =
            PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 1, replication: 3, first: node(1, 1, 3) };
        for command in [found, PlacementCommand::Admit(node(2, 1, 3))] {
            apply_placement(&mut placement, &command).unwrap();
        }
        for (generation, expected) in [(2, 4), (3, 5)] {
            for raft_id in [1, 2] {
                let restarted = node(raft_id, generation, offered_rules(&placement, 5));
                apply_placement(&mut placement, &PlacementCommand::Admit(restarted)).unwrap();
            }
            assert_eq!(placement.protocol_version, expected);
        }
    }
}
