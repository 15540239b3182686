//! Decides from a peer's evidence whether its Raft messages may pass. It is pure.

use super::message::Evidence;
use crate::{
    base::injected::{self, InjectedClusterBug},
    protocol::messages::SyncPosition,
    raft::{
        commit_point::{Agreement, CommitPoint},
        gate_state::Standing,
    },
};
use rollcall_presence::PartitionId;
use std::collections::BTreeSet;

/// What follows from a peer's evidence.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Its groups do not run yet, or it is an old copy that is about to exit.
    Wait,
    /// Its messages may pass.
    Pass {
        /// Whether it has taken part in a group as an old copy.
        is_old_copy: bool,
    },
    /// The two have committed different entries in these groups.
    Conflict(BTreeSet<PartitionId>),
    /// The same, and this group goes on without this node.
    Diverged(PartitionId),
}

/// Judges `evidence`. `seen` is the peer's furthest position from before it was requested. `local` returns what this node's replica of a
/// group finds at a commit point, and whether that replica is serving.
pub(super) fn judge(
    evidence: &Evidence,
    seen: Option<SyncPosition>,
    local: impl Fn(PartitionId, CommitPoint) -> Option<(Agreement, bool)>,
) -> Verdict {
    let is_old_copy = evidence.standing != Standing::Readmitted
        && seen.is_some_and(|seen| !evidence.lineage.covers(seen, evidence.synced))
        && !injected::is_active(InjectedClusterBug::OldCopyNotFenced);
    let Some(replicas) = evidence.replicas.as_ref().filter(|_| !is_old_copy || evidence.standing != Standing::Starting)
    else {
        return Verdict::Wait;
    };
    if injected::is_active(InjectedClusterBug::CommittedEntriesGivenUp) {
        return Verdict::Pass { is_old_copy };
    }
    let mut conflicts = BTreeSet::new();
    for (group, theirs) in replicas {
        let Some((ours, is_serving)) = local(*group, theirs.commit) else { continue };
        // With an old copy, only the same entry or a leader that this replica follows proves that the two have one history.
        let is_unknown = theirs.agreement == Agreement::Unknown || (ours == Agreement::Unknown && !is_serving);
        let is_suspect = is_old_copy && is_unknown;
        if ours == Agreement::Conflict || theirs.agreement == Agreement::Conflict || is_suspect {
            if theirs.is_serving && !is_serving {
                return Verdict::Diverged(*group);
            }
            conflicts.insert(*group);
        }
    }
    if conflicts.is_empty() { Verdict::Pass { is_old_copy } } else { Verdict::Conflict(conflicts) }
}

#[cfg(test)]
mod tests {
    use super::{super::message::ReplicaEvidence, *};
    use crate::{protocol::wire::StoredLogId, storage::lineage::Lineage};
    use Agreement::{Conflict, Consistent, Unknown};
    use Standing::{Participating, Readmitted, Starting};

    const GROUP: PartitionId = PartitionId(0);

    /// Judges a peer that has synced batch 10, and was seen at the batch `seen`.
    fn verdict(standing: Standing, seen: u64, theirs: (Agreement, bool), ours: (Agreement, bool)) -> Verdict {
        let mut lineage = Lineage::default();
        lineage.begin(1, 0);
        let commit = CommitPoint { id: StoredLogId { term: 1, index: 1 }, at: None, leader: None, first_write: None };
        let evidence = Evidence {
            name: rollcall_presence::NodeName::new("n2").unwrap(),
            raft_id: 2,
            generation: 1,
            standing,
            lineage,
            synced: 10,
            seen: None,
            diverged: BTreeSet::new(),
            election_timeout_ms: 0,
            replicas: Some(
                [(GROUP, ReplicaEvidence { commit, last: None, agreement: theirs.0, is_serving: theirs.1 })].into(),
            ),
        };
        judge(&evidence, Some(SyncPosition { run: 1, batch: seen }), |_, _| Some(ours))
    }

    #[test]
    fn an_old_copy_passes_only_after_it_has_taken_part_or_was_readmitted() {
        let of = |standing, seen| verdict(standing, seen, (Consistent, true), (Consistent, true));
        assert_eq!(of(Starting, 10), Verdict::Pass { is_old_copy: false });
        assert_eq!(of(Starting, 11), Verdict::Wait);
        assert_eq!(of(Participating, 11), Verdict::Pass { is_old_copy: true });
        assert_eq!(of(Readmitted, 11), Verdict::Pass { is_old_copy: false });
    }

    #[test]
    fn in_a_conflict_only_the_node_outside_the_quorum_gives_way() {
        let of = |theirs, ours| verdict(Participating, 10, theirs, ours);
        assert_eq!(of((Conflict, true), (Consistent, false)), Verdict::Diverged(GROUP));
        assert_eq!(of((Consistent, true), (Conflict, false)), Verdict::Diverged(GROUP));
        for (theirs, ours) in [(false, true), (false, false), (true, true)] {
            assert_eq!(of((Conflict, theirs), (Conflict, ours)), Verdict::Conflict([GROUP].into()));
        }
    }

    #[test]
    fn an_unknown_history_counts_as_a_conflict_only_on_an_old_copy() {
        let of = |seen| verdict(Participating, seen, (Unknown, true), (Consistent, false));
        assert_eq!(of(10), Verdict::Pass { is_old_copy: false });
        assert_eq!(of(11), Verdict::Diverged(GROUP));
        let purged_here = |is_serving| verdict(Participating, 11, (Consistent, true), (Unknown, is_serving));
        assert_eq!(purged_here(true), Verdict::Pass { is_old_copy: true });
        assert_eq!(purged_here(false), Verdict::Diverged(GROUP));
    }
}
