//! A client connection, from its admission to the end of its session, and what it still has to be sent.

pub(crate) mod admission;
pub mod connection;
mod contacts;
mod delivery_counts;
mod delivery_latency;
mod dnd_frames;
pub(crate) mod lost;
mod mass_drops;
pub(crate) mod moved;
pub(crate) mod opening;
pub(crate) mod registry;
pub(crate) mod surplus;
