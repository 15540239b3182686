//! Checks whether this node reaches a majority of the members. A node that does not is cut off.
//!
//! This needs no placement leader. Without one no node joins, moves or is declared dead, but homes, watches and connections continue.

use super::{local_node::LocalNode, quorum_contact::Contact, removal::Removal};
use crate::base::limits::{REACH_CHECK_MS, REACH_LOST_MS};
use rollcall_presence::{Member, NodeName, Placement};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// Whether the node `me` reaches a majority of `placement`'s members, itself included. Members that were never up, are being removed, or
/// were replaced after a long absence do not count. Exactly half is enough where the placement leader has a quorum (`has_leader`).
/// Otherwise an even split would cut off both halves, although one of them can go on.
fn is_majority(
    placement: &Placement,
    me: &NodeName,
    has_leader: bool,
    reaches: impl Fn(&NodeName, &Member) -> bool,
) -> bool {
    if !placement.members.contains_key(me) {
        return false;
    }
    let counted = placement.members.iter().filter(|(_, member)| member.keeps_replicas());
    let (mut all, mut reached) = (0, 0);
    for (name, member) in counted {
        all += 1;
        reached += usize::from(name == me || reaches(name, member));
    }
    reached * 2 > all || (reached * 2 == all && has_leader)
}

/// Keeps the quorum contact in line with the links.
pub(super) struct ReachabilityMonitor {
    pub(super) node: Arc<LocalNode>,
    pub(super) contact: Arc<Contact>,
    pub(super) removal: Arc<Removal>,
}

impl ReachabilityMonitor {
    /// Runs until the task is aborted.
    pub(super) async fn run(self) {
        let (mut placement, mut quorum_contact) = (self.node.placement(), self.contact.subscribe());
        let mut reached_at = None;
        loop {
            placement.mark_unchanged();
            quorum_contact.mark_unchanged();
            if self.reaches_majority() {
                reached_at = Some(Instant::now());
                self.contact.update(|quorum_contact| quorum_contact.reaches_majority = true);
            } else if reached_at.is_none_or(|at| at.elapsed() >= Duration::from_millis(REACH_LOST_MS)) {
                self.contact.update(|quorum_contact| quorum_contact.reaches_majority = false);
            }
            // A change of the placement or of the contact is checked at once, so that a node that has just bootstrapped, joined or found
            // its leader does not wait.
            let changed = async {
                tokio::select! {
                    _ = placement.changed() => {}
                    _ = quorum_contact.changed() => {}
                }
            };
            let _ = timeout(Duration::from_millis(REACH_CHECK_MS), changed).await;
        }
    }

    fn reaches_majority(&self) -> bool {
        let has_leader = self.contact.current().confirmed;
        let reaches = |name: &NodeName, member: &Member| self.node.link().reaches(name, member.raft_id);
        !self.removal.is_removed() && is_majority(&self.node.current_placement(), self.node.me(), has_leader, reaches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{JoiningNode, MemberPhase, MemberState, PlacementCommand, apply_placement};

    fn name(n: u64) -> NodeName {
        NodeName::new(&format!("n{n}")).unwrap()
    }

    /// A cluster of `count` nodes that are up.
    fn cluster(count: u64) -> Placement {
        let newcomer = |n| JoiningNode {
            name: name(n),
            raft_id: n,
            generation: 1,
            http: "h:1".into(),
            peer: "p:1".into(),
            version: "0".into(),
            protocol_version: 1,
        };
        let mut placement = Placement::default();
        let found =
            PlacementCommand::Bootstrap { cluster_id: "c".into(), partitions: 2, replication: 3, first: newcomer(1) };
        let others = (2..=count).flat_map(|n| {
            [PlacementCommand::Admit(newcomer(n)), PlacementCommand::DeclareUp { name: name(n), generation: 1 }]
        });
        for command in std::iter::once(found).chain(others) {
            apply_placement(&mut placement, &command).unwrap();
        }
        placement
    }

    /// Whether n1 is in touch with the cluster while it reaches the nodes `reached`.
    fn is_in_touch(placement: &Placement, has_leader: bool, reached: &[u64]) -> bool {
        is_majority(placement, &name(1), has_leader, |_, member| reached.contains(&member.raft_id))
    }

    #[test]
    fn a_majority_is_enough_and_a_minority_is_not_regardless_of_the_placement_leader() {
        let five = cluster(5);
        for has_leader in [false, true] {
            assert!(is_in_touch(&five, has_leader, &[2, 3]));
            assert!(!is_in_touch(&five, has_leader, &[2]));
        }
        assert!(is_in_touch(&cluster(1), false, &[]), "a node by itself has lost nobody");
        assert!(!is_in_touch(&Placement::default(), true, &[2, 3]), "it belongs to no cluster yet");
    }

    #[test]
    fn in_an_even_split_the_half_with_the_placement_leader_counts() {
        for half in [(2, &[][..]), (4, &[2])] {
            assert!(is_in_touch(&cluster(half.0), true, half.1));
            assert!(!is_in_touch(&cluster(half.0), false, half.1));
        }
    }

    #[test]
    fn members_that_hold_nothing_do_not_count() {
        let mut placement = cluster(3);
        let uncounted = [
            MemberState::Joining,
            MemberState::Removing,
            MemberState::Down(MemberPhase::Joining),
            MemberState::Down(MemberPhase::Gone),
        ];
        for state in uncounted {
            for gone in [2, 3] {
                placement.members.get_mut(&name(gone)).unwrap().state = state;
            }
            assert!(is_in_touch(&placement, false, &[]), "{state:?}");
        }
        placement.members.get_mut(&name(2)).unwrap().state = MemberState::Down(MemberPhase::Staying);
        assert!(!is_in_touch(&placement, false, &[]), "one that is expected back counts");
    }
}
