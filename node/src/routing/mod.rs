//! Finds the way to every user's home.

mod bans;
mod batches;
pub(crate) mod changes;
mod errors;
pub(crate) mod homes;
mod leader_lookup;
pub(crate) mod majority;
mod open_rounds;
pub mod peers;
mod server;
mod subscribe;
mod subscribe_rounds;
mod unsubscribe;
mod users_by_status;
