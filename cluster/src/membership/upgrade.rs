//! Raises the cluster's protocol version where announcements do not: for data of old releases, and for `rollcall finalize`.
//!
//! Either ends the chance of a rollback. Old data rises as soon as a quorum of the placement group runs this release, because earlier
//! releases cannot link with it. Until then no node has the [role](crate::replicas::role) of a leader, so nothing else is proposed.

use super::{
    address_book::AddressBook,
    admin::{Admin, AdminError},
    identify::{Identity, identify},
    local_node::LocalNode,
    long_wait::LongWait,
    placement_writer::PlacementWriter,
};
use crate::base::limits::{LEADER_REQUEST_TIMEOUT_MS, PLAN_EVERY_MS, STARTUP_PROBE_MS};
use futures::future::join_all;
use rollcall_presence::{NodeName, Placement, PlacementCommand};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// The newest protocol version of each member that responds.
type RunningProtocols = BTreeMap<NodeName, u16>;

/// Raises the protocol version.
pub(crate) struct Upgrader {
    pub(super) node: Arc<LocalNode>,
    pub(super) addresses: Arc<AddressBook>,
    pub(super) writer: Arc<PlacementWriter>,
    pub(super) admin: Arc<Admin>,
}

impl Upgrader {
    /// Brings a cluster that an old release has stored to the oldest supported version, unless this node is removed first.
    pub(super) async fn raise_old_cluster(self: Arc<Self>, is_removed: watch::Receiver<bool>) {
        let _ = self.node.placement().wait_for(|placement| placement.is_bootstrapped()).await;
        let (version, mut wait) = (*self.node.protocols.start(), LongWait::begin());
        while self.node.current_placement().protocol_version < version && !*is_removed.borrow() {
            // Earlier releases reject the directory once the entry is in its log, so a leader that has lost its quorum must not append it.
            if self.writer.confirm().await.is_ok() {
                tracing::info!(
                    "raising the cluster to protocol version {version}: earlier releases will reject its data"
                );
                match self.writer.commit(PlacementCommand::RaiseProtocol { version }).await {
                    Ok(Ok(_)) => {
                        return tracing::info!("raised the cluster to protocol version {version}");
                    }
                    response => tracing::debug!(?response, "the protocol version is not raised yet"),
                }
            }
            if let Some(waited_s) = wait.take_due() {
                self.log_wait(version, waited_s);
            }
            sleep(Duration::from_millis(PLAN_EVERY_MS)).await;
        }
    }

    fn log_wait(&self, version: u16, waited_s: u64) {
        let (placement, link) = (self.node.current_placement(), self.node.link());
        let others = placement.members.iter().filter(|(name, _)| *name != self.node.me());
        let absent = others.filter(|(name, member)| !link.reaches(name, member.raft_id));
        tracing::warn!(
            waited_s,
            absent = absent.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(","),
            "this node serves no clients until a quorum runs this release, and raises the cluster to protocol version {version}, which \
             cannot be undone. Take a backup, stop the absent members, upgrade them and start them again. If they are lost, run \
             `rollcall repair` here. If none is absent, check the network; see docs/operations/upgrade.md"
        );
    }

    /// Raises the cluster to this binary's protocol version, and returns that. No member may run an earlier release.
    pub(crate) async fn finalize(&self) -> Result<u16, AdminError> {
        let version = *self.node.protocols.end();
        if self.node.current_placement().protocol_version < version {
            let running = self.running_protocols().await;
            let blockers = finalize_blockers(&self.node.current_placement(), &running, version);
            if !blockers.is_empty() {
                let blockers = blockers.join("; ");
                return Err(AdminError::Rejected(format!("cannot finalize the upgrade: {blockers}")));
            }
            self.admin.submit(PlacementCommand::RaiseProtocol { version }).await?;
        }
        // The caller's next request to this node may need the new version.
        let mut placement = self.node.placement();
        let applied = placement.wait_for(|placement| placement.protocol_version >= version);
        let _ = timeout(Duration::from_millis(LEADER_REQUEST_TIMEOUT_MS), applied).await;
        Ok(version)
    }

    /// Asks the processes, because a member may have restarted with another binary since its last announcement.
    async fn running_protocols(&self) -> RunningProtocols {
        let members = self.addresses.members();
        let probes = members.into_iter().filter(|member| member.name != *self.node.me()).map(|member| async move {
            let identifying = identify(self.node.link(), &member.peer, self.node.this_node.raft_id);
            match timeout(Duration::from_millis(2 * STARTUP_PROBE_MS), identifying).await {
                Ok(Ok(Identity::Running { process, newest_protocol, .. })) if process.raft_id == member.raft_id => {
                    Some((member.name, newest_protocol))
                }
                _ => None,
            }
        });
        let probes: Vec<_> = probes.collect();
        let own = (self.node.me().clone(), *self.node.protocols.end());
        join_all(probes).await.into_iter().flatten().chain([own]).collect()
    }
}

/// What an operator must do about each member that prevents the rise to `version`.
fn finalize_blockers(placement: &Placement, running: &RunningProtocols, version: u16) -> Vec<String> {
    let blockers = placement.members.iter().filter_map(|(name, member)| match running.get(name) {
        None => Some(format!("{name} is down, so start or remove it")),
        Some(protocol) if *protocol < version => Some(format!("{name} runs an older release, so upgrade it")),
        Some(_) if member.is_down() || member.release().protocol < version => {
            Some(format!("{name} has not rejoined yet, so wait for it"))
        }
        Some(_) => None,
    });
    blockers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::admission::admitted_protocol;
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
        assert_eq!((placement.protocol_version, admitted_protocol(&held, 9)), (9, 9));
        let raise = PlacementCommand::RaiseProtocol { version: 10 };
        assert_eq!(codec::encode(&raise), [18, 10]);
        assert_eq!(
            [(); 2].map(|()| apply_placement(&mut placement, &raise).unwrap()),
            [Applied::Changed, Applied::Unchanged]
        );
        let again = JoiningNode { protocol_version: admitted_protocol(&held, 10), ..held };
        assert_eq!(apply_placement(&mut placement, &PlacementCommand::Admit(again)), Ok(Applied::Unchanged));
    }

    #[test]
    fn an_older_binary_is_never_admitted_with_a_newer_version() {
        assert_eq!(admitted_protocol(&node(1, "0.5.0+p9", 9), 10), 9);
    }

    #[test]
    fn a_member_that_was_rolled_back_blocks_the_finalization_before_it_has_announced_that() {
        let placement = cluster_of([node(1, "0.6.0+p10", 9), node(2, "0.6.0+p10", 9)]);
        let blockers = |running: [u16; 2]| {
            finalize_blockers(&placement, &placement.members.keys().cloned().zip(running).collect(), 10)
        };
        assert!(blockers([10, 10]).is_empty());
        assert_eq!(blockers([10, 9]), ["n2 runs an older release, so upgrade it"]);
    }
}
