//! What connections and backends do with rooms. `driver` runs the state machine of `local_rooms`, and the other files feed it.

mod driver;
pub(crate) mod handover;
mod members;
pub(crate) mod node_losses;
mod queries;
mod read_rounds;
pub(crate) mod removal;
mod staleness;
mod tracking;

pub(crate) use driver::Rooms;
