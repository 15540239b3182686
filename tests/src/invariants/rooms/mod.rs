//! The members of rooms.

pub(crate) mod exit_once;
pub(crate) mod no_false_exit;
pub(crate) mod room_convergence;
