//! Rooms on the client's node: its own members, its copy of each list, and the queries of backends.

mod announce;
pub(crate) mod fence;
pub(crate) mod group_guard;
mod handover;
mod maintenance;
pub(crate) mod members;
mod queries;
mod read_rounds;
mod removal;
mod staleness;
mod tracking;
mod withholding;
