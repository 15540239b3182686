//! Keeps every partition's home informed about this node's connections and watches, which are soft state of this node.
//!
//! One mechanism repairs every loss: when the home or the link changes, when a batch is missing, or when a `comparison` finds a lasting
//! difference, the node announces what concerns the partition again, and the home responds with corrections. `partition_sync` decides when,
//! and is pure; `driver` executes the effects, and receives the updates that homes send.

mod announce;
mod comparison;
pub(crate) mod driver;
pub(crate) mod fence;
mod partition_sync;
mod stale_marks;
mod tracking;

pub(crate) use driver::HomeSync;
