//! A client connection, from its admission to the end of its session, and what it still has to be sent.

pub(crate) mod admission;
pub mod connection;
mod contacts;
mod dnd_frames;
pub(crate) mod lost;
mod mass_drops;
pub(crate) mod moved;
pub(crate) mod opening;
pub(crate) mod surplus;
