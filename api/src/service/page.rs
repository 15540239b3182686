//! Pages of ordered lists.

use rollcall_presence::{PartitionId, UserId};

/// One page of an ordered list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T, C> {
    pub items: Vec<T>,
    /// The position of the last item, from which the next page continues; `None` on the last page.
    pub next: Option<C>,
}

/// A position in the order of all users: by partition, then by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserPosition {
    pub partition: PartitionId,
    /// The user before this position; `None` before the first user of the partition.
    pub after: Option<UserId>,
}
