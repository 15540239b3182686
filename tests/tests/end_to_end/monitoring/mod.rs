//! What operators see of a cluster.

mod cluster_status;
mod endpoints;
pub(crate) mod events;
mod outage;
mod request_ids;
mod slow_node;
mod stats_history;
mod top;
mod top_drill;
