//! The placement's part of `rollcall repair`: fences lost nodes and reassigns the partitions that depended on them.
//!
//! The placement is the durable record of a repair. A partition stays pending until its group reports that it has restarted, so a
//! committed repair finishes without the command that began it.

use super::{
    apply::Applied,
    assignment::{Assignment, TargetReplicas},
    member::{MemberPhase, MemberState},
    state::Placement,
};
use crate::{
    id::NodeName,
    protocol::{PROTOCOL_WITH_FORMER_REPLICAS, PROTOCOL_WITH_REPAIR},
    ring::PartitionId,
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use bincode::{Decode, Encode};

/// How many fenced nodes are remembered; the oldest is forgotten first. Four clusters of the maximum size fit, in about 20 KiB.
const FENCED_MAX: usize = 256;
/// How far a repair advances the epoch. Survivors may have seen epochs that only lost nodes stored. On a gap, every node also makes
/// clients whose sessions are missing reconnect.
const EPOCH_GAP: u64 = 1_000;

/// Where a repaired group resumes: above every term and revision that its lost replicas may have used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub struct RestartPoint {
    /// The Raft term.
    pub term: u64,
    /// The partition's revision, and the new version of all its users.
    pub revision: u64,
}

/// How a partition moves to a single surviving voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum RepairMode {
    /// The group has a quorum, but its assignment depends on lost nodes. An ordinary membership change moves it and loses nothing.
    Reconfigure,
    /// The group has lost its quorum and restarts from the node's replica.
    FromReplica,
    /// No replica survived, so the group restarts empty.
    Empty,
}

/// The repair of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PartitionRepair {
    /// The partition.
    pub partition: PartitionId,
    /// The node that becomes its only voter.
    pub node: NodeName,
    /// How it gets there.
    pub mode: RepairMode,
}

/// What the placement remembers of repairs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct Repairs {
    /// The Raft id and name of each node that was declared lost, oldest first.
    pub fenced: Vec<(u64, NodeName)>,
    /// The restart point of the latest repair. It rises with every repair.
    pub restart: RestartPoint,
    /// The partitions that their only voter still has to restart, each with its restart point.
    pub pending: BTreeMap<PartitionId, RestartPoint>,
}

impl Placement {
    /// Whether the node with this Raft id was declared lost. It may never take part in the cluster again.
    #[must_use]
    pub fn is_fenced(&self, raft_id: u64) -> bool {
        self.repairs.fenced.iter().any(|(fenced, _)| *fenced == raft_id)
    }

    /// Whether all hosts of a partition are fenced. A replica that a former host has yet to drop is then the last copy.
    #[must_use]
    pub fn needs_former_replicas(&self, id: PartitionId) -> bool {
        self.would_need_former_replicas(id, |name| {
            self.members.get(name).is_some_and(|member| self.is_fenced(member.raft_id))
        })
    }

    /// The same, once the lost nodes are fenced.
    #[must_use]
    pub fn would_need_former_replicas(&self, id: PartitionId, is_lost: impl Fn(&NodeName) -> bool) -> bool {
        self.protocol_version >= PROTOCOL_WITH_FORMER_REPLICAS
            && self.assignment(id).is_some_and(|at| at.hosts().all(is_lost))
    }
}

/// Fences the members with these Raft ids and starts their removal. The proposer has checked that all others support repairs.
pub(super) fn fence(placement: &mut Placement, raft_ids: &[u64]) -> Applied {
    let mut applied = Applied::Unchanged;
    let fenced = &mut placement.repairs.fenced;
    for (name, member) in &mut placement.members {
        if raft_ids.contains(&member.raft_id) && !fenced.iter().any(|(id, _)| *id == member.raft_id) {
            member.state = MemberState::Down(MemberPhase::Removing);
            fenced.push((member.raft_id, name.clone()));
            applied = Applied::Changed;
        }
    }
    if applied == Applied::Changed {
        fenced.drain(..fenced.len().saturating_sub(FENCED_MAX));
        placement.protocol_version = placement.protocol_version.max(PROTOCOL_WITH_REPAIR);
        placement.epoch += EPOCH_GAP;
    }
    applied
}

/// Reassigns partitions, unless another repair was committed after the one at `previous`: the plan is then out of date.
pub(super) fn repair(
    placement: &mut Placement,
    previous: RestartPoint,
    restart: RestartPoint,
    partitions: &[PartitionRepair],
) -> Applied {
    if placement.protocol_version < PROTOCOL_WITH_REPAIR || placement.repairs.restart != previous {
        return Applied::Unchanged;
    }
    placement.repairs.restart = restart;
    placement.epoch += EPOCH_GAP;
    for PartitionRepair { partition, node, mode } in partitions {
        let survives = |name: &NodeName| placement.members.get(name).is_some_and(|it| !placement.is_fenced(it.raft_id));
        let Some(at) = placement.assignment(*partition) else { continue };
        if !survives(node)
            || (*mode != RepairMode::Empty && !at.is_hosted_by(node) && !placement.needs_former_replicas(*partition))
        {
            continue;
        }
        // The other survivors keep their replicas until the group has reported.
        let departing = at.hosts().filter(|host| *host != node && survives(host)).cloned().collect();
        let (voters, learners) = (vec![node.clone()], Vec::new());
        let target = TargetReplicas { change: placement.epoch + 1, voters: voters.clone(), learners: Vec::new() };
        placement.partitions[usize::from(partition.0)] =
            Assignment { voters, learners, target: Some(target), departing, leader: Some(node.clone()) };
        match mode {
            RepairMode::Reconfigure => placement.repairs.pending.remove(partition),
            RepairMode::FromReplica | RepairMode::Empty => placement.repairs.pending.insert(*partition, restart),
        };
    }
    Applied::Changed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JoiningNode, PlacementCommand, apply_placement, codec};

    const ID: PartitionId = PartitionId(0);
    const RESTART: RestartPoint = RestartPoint { term: 7, revision: 9 };

    fn name(n: u64) -> NodeName {
        NodeName::new(&alloc::format!("n{n}")).unwrap()
    }

    /// Three nodes of protocol version 4 that all vote on one partition.
    fn three() -> Placement {
        let joining_node = |n| {
            let (http, peer, version) = ("h:1".into(), "p:1".into(), "0".into());
            JoiningNode { name: name(n), raft_id: n, generation: 1, http, peer, version, protocol_version: 4 }
        };
        let found = PlacementCommand::Bootstrap {
            cluster_id: "c".into(),
            partitions: 1,
            replication: 3,
            first: joining_node(1),
        };
        let mut placement = Placement::default();
        for command in [found, PlacementCommand::Admit(joining_node(2)), PlacementCommand::Admit(joining_node(3))] {
            apply_placement(&mut placement, &command).unwrap();
        }
        placement.partitions[0].voters = (1..=3).map(name).collect();
        placement
    }

    fn repair_on(n: u64) -> PlacementCommand {
        let partitions = vec![PartitionRepair { partition: ID, node: name(n), mode: RepairMode::FromReplica }];
        PlacementCommand::Repair { previous: RestartPoint::default(), restart: RESTART, partitions }
    }

    #[test]
    fn a_repair_applies_once_and_is_pending_until_the_group_reports() {
        let (mut placement, fence) = (three(), PlacementCommand::Fence { raft_ids: vec![3] });
        assert_eq!(apply_placement(&mut placement, &fence), Ok(Applied::Changed));
        assert_eq!(apply_placement(&mut placement, &fence), Ok(Applied::Unchanged));
        assert!(placement.is_fenced(3) && placement.protocol_version == PROTOCOL_WITH_REPAIR);
        assert_eq!(apply_placement(&mut placement, &repair_on(2)), Ok(Applied::Changed));
        assert_eq!(apply_placement(&mut placement, &repair_on(1)), Ok(Applied::Unchanged), "a concurrent plan");
        assert_eq!(placement.partitions[0].hosts().cloned().collect::<Vec<_>>(), [name(1), name(2)]);
        assert!(placement.repairs.pending.contains_key(&ID));
        assert_eq!(codec::decode::<Placement>(&codec::encode(&placement)).unwrap(), placement);
        let reached = PlacementCommand::Reached {
            partition: ID,
            change: placement.epoch,
            voters: vec![name(2)],
            learners: vec![],
        };
        assert_eq!(apply_placement(&mut placement, &reached), Ok(Applied::Changed));
        assert!(placement.repairs.pending.is_empty());
    }

    #[test]
    fn golden_bytes() {
        assert_eq!(codec::encode(&PlacementCommand::Fence { raft_ids: vec![3] }), [15, 1, 3]);
        assert_eq!(codec::encode(&repair_on(2)), [16, 0, 0, 7, 9, 1, 0, 2, b'n', b'2', 1]);
        let repairs = Repairs { fenced: vec![(3, name(3))], restart: RESTART, pending: [(ID, RESTART)].into() };
        assert_eq!(codec::encode(&repairs), [1, 3, 2, b'n', b'3', 7, 9, 1, 0, 7, 9]);
    }
}
