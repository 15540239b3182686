//! What a node is told when it asks to join: the members, or why it is not admitted.

use rollcall_presence::{NodeName, PlacementRejection, message_codec};

/// What a node without the placement needs to know about a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberInfo {
    pub name: NodeName,
    pub raft_id: u64,
    /// Counts its starts.
    pub generation: u64,
    /// The address at which nodes reach it.
    pub peer: String,
}
message_codec!(MemberInfo { name, raft_id, generation, peer });

/// What a node learns when it is admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JoinAccepted {
    pub cluster_id: String,
    /// Its members, including the admitted node.
    pub members: Vec<MemberInfo>,
}
message_codec!(JoinAccepted { cluster_id, members });

/// Why a node is not admitted. Nothing was changed. `ours` is what the responding node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinRejection {
    /// It belongs to another cluster.
    WrongCluster { ours: String },
    /// It is configured with a different number of partitions.
    Partitions { ours: u16 },
    /// It is no longer a member.
    Removed,
    /// The placement rejects it.
    Placement(PlacementRejection),
    /// It runs on another machine, and other machines cannot reach the node `name`, a member or itself, at its address `peer`.
    Unadvertised { name: NodeName, peer: String },
    /// It has another `cluster.name`.
    ClusterName { ours: Option<String> },
}
message_codec!(enum JoinRejection {
    0 => WrongCluster { ours },
    1 => Partitions { ours },
    2 => Removed,
    3 => Placement(rejection),
    4 => Unadvertised { name, peer },
    5 => ClusterName { ours },
});
