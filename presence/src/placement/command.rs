//! The commands that the placement group commits, and the reasons for refusing one.
//!
//! Tags on disk are pinned by their order; a golden-bytes test checks them. A command names the generation or the
//! change that it is about, so that it does no harm if it comes late or twice.

use super::quorum_repair::{PartitionRepair, RestartPoint};
use crate::{
    id::{NodeName, ZoneName},
    limits::{ADDRESS_MAX_BYTES, CLUSTER_ID_MAX_BYTES, MEMBERS_MAX, PARTITIONS_MAX, VERSION_MAX_BYTES},
    ring::PartitionId,
};
use alloc::{string::String, vec::Vec};
use bincode::{Decode, Encode};

/// A node that asks to join, as it describes itself.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Newcomer {
    /// Its name.
    pub name: NodeName,
    /// Its id in Raft. A node whose data was wiped gets a new one.
    pub raft_id: u64,
    /// How often it has started.
    pub generation: u64,
    /// Where clients reach it, `host:port`.
    pub http: String,
    /// Where nodes reach it, `host:port`.
    pub peer: String,
    /// The version of its program.
    pub version: String,
    /// The newest rules version that it supports.
    pub rules: u16,
}

/// One change of the placement.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum PlacementCommand {
    /// Creates the cluster. The first member keeps all partitions.
    Found {
        /// An unguessable id. Nodes refuse to talk to nodes of another cluster.
        cluster_id: String,
        /// The number of partitions. It never changes.
        partitions: u16,
        /// Replicas wanted: 1 or 3.
        replication: u8,
        /// The first member.
        first: Newcomer,
    },
    /// Adds a node, or records its restart.
    Admit(Newcomer),
    /// Marks a node as down, because its lease ran out.
    DeclareDown {
        /// The node.
        name: NodeName,
        /// The generation that had the lease.
        generation: u64,
    },
    /// Marks a node as up: it is ready, or was heard again.
    DeclareUp {
        /// The node.
        name: NodeName,
        /// The generation that was heard.
        generation: u64,
    },
    /// Makes a node hand over its leaderships but keep its replicas. The drain lasts until the node starts again. The
    /// only node of a cluster cannot hand over and stays draining.
    Drain {
        /// The node.
        name: NodeName,
    },
    /// Ends a drain: the node leads no partition any more.
    FinishDrain {
        /// The node.
        name: NodeName,
    },
    /// Removes a node for good. It first hands over its leaderships and replicas.
    Remove {
        /// The node.
        name: NodeName,
    },
    /// Deletes a removed node from the members. It has no replicas any more.
    Forget {
        /// The node.
        name: NodeName,
    },
    /// Gives up on a node that was down for too long, and replaces its replicas.
    ReplaceGone {
        /// The node.
        name: NodeName,
        /// The generation that has been down.
        generation: u64,
    },
    /// Starts to move a partition to other replicas.
    Begin {
        /// Which partition.
        partition: PartitionId,
        /// The wanted voters, one or three.
        voters: Vec<NodeName>,
        /// The wanted learners.
        learners: Vec<NodeName>,
    },
    /// Gives up a change. The group goes back to the replicas it had, without waiting for any node to catch up.
    Cancel {
        /// Which partition.
        partition: PartitionId,
        /// The number of the change.
        change: u64,
    },
    /// Records that the group has reached the replicas that a change asked for.
    Reached {
        /// Which partition.
        partition: PartitionId,
        /// The number of the change.
        change: u64,
        /// Its voters.
        voters: Vec<NodeName>,
        /// Its learners.
        learners: Vec<NodeName>,
    },
    /// Chooses another voter as the leader.
    PreferLeader {
        /// Which partition.
        partition: PartitionId,
        /// The new leader.
        node: NodeName,
    },
    /// Turns the data of one remaining node into a cluster of its own with a new id. The other members are given up for
    /// good and cannot rejoin as they were.
    Salvage {
        /// An unguessable id, different from the old one.
        cluster_id: String,
        /// The remaining node, a member.
        name: NodeName,
    },
    /// Records the zone of a node. Known since [`RULES_WITH_ZONES`](crate::RULES_WITH_ZONES).
    SetZone {
        /// The node.
        name: NodeName,
        /// Its zone, if it has one.
        zone: Option<ZoneName>,
    },
    /// Declares members lost for good and starts their removal. Since [`RULES_WITH_REPAIR`](crate::RULES_WITH_REPAIR).
    Fence {
        /// Their Raft ids.
        raft_ids: Vec<u64>,
    },
    /// Gives partitions that depended on fenced nodes a single surviving voter. Since [`RULES_WITH_REPAIR`](crate::RULES_WITH_REPAIR).
    Repair {
        /// The restart point of the latest repair that the proposer knew. The command has no effect after a later one.
        previous: RestartPoint,
        /// Where the groups without a quorum resume.
        restart: RestartPoint,
        /// The partitions.
        partitions: Vec<PartitionRepair>,
    },
}

/// Why a command was refused. A refused command changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum PlacementRefusal {
    /// No cluster has been created yet.
    #[error("no cluster has been founded")]
    NotFounded,
    /// A cluster exists already.
    #[error("this cluster has been founded as {0}")]
    AlreadyFounded(String),
    /// A field of the new cluster is out of range.
    #[error(
        "a cluster id has 1 to {CLUSTER_ID_MAX_BYTES} bytes, partitions are 1 to {PARTITIONS_MAX}, replication is 1 or 3"
    )]
    BadCluster,
    /// Another node has this name. It may be the same machine before its data was wiped.
    #[error("the name {name} belongs to another node; remove that one first, or choose another name")]
    NameInUse {
        /// The name.
        name: NodeName,
    },
    /// Another member has this Raft id.
    #[error("the data of this node belongs to the member {name}")]
    IdentityInUse {
        /// The member that has it.
        name: NodeName,
    },
    /// The cluster knows a newer start of the node, or the same start with other details.
    #[error("generation {offered} of the node is not newer than {known}")]
    OldGeneration {
        /// The known generation.
        known: u64,
        /// The offered generation.
        offered: u64,
    },
    /// The command is about another start of the node.
    #[error("the node runs generation {known}, not {named}")]
    OtherGeneration {
        /// The known generation.
        known: u64,
        /// The generation that the command names.
        named: u64,
    },
    /// The node's rules are too old or too new for this cluster.
    #[error("rules version {offered} does not run with this cluster's {ours} (the same or one newer does)")]
    IncompatibleRules {
        /// The cluster's rules version.
        ours: u16,
        /// The node's rules version.
        offered: u16,
    },
    /// An address is not valid.
    #[error("{0:?} is not an address host:port of at most {ADDRESS_MAX_BYTES} bytes")]
    BadAddress(String),
    /// The version text is empty or too long.
    #[error("a version has 1 to {VERSION_MAX_BYTES} bytes")]
    BadVersion,
    /// The cluster is full.
    #[error("a cluster has at most {MEMBERS_MAX} members")]
    TooManyMembers,
    /// No member has this name.
    #[error("no member is called {0}")]
    UnknownMember(NodeName),
    /// No partition has this number.
    #[error("no partition {0}")]
    UnknownPartition(PartitionId),
    /// The node has the last replica of a partition, or no other node can take over.
    #[error("{0} keeps the last replica of something")]
    LastReplica(NodeName),
    /// Too few nodes would remain to keep the number of replicas.
    #[error("too few nodes remain to replace {0}")]
    TooFewRemain(NodeName),
    /// The command does not fit the member's state.
    #[error("{0} is in another state")]
    OtherState(NodeName),
    /// A partition still names the member as a host or leader.
    #[error("{0} still keeps or leads something")]
    StillNeeded(NodeName),
    /// The partition is changing already.
    #[error("partition {0} is changing already")]
    ChangeUnderWay(PartitionId),
    /// The reported change is not the one under way, or the replicas are not those it asked for.
    #[error("partition {0} was not asked for this")]
    NotAsked(PartitionId),
    /// The wanted replicas break a rule for changes.
    #[error("partition {0} cannot change to this at once")]
    BadTarget(PartitionId),
    /// Too few voters are up, before or after the change.
    #[error("partition {0} would have no majority")]
    NoMajority(PartitionId),
    /// The node is not a voter of the partition, or is not up.
    #[error("{0} cannot lead this partition")]
    CannotLead(NodeName),
}
