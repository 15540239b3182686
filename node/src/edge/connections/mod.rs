//! A client connection, from its admission to the end of its session, and what it still has to be sent.

pub mod connection;
mod contacts;
mod dnd_frames;
pub(crate) mod group_guard;
pub(crate) mod opening;
pub(crate) mod reopening;
