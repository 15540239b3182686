//! The readiness, metrics and memory of this node.

use super::{error::ServiceError, socket_memory::SocketMemory};
use crate::model::stats::NodeStats;
use futures::future::BoxFuture;

/// The readiness, metrics and memory of this node.
pub trait HealthService: Send + Sync {
    /// Checks that calls other than administration may be served.
    ///
    /// # Errors
    /// `Unavailable` while the cluster awaits a restore, or this node has founded a second cluster.
    fn admit_client(&self) -> Result<(), ServiceError> {
        Ok(())
    }

    /// The metrics of this node. This waits up to a second for other nodes to report which partitions they lead.
    fn stats(&self) -> BoxFuture<'_, NodeStats>;

    /// Whether the node can serve requests. `Err` contains the reason why not.
    fn ready(&self) -> BoxFuture<'_, Result<(), &'static str>>;

    /// Whether the node's replicas have caught up once since its start.
    fn has_caught_up(&self) -> BoxFuture<'_, bool>;

    /// How much memory is left for socket buffers. It is called for every write.
    fn socket_memory(&self) -> SocketMemory {
        SocketMemory::Ample
    }

    /// Whether the node has no memory to spare for connections that have sent no request.
    fn is_low_on_memory(&self) -> bool {
        false
    }

    /// Whether the node has no memory left for idle HTTP connections.
    fn is_out_of_memory(&self) -> bool {
        false
    }
}
