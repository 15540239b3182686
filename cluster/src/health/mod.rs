//! Finds slow nodes, and measures the pressure on memory and disks. See docs/decisions/0034-leadership-follows-health.md.
//!
//! Nothing here talks to peers: `membership::health_probes` and `membership::pressure_reports` carry the reports.

pub(crate) mod capacity;
pub(crate) mod detector;
mod hold;
mod outlier;
pub(crate) mod report;
#[cfg(test)]
mod tests;
