//! Raises the cluster's protocol version where announcements do not: for `rollcall finalize`, and for data of old releases.
//!
//! That ends the chance of a rollback, so it is proposed only while no member runs an earlier release.

use super::{
    address_book::AddressBook,
    admin::{Admin, AdminError},
    local_node::LocalNode,
    placement_writer::PlacementWriter,
    protocol_probe::{Compatibility, UPGRADE_PATH, compatibility, probe},
};
use crate::base::{
    limits::{LEADER_REQUEST_TIMEOUT_MS, PLAN_EVERY_MS},
    tasks::OnFatal,
};
use futures::future::join_all;
use rollcall_presence::{NodeName, OLDEST_PEER_PROTOCOL, PROTOCOL_VERSION, Placement, PlacementCommand};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// The newest protocol version of each member that responds.
type RunningProtocols = BTreeMap<NodeName, u16>;

/// Raises the protocol version.
pub(crate) struct Upgrader {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) admin: Arc<Admin>,
    pub(super) on_fatal: OnFatal,
}

impl Upgrader {
    /// Raises the cluster to this binary's protocol version, and returns the version in effect.
    pub(crate) async fn finalize(&self) -> Result<u16, AdminError> {
        if self.node.current_placement().protocol_version < PROTOCOL_VERSION {
            let running = self.running_protocols().await;
            let blockers = finalize_blockers(&self.node.current_placement(), &running);
            if !blockers.is_empty() {
                let blockers = blockers.join("; ");
                return Err(AdminError::Rejected(format!("cannot finalize the upgrade: {blockers}")));
            }
            self.admin.submit(PlacementCommand::RaiseProtocol { version: PROTOCOL_VERSION }).await?;
        }
        // The caller's next request to this node may need the new version.
        let mut placement = self.node.placement();
        let applied = placement.wait_for(|placement| placement.protocol_version >= PROTOCOL_VERSION);
        let _ = timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), applied).await;
        Ok(PROTOCOL_VERSION)
    }

    /// Brings a cluster that an old release has stored to the oldest supported version. That takes only a quorum. Terminates the
    /// process if a member still runs an earlier release in such a cluster.
    pub(super) async fn advance_old_cluster(self: Arc<Self>) {
        let _ = self.node.placement().wait_for(|placement| placement.is_bootstrapped()).await;
        while self.node.current_placement().protocol_version < OLDEST_PEER_PROTOCOL {
            match self.running_protocols().await.into_iter().min_by_key(|(_, protocol)| *protocol) {
                Some((name, ..PROTOCOL_VERSION)) if self.is_outdated(&name).await => {
                    return (self.on_fatal)(&format!("{name} runs an earlier release: {UPGRADE_PATH}"));
                }
                Some((_, PROTOCOL_VERSION..)) if self.node.leads_placement() => {
                    let response = self.writer.raise_protocol(OLDEST_PEER_PROTOCOL).await;
                    tracing::info!(?response, "advancing the cluster to protocol version {OLDEST_PEER_PROTOCOL}");
                }
                _ => {}
            }
            sleep(Duration::from_millis(2 * PLAN_EVERY_MS)).await;
        }
    }

    /// Asks the member, because this node's placement may only be behind.
    async fn is_outdated(&self, name: &NodeName) -> bool {
        let members = self.addresses.members();
        let Some(member) = members.iter().find(|member| member.name == *name) else { return false };
        compatibility(self.node.link(), &member.peer, Some(&self.node.cluster_id), self.node.partitions).await
            == Some(Compatibility::Outdated)
    }

    async fn running_protocols(&self) -> RunningProtocols {
        let members = self.addresses.members();
        let probes = members.into_iter().filter(|member| member.name != *self.node.me()).map(|member| async move {
            let protocol = probe(self.node.link(), &member.peer, Some(&self.node.cluster_id)).await?;
            Some((member.name, protocol))
        });
        let probes: Vec<_> = probes.collect();
        join_all(probes).await.into_iter().flatten().chain([(self.node.me().clone(), PROTOCOL_VERSION)]).collect()
    }
}

/// What an operator must do about each member that prevents the finalization.
fn finalize_blockers(placement: &Placement, running: &RunningProtocols) -> Vec<String> {
    let blockers = placement.members.iter().filter_map(|(name, member)| match running.get(name) {
        None => Some(format!("{name} is down, so start or remove it")),
        Some(protocol) if *protocol < PROTOCOL_VERSION => Some(format!("{name} runs an older release, so upgrade it")),
        Some(_) if member.is_down() || member.release().protocol < PROTOCOL_VERSION => {
            Some(format!("{name} has not rejoined yet, so wait for it"))
        }
        Some(_) => None,
    });
    blockers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::leader_service::admitted_protocol;
    use rollcall_presence::{Applied, JoiningNode, apply_placement, codec};

    fn node(raft_id: u64, version: &str, protocol_version: u16) -> JoiningNode {
        let (name, http, peer) = (NodeName::new(&format!("n{raft_id}")).unwrap(), "h:1".into(), "p:1".into());
        JoiningNode { name, raft_id, generation: 1, http, peer, version: version.into(), protocol_version }
    }

    fn cluster_of([first, second]: [JoiningNode; 2]) -> Placement {
        let mut placement = Placement::default();
        let bootstrap = PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 1, replication: 3, first };
        for command in [bootstrap, PlacementCommand::Admit(second)] {
            apply_placement(&mut placement, &command).unwrap();
        }
        placement
    }

    #[test]
    fn a_held_node_can_repeat_its_announcement_after_the_finalization() {
        let held = node(1, "0.6.0+p10", 9);
        let mut placement = cluster_of([held.clone(), node(2, "0.6.0+p10", 10)]);
        assert_eq!((placement.protocol_version, admitted_protocol(&held, 9)), (9, Ok(9)));
        let raise = PlacementCommand::RaiseProtocol { version: 10 };
        assert_eq!(codec::encode(&raise), [18, 10]);
        assert_eq!(
            [(); 2].map(|()| apply_placement(&mut placement, &raise).unwrap()),
            [Applied::Changed, Applied::Unchanged]
        );
        let again = JoiningNode { protocol_version: admitted_protocol(&held, 10).unwrap(), ..held };
        assert_eq!(apply_placement(&mut placement, &PlacementCommand::Admit(again)), Ok(Applied::Unchanged));
    }

    #[test]
    fn an_older_binary_is_never_admitted_with_a_newer_version() {
        assert_eq!(admitted_protocol(&node(1, "0.5.0+p9", 9), 10), Ok(9));
        let rejection = admitted_protocol(&node(1, "0.4.0+p8", 8), 8).unwrap_err();
        assert!(format!("{rejection:?}").contains("upgrade it to Rollcall"), "{rejection:?}");
    }

    #[test]
    fn a_member_that_was_rolled_back_blocks_the_finalization_before_it_has_announced_that() {
        let placement = cluster_of([node(1, "0.6.0+p10", 9), node(2, "0.6.0+p10", 9)]);
        let blockers = |running: [u16; 2]| {
            finalize_blockers(&placement, &placement.members.keys().cloned().zip(running).collect())
        };
        assert!(blockers([10, 10]).is_empty());
        assert_eq!(blockers([10, 9]), ["n2 runs an older release, so upgrade it"]);
    }
}
