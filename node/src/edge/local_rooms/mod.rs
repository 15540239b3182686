//! The node's side of rooms: its own members, and its copy of each list.
//!
//! `partition` is a pure state machine, and `events` has its inputs and outputs. A member's way through it is in `requests` and then
//! `reporting`. `table` holds one machine for each partition, and `edge::rooms` executes their calls.

mod announcement;
mod appearance;
pub(crate) mod events;
mod member;
mod mirror;
pub(crate) mod partition;
mod report;
pub(crate) mod reporting;
mod requests;
mod room;
pub(crate) mod table;
pub(crate) mod tracked_users;

#[cfg(test)]
mod model_tests;
