//! What connections and backends do with rooms: joins, leaves, removals and queries, and the upkeep of members. The state is in
//! `local_rooms`.

mod handover;
mod maintenance;
pub(crate) mod members;
pub(crate) mod node_losses;
mod queries;
mod read_rounds;
mod removal;
mod staleness;
mod tracking;
