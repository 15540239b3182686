//! The requests to the home of a partition, grouped by feature. Each is a struct with its reply type and its handler.
//!
//! `request.rs` has the traits that they implement, and `table.rs` their tags.

pub mod bans;
pub mod change_feed;
pub mod connections;
pub mod deletions;
pub mod gateways;
pub mod groups;
pub mod presences;
pub mod request;
pub mod rooms;
pub mod sessions;
pub mod table;
pub mod users;
pub mod watches;
pub mod webhooks;
pub mod writes;
