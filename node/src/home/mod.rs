//! What a partition's leader does as the home of its users: it runs their actors and timers, knows which nodes watch them, and publishes
//! committed changes.

pub mod actors;
mod announcements;
pub mod backup_sections;
pub(crate) mod commit_times;
pub mod connections;
mod current_tenure;
pub mod effective_settings;
mod everybody;
pub mod expiring;
pub mod fanout;
mod grace;
pub mod group;
mod heard_sessions;
mod last_heard;
mod liveness;
pub mod partition;
pub mod reads;
mod rooms;
mod settings;
mod tenures;
mod users_by_status;
pub mod watching;
mod webhook_progress;

pub(crate) use rooms::Orphan;
pub use rooms::RoomCounts;
