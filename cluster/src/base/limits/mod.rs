//! Every limit of the store, the Raft groups, the placement and its leases, each with its reason.
//!
//! The limits of the presence state machine are in `presence`. Where a comment says that something "waits", its caller is held back;
//! nothing is dropped.

mod capacity;
mod flow;
mod health;
mod membership;
mod raft;
mod startup;
mod state;
mod store;
mod verification;

pub use self::startup::DISK_AVAILABLE_MIN_PERCENT;
pub(crate) use self::{
    capacity::*, flow::*, health::*, membership::*, raft::*, startup::*, state::*, store::*, verification::*,
};
