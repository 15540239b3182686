//! Rejects what would take more memory while the node is short of it.

use super::node::Node;
use crate::base::limits::FULL_RETRY_AFTER_MS;
use rollcall_api::service::ServiceError;
use rollcall_cluster::Pressure;

impl Node {
    /// Admits a connection, a watch or a room join. What a client `restores` after a reconnect is admitted for longer.
    pub(crate) fn admit_growth(&self, restores: bool) -> Result<(), ServiceError> {
        if self.homes.peers().links().memory().pressure() < if restores { Pressure::Exhausted } else { Pressure::Full }
        {
            return Ok(());
        }
        let why = "this node has reached its memory limit (limits.memory_bytes); retry later, or use another node";
        Err(ServiceError::Unavailable { why, after_ms: FULL_RETRY_AFTER_MS })
    }
}
