//! Clocks, counters and the release number. They know nothing about requests.

pub(crate) mod backlog;
pub(crate) mod clock;
pub(crate) mod latency;
pub(crate) mod rejection_log;
pub mod release;
pub mod sketch;
