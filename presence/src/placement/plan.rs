//! Plans the next steps of the placement, from the committed placement and the nodes that are alive.
//!
//! A plan has only a few steps, and each is valid right away. Repeated planning and execution converges. After a
//! crash, the next leader computes the same steps from the committed placement.

use super::{
    command::PlacementCommand,
    leaders,
    member::MemberState,
    replica_plan::{ObservedNodes, ReplicaChange, ReplicaPlan},
    state::Placement,
};
use crate::{id::NodeName, ring::PartitionId};
use alloc::vec::Vec;

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Move {
    /// Chooses another voter as the leader. The current leader transfers leadership to it.
    Lead {
        /// Which partition.
        partition: PartitionId,
        /// The new leader.
        node: NodeName,
    },
    /// Moves a partition to other replicas.
    Change {
        /// Which partition.
        partition: PartitionId,
        /// The wanted voters, sorted.
        voters: Vec<NodeName>,
        /// The wanted learners, sorted.
        learners: Vec<NodeName>,
    },
    /// Cancels a change that cannot finish.
    Cancel {
        /// Which partition.
        partition: PartitionId,
        /// The number of the change.
        change: u64,
    },
    /// Ends a drain: the node has transferred all its leaderships.
    FinishDrain {
        /// The node.
        name: NodeName,
    },
    /// Deletes a removed node from the members. It has no replicas any more.
    Forget {
        /// The node.
        name: NodeName,
    },
}

impl From<Move> for PlacementCommand {
    fn from(step: Move) -> Self {
        match step {
            Move::Lead { partition, node } => Self::PreferLeader { partition, node },
            Move::Change { partition, voters, learners } => Self::Begin { partition, voters, learners },
            Move::Cancel { partition, change } => Self::Cancel { partition, change },
            Move::FinishDrain { name } => Self::FinishDrain { name },
            Move::Forget { name } => Self::Forget { name },
        }
    }
}

/// The next steps, in the order in which to commit them. There are none when the placement is as good as it can be with
/// the nodes that are alive.
///
/// Leaderships come first and are not limited. At most [`CHANGES_MAX`](crate::limits::CHANGES_MAX) partitions change
/// their replicas at a time, including changes in progress. A node sends or receives in at most
/// [`CHANGES_PER_NODE_MAX`](crate::limits::CHANGES_PER_NODE_MAX) of them.
#[must_use]
pub fn plan_moves(placement: &Placement, view: ObservedNodes<'_>) -> Vec<Move> {
    let mut plan = ReplicaPlan::new(placement, view);
    let changes = plan.changes();
    let mut moves = leader_moves(placement, &plan);
    moves.extend(changes.into_iter().map(|change| match change {
        ReplicaChange::Cancel { partition, change } => Move::Cancel { partition, change },
        ReplicaChange::Begin { partition, voters, learners } => Move::Change { partition, voters, learners },
    }));
    for (name, member) in &placement.members {
        let leads = || placement.partitions.iter().any(|at| at.leader.as_ref() == Some(name));
        let keeps = || placement.partitions.iter().any(|at| at.is_hosted_by(name));
        if member.state == MemberState::Draining && !view.leading.contains(name) && !leads() {
            moves.push(Move::FinishDrain { name: name.clone() });
        } else if member.is_removing() && !keeps() {
            moves.push(Move::Forget { name: name.clone() });
        }
    }
    moves
}

fn leader_moves(placement: &Placement, plan: &ReplicaPlan<'_>) -> Vec<Move> {
    let current: Vec<Option<usize>> =
        placement.partitions.iter().map(|at| at.leader.as_ref().and_then(|leader| plan.index(leader))).collect();
    let candidates: Vec<Vec<usize>> =
        current.iter().enumerate().map(|(partition, leader)| plan.leader_candidates(partition, *leader)).collect();
    let chosen = leaders::choose(plan.nodes(), &candidates, &current);
    let moved = placement.assignments().zip(current.iter().zip(&chosen)).filter(|(_, (was, is))| was != is);
    moved
        .filter_map(|((partition, _), (_, chosen))| {
            chosen.map(|node| Move::Lead { partition, node: plan.name(node).clone() })
        })
        .collect()
}
