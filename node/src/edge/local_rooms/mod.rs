//! The node's side of rooms: its own members, and its copy of each list.
//!
//! `partition` is a pure state machine, of which `announcement`, `room`, `requests`, `reports`, `member` and `mirror` are parts. `events`
//! has its inputs and outputs. `table` holds one for each partition, and `edge::rooms` sends their requests.

mod announcement;
pub(crate) mod events;
mod member;
mod mirror;
pub(crate) mod partition;
pub(crate) mod reports;
mod requests;
mod room;
pub(crate) mod table;
pub(crate) mod tracked_users;

#[cfg(test)]
mod model_tests;
