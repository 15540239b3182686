//! The committed placement. Every node has a copy of it.
//!
//! Only `apply_placement` changes it. Nodes run exactly the replicas that it names; the ring
//! only proposes.

use super::{
    assignment::{Assignment, WantedReplicas},
    member::{Member, MemberState},
    quorum_repair::Repairs,
};
use crate::{
    id::{NodeName, ZoneName},
    protocol::{PROTOCOL_WITH_REPAIR, PROTOCOL_WITH_ZONES},
    ring::PartitionId,
};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// The members, and the replicas of each partition. `Placement::default()` means that no cluster exists yet.
///
/// Its encoding depends on its protocol version: older versions omit newer fields.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// Rises with every command that changed the placement.
    pub epoch: u64,
    /// The cluster's id; empty before the cluster was created.
    pub cluster_id: String,
    /// Replicas wanted: 1, 3 or 5.
    pub replication: u8,
    /// The newest protocol version that every member supports. Proposals use it. It never decreases.
    pub protocol_version: u16,
    /// The members by name.
    pub members: BTreeMap<NodeName, Member>,
    /// The replicas, by partition number.
    pub partitions: Vec<Assignment>,
    /// The zones of the members that have one. Since protocol version 4.
    pub zones: BTreeMap<NodeName, ZoneName>,
    /// Fenced nodes and unfinished repairs. Since protocol version 5.
    pub repairs: Repairs,
    /// Whether the cluster rejects clients until a restore is complete. Only a bootstrap sets it. Since protocol version 8.
    pub awaits_restore: bool,
}

/// Stored in the byte of the replication factor, so that the encoding of every other placement stays the same.
const AWAITS_RESTORE_BIT: u8 = 0x80;

impl Encode for Placement {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self {
            epoch,
            cluster_id,
            replication,
            protocol_version,
            members,
            partitions,
            zones,
            repairs,
            awaits_restore,
        } = self;
        let replication = if *awaits_restore { replication | AWAITS_RESTORE_BIT } else { *replication };
        (epoch, cluster_id, replication, protocol_version).encode(encoder)?;
        (members, partitions).encode(encoder)?;
        if *protocol_version >= PROTOCOL_WITH_ZONES {
            zones.encode(encoder)?;
        }
        if *protocol_version >= PROTOCOL_WITH_REPAIR { repairs.encode(encoder) } else { Ok(()) }
    }
}

impl<C> Decode<C> for Placement {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (epoch, cluster_id, replication, protocol_version): (u64, String, u8, u16) = Decode::decode(decoder)?;
        let (replication, awaits_restore) = (replication & !AWAITS_RESTORE_BIT, replication & AWAITS_RESTORE_BIT != 0);
        let (members, partitions) = Decode::decode(decoder)?;
        let zones = if protocol_version < PROTOCOL_WITH_ZONES { BTreeMap::new() } else { Decode::decode(decoder)? };
        let repairs =
            if protocol_version < PROTOCOL_WITH_REPAIR { Repairs::default() } else { Decode::decode(decoder)? };
        Ok(Self {
            epoch,
            cluster_id,
            replication,
            protocol_version,
            members,
            partitions,
            zones,
            repairs,
            awaits_restore,
        })
    }
}

bincode::impl_borrow_decode!(Placement);

/// A replica that is being built, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingReplica {
    /// Which partition.
    pub partition: PartitionId,
    /// The node that it replaces. If it replaces none, the leader, which sends the data.
    pub from: Option<NodeName>,
    /// The node that gets the replica.
    pub to: NodeName,
}

impl Placement {
    /// Whether the cluster has been created.
    #[must_use]
    pub fn is_bootstrapped(&self) -> bool {
        self.epoch > 0
    }

    /// The replicas of `partition`, if there is such a partition.
    #[must_use]
    pub fn assignment(&self, partition: PartitionId) -> Option<&Assignment> {
        self.partitions.get(usize::from(partition.0))
    }

    /// All partitions with their numbers.
    pub fn assignments(&self) -> impl Iterator<Item = (PartitionId, &Assignment)> {
        (0..=u16::MAX).map(PartitionId).zip(&self.partitions)
    }

    /// The replicas that `partition` is known to have: voters, then learners.
    pub fn replicas_of(&self, partition: PartitionId) -> impl Iterator<Item = &NodeName> {
        self.assignment(partition).into_iter().flat_map(|at| at.voters.iter().chain(&at.learners))
    }

    /// The partitions of which `node` must run a replica. The node drops all others.
    pub fn partitions_hosted_by<'a>(&'a self, node: &'a NodeName) -> impl Iterator<Item = PartitionId> + 'a {
        self.assignments().filter(|(_, at)| at.is_hosted_by(node)).map(|(partition, _)| partition)
    }

    /// The replicas that are being built.
    pub fn incoming(&self) -> impl Iterator<Item = IncomingReplica> {
        self.assignments().flat_map(|(partition, at)| {
            let WantedReplicas { voters, learners } = at.wanted();
            let stays = |node: &NodeName| voters.contains(node) || learners.contains(node);
            let mut leaving = at.voters.iter().chain(&at.learners).filter(move |node| !stays(node));
            at.incoming().map(move |to| IncomingReplica {
                partition,
                from: leaving.next().or(at.leader.as_ref()).cloned(),
                to: to.clone(),
            })
        })
    }

    /// How many voters each partition should have, with the members that keep replicas.
    #[must_use]
    pub fn voters_wanted(&self) -> usize {
        self.voters_among(self.members.values().filter(|member| member.keeps_replicas()).count())
    }

    /// How many voters a partition has among this many nodes. Four would tolerate no more failures than three. Two tolerate none, but
    /// keep every acknowledged write on a second disk.
    #[must_use]
    pub fn voters_among(&self, nodes: usize) -> usize {
        match nodes.min(usize::from(self.replication)) {
            5.. => 5,
            3 | 4 => 3,
            2 => 2,
            _ => 1,
        }
    }

    /// Whether a node is about to be up. A sole voter then waits for it instead of taking a second one, whose failure would stop the group.
    pub(super) fn has_joining_member(&self) -> bool {
        self.members.values().any(|member| member.state == MemberState::Joining)
    }

    /// Whether `node` is a member and not down.
    pub(super) fn is_up(&self, node: &NodeName) -> bool {
        self.members.get(node).is_some_and(|member| !member.is_down())
    }
}

/// How many of `count` voters are a majority.
pub(super) const fn majority(count: usize) -> usize {
    count / 2 + 1
}
