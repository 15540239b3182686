//! The data that a node passes to the API, and its JSON encoding.

pub mod change_feed;
pub mod packed_presence;
pub(crate) mod refs;
pub mod repair;
pub mod rooms;
pub mod roster;
pub mod stats;
pub mod top;
pub mod warnings;
pub mod wire;
