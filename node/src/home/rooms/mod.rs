//! The rooms of a partition at their home. Members are not stored: the node that holds a member's socket owns the membership, and
//! announces it again to each new home.
//!
//! A new home serves no requests until every node that it reaches has announced its members, so that no one seems to leave and return. The
//! members of a node that died stay for the grace period: their clients may come back to another node.

mod gateways;
mod held_exits;
mod invisible;
mod occupancy;
mod origin;
mod partition_rooms;
mod recent_leaves;
mod recorder;
pub(crate) mod recording;
mod room;
#[cfg(test)]
mod tests;

pub(crate) use occupancy::Completeness;
pub use partition_rooms::RoomCounts;
pub(crate) use partition_rooms::{Moment, PartitionRooms, RoomUpdates};
