//! What a partition's leader does as the home of its users: it runs their actors and timers, knows which nodes watch them, and publishes
//! committed changes.
//!
//! `term` holds the soft state of one leader term and decides, without I/O. The partition's actor owns it and executes its effects.
//! `partition` is the handle that all other tasks share: it reads the store, and sends the actor everything else.

pub mod actors;
pub(crate) mod announcements;
mod background;
pub mod backup_sections;
mod change_feed;
pub(crate) mod conversion;
pub mod effective_settings;
pub mod expiry;
pub mod fanout;
mod gateways;
pub mod group;
mod group_members;
mod growth;
mod last_seen;
mod mailbox;
mod member_feed;
mod nodes;
pub(crate) mod occupancy;
pub mod partition;
pub mod reads;
mod requests;
mod rooms;
mod subscribe;
mod term;
mod users_by_status;
mod webhook_progress;
mod webhook_table;

pub(crate) use rooms::Orphan;
pub use rooms::RoomCounts;
