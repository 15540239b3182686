//! How close a node is to the end of its memory or its disk. See docs/operations/capacity.md.

use bincode::{Decode, Encode};

/// The state of a resource, of a node, or of the majority of a partition's replicas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Pressure {
    /// There is room.
    #[default]
    Normal,
    /// There is little room.
    High,
    /// Growth is rejected.
    Full,
    /// Everything that needs more is rejected.
    Exhausted,
}

impl Pressure {
    /// The highest pressure that a majority of `all` has reached.
    pub(crate) fn of_majority(all: impl Iterator<Item = Self>) -> Self {
        let mut all: Vec<Self> = all.collect();
        all.sort_unstable();
        all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }

    /// Whether a node should leave the leadership to others. Between `High` and `Full` it would move back and forth.
    pub(crate) fn stands_out_from(self, majority: Self) -> bool {
        self > majority && (self, majority) != (Self::Full, Self::High)
    }
}
