//! The commands that the placement group commits, and the reasons for rejecting one.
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

/// A node that requests to join, as it describes itself.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoiningNode {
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
    /// The [label](crate::Release::label) of its binary.
    pub version: String,
    /// The newest protocol version that it agrees to run.
    pub protocol_version: u16,
}

/// One change of the placement.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum PlacementCommand {
    /// Bootstraps the cluster. The first member hosts all partitions.
    Bootstrap {
        /// An unguessable id. Nodes reject connections from nodes of another cluster.
        cluster_id: String,
        /// The number of partitions. It never changes.
        partitions: u16,
        /// Replicas wanted: 1, 3 or 5.
        replication: u8,
        /// The first member.
        first: JoiningNode,
    },
    /// Adds a node, or records its restart.
    Admit(JoiningNode),
    /// Marks a node as down, because its lease expired.
    DeclareDown {
        /// The node.
        name: NodeName,
        /// The generation that had the lease.
        generation: u64,
    },
    /// Marks a node as up: it is ready, or its heartbeats have resumed.
    DeclareUp {
        /// The node.
        name: NodeName,
        /// The generation that sent the heartbeat.
        generation: u64,
    },
    /// Makes a node transfer its leaderships but keep its replicas. The drain lasts until it is canceled or the node restarts. The
    /// only node of a cluster cannot transfer anything and stays draining.
    Drain {
        /// The node.
        name: NodeName,
    },
    /// Ends a drain: the node leads no partition any more.
    FinishDrain {
        /// The node.
        name: NodeName,
    },
    /// Removes a node permanently. It first transfers its leaderships and replicas.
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
        /// The wanted voters, one, three or five.
        voters: Vec<NodeName>,
        /// The wanted learners.
        learners: Vec<NodeName>,
    },
    /// Cancels a change. The group returns to its previous replicas, without waiting for any node to catch up.
    Cancel {
        /// Which partition.
        partition: PartitionId,
        /// The number of the change.
        change: u64,
    },
    /// Records that the group has reached the target replicas of a change.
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
    /// Turns the data of one remaining node into a new cluster with a new id. The other members are dropped permanently and cannot
    /// rejoin with their old identity.
    Salvage {
        /// An unguessable id, different from the old one.
        cluster_id: String,
        /// The remaining node, a member.
        name: NodeName,
    },
    /// Records the zone of a node. Since protocol version 4.
    SetZone {
        /// The node.
        name: NodeName,
        /// Its zone, if it has one.
        zone: Option<ZoneName>,
    },
    /// Declares members permanently lost and starts their removal. Since protocol version 5.
    Fence {
        /// Their Raft ids.
        raft_ids: Vec<u64>,
    },
    /// Gives partitions that depended on fenced nodes a single surviving voter. Since protocol version 5.
    Repair {
        /// The restart point of the latest repair that the proposer knew. The command has no effect after a later one.
        previous: RestartPoint,
        /// Where the groups without a quorum resume.
        restart: RestartPoint,
        /// The partitions.
        partitions: Vec<PartitionRepair>,
    },
    /// Cancels a drain, whether it has finished or not. Since protocol version 5.
    Undrain {
        /// The node.
        name: NodeName,
    },
    /// Raises the cluster's protocol version. The proposer has checked that every running member can decode this command.
    RaiseProtocol {
        /// The new version.
        version: u16,
    },
    /// Changes the replication factor. Since protocol version 7.
    SetReplication {
        /// Replicas wanted.
        replication: u8,
    },
    /// Like [`Bootstrap`](Self::Bootstrap), but the cluster rejects clients from its first moment. Since protocol version 8.
    BootstrapForRestore {
        /// An unguessable id.
        cluster_id: String,
        /// The number of partitions.
        partitions: u16,
        /// Replicas wanted.
        replication: u8,
        /// The first member.
        first: JoiningNode,
    },
    /// Admits clients to such a cluster, permanently. It is proposed in no other cluster.
    CompleteRestore,
}

/// Why a command was rejected. A rejected command changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum PlacementRejection {
    /// No cluster has been created yet.
    #[error("the cluster has not been bootstrapped")]
    NotBootstrapped,
    /// A cluster exists already.
    #[error("the cluster is already bootstrapped with id {0}")]
    AlreadyBootstrapped(String),
    /// A field of the cluster is out of range.
    #[error(
        "the cluster id must be 1 to {CLUSTER_ID_MAX_BYTES} bytes, partitions 1 to {PARTITIONS_MAX}, and \
         replication 1, 3 or 5"
    )]
    BadCluster,
    /// Another node has this name. It may be the same machine before its data was wiped.
    #[error("the name {name} belongs to another node; remove that node first, or choose another name")]
    NameInUse {
        /// The name.
        name: NodeName,
    },
    /// Another member has this Raft id.
    #[error("this node's data directory belongs to member {name}")]
    IdentityInUse {
        /// The member that has it.
        name: NodeName,
    },
    /// The cluster knows a newer incarnation of the node, or the same one with other details.
    #[error("generation {offered} of the node is not newer than {known}")]
    OldGeneration {
        /// The known generation.
        known: u64,
        /// The offered generation.
        offered: u64,
    },
    /// The command is about another incarnation of the node.
    #[error("the node is at generation {known}, not {named}")]
    OtherGeneration {
        /// The known generation.
        known: u64,
        /// The generation that the command names.
        named: u64,
    },
    /// The node's protocol version is too old or too new for this cluster.
    #[error(
        "protocol version {offered} is incompatible with the cluster's version {ours}; it must be the same or one newer"
    )]
    IncompatibleProtocol {
        /// The cluster's protocol version.
        ours: u16,
        /// The node's protocol version.
        offered: u16,
    },
    /// An address is not valid.
    #[error("invalid address {0:?}: expected host:port of at most {ADDRESS_MAX_BYTES} bytes")]
    BadAddress(String),
    /// The version text is empty or too long.
    #[error("the version must be 1 to {VERSION_MAX_BYTES} bytes")]
    BadVersion,
    /// The cluster is full.
    #[error("a cluster can have at most {MEMBERS_MAX} members")]
    TooManyMembers,
    /// No member has this name.
    #[error("no member is named {0}")]
    UnknownMember(NodeName),
    /// No partition has this number.
    #[error("partition {0} does not exist")]
    UnknownPartition(PartitionId),
    /// The node has the last replica of a partition, or no other node can take over.
    #[error("{0} holds the last replica of a partition")]
    LastReplica(NodeName),
    /// Too few nodes would remain to keep the number of replicas.
    #[error("too few nodes remain to replace {0}")]
    TooFewRemain(NodeName),
    /// The command does not fit the member's state.
    #[error("the state of {0} does not allow this operation")]
    InvalidState(NodeName),
    /// A partition still names the member as a host or leader.
    #[error("{0} still hosts or leads a partition")]
    StillNeeded(NodeName),
    /// The partition is changing already.
    #[error("a replica change is already in progress for partition {0}")]
    ChangeInProgress(PartitionId),
    /// The reported change is not the one in progress, or the replicas are not its target.
    #[error("no such replica change is in progress for partition {0}")]
    NoSuchChange(PartitionId),
    /// The wanted replicas break a rule for changes.
    #[error("partition {0} cannot move to these replicas in one step")]
    BadTarget(PartitionId),
    /// Too few voters are up, before or after the change.
    #[error("partition {0} would have no quorum")]
    NoMajority(PartitionId),
    /// The node is not a voter of the partition, or is not up.
    #[error("{0} cannot lead this partition")]
    CannotLead(NodeName),
}
