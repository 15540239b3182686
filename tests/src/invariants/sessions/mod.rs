//! When users go offline.

pub(crate) mod no_false_offline;
pub(crate) mod no_ghosts;
pub(crate) mod offline_once;
