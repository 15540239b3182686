//! What operators learn about requests: metrics, the heaviest callers, and the logs of administrative, failed and slow calls.

pub(crate) mod audit;
pub mod callers;
pub(crate) mod failed_home;
pub(crate) mod failures;
pub(crate) mod metrics;
pub(crate) mod slow_requests;
pub(crate) mod trace_context;
pub(crate) mod waits;
