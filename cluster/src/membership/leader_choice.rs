//! The rule for who should lead a group: the placement's choice while that node is fit, and otherwise a fitter voter than the current
//! leader. It only directs transfers. Any voter can still win an election.

use super::local_node::LocalNode;
use crate::{base::group_ids::PLACEMENT, health::detector::Detector};
use parking_lot::Mutex;
use rollcall_presence::{Member, NodeName, PartitionId, Placement};
use tokio::time::Instant;

/// How well a node can lead, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fitness {
    Fit,
    /// Some of its replicas are behind, so its link or its disk is busy. It keeps what it leads.
    CatchingUp,
    /// It is slow, or has not been well for long enough.
    Slow,
    /// It has less room than most voters, and would reject writes that they accept.
    Full,
    /// It has yet to check its stored rows of the group, and would serve only afterward.
    Unchecked,
    /// It is down or leaving, its clock is wrong, or it reaches no quorum of the group.
    Excluded,
}

/// The Raft id and the fitness of each of a group's `voters`.
pub(super) fn fitness_of(
    local: &LocalNode,
    health: &Mutex<Detector>,
    placement: &Placement,
    id: PartitionId,
    voters: &[NodeName],
) -> Vec<(u64, Fitness)> {
    let capacity = &local.replica_set.context().capacity;
    let (majority, health, now) = (capacity.of_majority(voters), health.lock(), Instant::now());
    let assigned = placement.assignment(id).and_then(|at| at.leader.as_ref());
    let fitness = |node: &NodeName, member: &Member| {
        let report = health.last_report(node);
        // The planner checks the clock of the node that it assigns.
        let needs_clock = id != PLACEMENT && assigned != Some(node);
        let has_wrong_clock = needs_clock && report.is_some_and(|report| report.has_wrong_clock);
        // A transfer to it would only leave the group without a leader until the next election.
        let is_cut_off = node != local.me() && report.is_some_and(|report| !report.reaches_quorum(voters));
        if !member.accepts_replicas() || has_wrong_clock || is_cut_off {
            Fitness::Excluded
        } else if report.is_some_and(|report| report.unchecked.contains(&id)) {
            Fitness::Unchecked
        } else if capacity.of(node).stands_out_from(majority) {
            Fitness::Full
        } else if report.is_some_and(|report| report.health.slowness.is_some()) {
            Fitness::Slow
        } else if node != local.me() && health.is_catching_up(node, now) {
            Fitness::CatchingUp
        } else {
            Fitness::Fit
        }
    };
    let members = voters.iter().filter_map(|node| placement.members.get_key_value(node));
    members.map(|(node, member)| (member.raft_id, fitness(node, member))).collect()
}

/// The voter to which the leader `me` should transfer the group `id`, if any. One that `is_ready` to take over comes first.
pub(super) fn successor(
    id: PartitionId,
    me: u64,
    assigned: Option<u64>,
    voters: &[(u64, Fitness)],
    is_ready: impl Fn(u64) -> bool,
) -> Option<u64> {
    let own = voters.iter().find(|(voter, _)| *voter == me).map_or(Fitness::Fit, |(_, fitness)| *fitness);
    let mut ranked = Vec::new();
    for &(voter, fitness) in voters.iter().filter(|(voter, _)| *voter != me) {
        let is_assigned = Some(voter) == assigned;
        if fitness < own || (is_assigned && fitness == Fitness::Fit) {
            ranked.push(((!is_ready(voter), fitness, !is_assigned), voter));
        }
    }
    let best = ranked.iter().map(|(rank, _)| *rank).min()?;
    ranked.retain(|(rank, _)| *rank == best);
    // Equal candidates share the groups.
    Some(ranked[usize::from(id.0) % ranked.len()].1)
}

#[cfg(test)]
mod tests {
    use super::{Fitness::*, *};

    /// Where node 0 sends two partitions.
    fn successors(assigned: u64, fitness: [Fitness; 3], ready: &[u64]) -> [Option<u64>; 2] {
        let voters: Vec<_> = (0..).zip(fitness).collect();
        [0, 1].map(|id| successor(PartitionId(id), 0, Some(assigned), &voters, |voter| ready.contains(&voter)))
    }

    #[test]
    fn a_fit_leader_hands_over_only_to_the_assigned_node_and_only_if_that_is_fit() {
        assert_eq!(successors(0, [Fit; 3], &[1, 2]), [None; 2]);
        assert_eq!(successors(1, [Fit; 3], &[2]), [Some(1); 2]);
        for unfit in [CatchingUp, Slow, Full, Unchecked, Excluded] {
            assert_eq!(successors(1, [Fit, unfit, Fit], &[1, 2]), [None; 2], "{unfit:?}");
        }
    }

    #[test]
    fn an_unfit_leader_hands_over_to_the_fittest_voters_that_are_ready() {
        for unfit in [Slow, Full, Unchecked, Excluded] {
            assert_eq!(successors(0, [unfit, Fit, Fit], &[1, 2]), [Some(1), Some(2)]);
            assert_eq!(successors(1, [unfit, Fit, Fit], &[1, 2]), [Some(1); 2]);
            assert_eq!(successors(1, [unfit, Fit, Fit], &[2]), [Some(2); 2]);
            assert_eq!(successors(1, [unfit, Slow, Fit], &[1, 2]), [Some(2); 2]);
            assert_eq!(successors(1, [unfit, unfit, Excluded], &[1, 2]), [None; 2]);
        }
        assert_eq!(successors(1, [Excluded, Slow, Excluded], &[1]), [Some(1); 2], "a slow leader is better than none");
    }
}
