//! The live sessions of a partition, their connections and their timers.

pub(crate) mod activity;
pub(crate) mod connections;
pub(crate) mod gateways;
pub(crate) mod last_seen;
mod report_schedule;
pub(crate) mod table;
pub(crate) mod timers;
