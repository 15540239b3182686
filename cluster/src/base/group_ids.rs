//! The numbers of the Raft groups: a group for each partition, and one for the placement.

use rollcall_presence::PartitionId;

/// The number of the placement group. Partitions have far lower numbers.
pub(crate) const PLACEMENT: PartitionId = PartitionId(u16::MAX);

/// The name of a group in errors and logs.
#[must_use]
pub(crate) fn name_of(id: PartitionId) -> String {
    if id == PLACEMENT { "the placement group".to_owned() } else { format!("partition {id}") }
}
