//! Finds the way to every user's home.

mod bans;
mod batches;
pub(crate) mod changes;
mod deletion;
mod errors;
pub(crate) mod homes;
pub(crate) mod last_seen;
mod leader_lookup;
pub(crate) mod majority;
mod open_rounds;
pub mod peers;
mod subscribe;
mod subscribe_rounds;
pub mod to_home;
mod unsubscribe;
mod users_by_status;
pub mod watch_requests;
