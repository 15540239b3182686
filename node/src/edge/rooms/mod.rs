//! Rooms on the client's node: its own members, its copy of each list, and the queries of backends.

mod handover;
mod maintenance;
pub(crate) mod members;
mod queries;
mod read_rounds;
mod removal;
mod staleness;
mod tracking;
