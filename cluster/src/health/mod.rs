//! Finds slow nodes. See docs/decisions/0034-leadership-follows-health.md.
//!
//! Nothing here does I/O: `membership::health_probes` supplies the samples and carries the reports.

pub(crate) mod capacity;
pub(crate) mod detector;
mod hold;
mod outlier;
pub(crate) mod report;
#[cfg(test)]
mod tests;
