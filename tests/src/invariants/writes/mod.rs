//! Durability and consistency.

pub(crate) mod durability;
pub(crate) mod exactly_once_history;
pub(crate) mod fresh_reads;
pub(crate) mod linearizability;
pub(crate) mod no_phantom_values;
pub(crate) mod no_rollback;
pub(crate) mod single_leader;
