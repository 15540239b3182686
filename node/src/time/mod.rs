//! The clocks of a node, the clock that measures grace periods, and the time zones of quiet hours.

pub(crate) mod client_stalls;
pub mod clock;
pub mod grace_clock;
pub(crate) mod quiet_hours;
#[cfg(test)]
mod quiet_hours_tests;
