//! What a node reports about its gateways.

use rollcall_presence::{NodeName, UnixMs, message_codec};

/// A gateway that is connected to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayReport {
    pub name: Option<NodeName>,
    pub streams: u64,
    pub since: UnixMs,
}
message_codec!(GatewayReport { name, streams, since });
