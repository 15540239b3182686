//! The clocks of a node, and the clock that measures grace periods.

pub mod clock;
pub mod grace_clock;
