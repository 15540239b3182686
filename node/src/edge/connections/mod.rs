//! A client connection, from its opening to the end of its session.

pub mod connection;
mod contacts;
mod dnd_frames;
pub(crate) mod group_guard;
mod groups;
pub(crate) mod opening;
pub(crate) mod reopening;
