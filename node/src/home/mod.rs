//! What a partition's leader does as the home of its users: it runs their actors and timers, knows which nodes watch them, and publishes
//! committed changes.

pub mod actors;
mod announcements;
mod background;
pub mod backup_sections;
mod change_feed;
pub(crate) mod commit_latency;
pub mod connections;
pub(crate) mod conversion;
mod current_leader_term;
pub mod effective_settings;
pub mod expiry;
pub mod fanout;
mod grace;
pub mod group;
mod last_seen;
mod last_seen_sync;
mod leader_terms;
mod liveness;
mod manual_status;
pub mod partition;
pub mod reads;
mod recent_changes;
mod rooms;
mod users_by_status;
pub mod watch_table;
mod webhook_progress;

pub(crate) use rooms::Orphan;
pub use rooms::RoomCounts;
