//! Checks of the frames on one connection.

pub(crate) mod checker;
pub(crate) mod room_checker;
pub(crate) mod roster_checker;
