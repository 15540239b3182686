//! A leader term is one period in which a node is a partition's home. All soft state of a home belongs to one leader term.

use bincode::{Decode, Encode};
use rollcall_presence::NodeInstance;

/// One period in which a node is a partition's home. Nodes must announce everything again in each new leader term.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct LeaderTerm {
    pub instance: NodeInstance,
    /// The Raft term.
    pub term: u64,
    /// Counts the leader terms of that node in this partition, since a home can end and begin again within one Raft term.
    pub number: u64,
}

impl LeaderTerm {
    /// Tells it from every other leader term of its partition, without the node's name.
    pub fn id(&self) -> [u64; 3] {
        [self.term, self.instance.generation, self.number]
    }

    /// Whether this leader term began later than `other`.
    pub fn is_after(&self, other: &Self) -> bool {
        (self.term, self.number) > (other.term, other.number)
    }
}
