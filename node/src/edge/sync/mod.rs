//! Keeps every partition's home informed about this node's connections and subscriptions, which are soft state of this node.
//!
//! One mechanism repairs every loss: when the home or the link changes, when a batch is missing, or when a `comparison` finds a lasting
//! difference, the node announces its connections and subscribes again, and the home responds with what has changed. `partition_sync`
//! decides when, and is pure; `driver` executes the effects, and receives the updates that homes send.

mod announce;
mod comparison;
pub(crate) mod driver;
pub(crate) mod fence;
mod group_leases;
mod partition_sync;
mod refresh;
mod stale_marks;

pub(crate) use driver::HomeSync;
