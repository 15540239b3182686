//! Clocks and timers.

pub(crate) mod clock_jumps;
pub(crate) mod cluster_time;
pub(crate) mod instant;
pub(crate) mod ticks;
pub(crate) mod wall_clock;
