//! The actors of a home: one for each user who does something, one for each partition, and their supervisor.

mod expiry_window;
mod failures;
mod leader;
pub(crate) mod mailbox;
pub mod messages;
pub mod partition_actor;
mod quiet_window;
pub(crate) mod responder;
pub mod supervisor;
pub(super) mod tick_schedule;
mod user_actor;
mod user_actors;
