//! The live sessions of a partition, their connections and their timers.

pub(crate) mod connections;
mod gateways;
pub(crate) mod last_seen;
mod report_schedule;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod timers;
