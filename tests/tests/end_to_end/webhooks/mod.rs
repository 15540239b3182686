//! Webhooks for presences and rooms.

pub(crate) mod delivery;
mod failures;
mod resets;
mod rooms;
