//! The actors of a home: one for each user who does something, one for each partition, and their supervisor.

mod failures;
mod leader;
pub mod messages;
pub mod partition_actor;
pub(super) mod responder;
pub mod supervisor;
mod user_actor;
mod user_actors;
