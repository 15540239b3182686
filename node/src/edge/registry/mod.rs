//! All connections of this node, with their watches and rooms: what it announces to homes, and where their updates are applied.

pub(crate) mod connections;
mod delivery_counts;
mod delivery_latency;
mod updates;
