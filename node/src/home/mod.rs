//! What a partition's leader does as the home of its users: it runs their actors and timers, knows which nodes watch them, and publishes
//! committed changes.
//!
//! `term` holds the soft state of one leader term and decides, without I/O. The partition's actor owns it and executes its effects.
//! `partition` is the handle that all other tasks share: it reads the store, and sends the actor everything else.

pub mod actors;
mod background;
mod calls;
mod change_feed;
pub mod effective_settings;
pub(crate) mod migration;
mod nodes;
pub mod partition;
pub mod raft_group;
pub mod reads;
pub mod replica;
pub(crate) mod rooms;
pub(crate) mod sessions;
mod shrink;
pub mod storage;
pub mod subscriptions;
pub(crate) mod term;
mod webhooks;

pub use rooms::RoomCounts;
