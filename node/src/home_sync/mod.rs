//! Keeps every partition's home informed about this node's connections and watches, which are soft state of this node.
//!
//! One mechanism repairs every loss: when the home or the link changes, when a batch is missing, or when a `comparison` finds a lasting
//! difference, the node announces what concerns the partition again, and the home responds with corrections. `partition_sync` decides when,
//! and is pure; `driver` executes the effects, and receives the updates that homes send by `delivery`.

mod announce;
mod comparison;
pub(crate) mod delivery;
pub(crate) mod driver;
pub(crate) mod member_feed;
pub(crate) mod partition_sync;
mod rooms;
mod stale_marks;
mod tracking;

pub(crate) use driver::HomeSync;
