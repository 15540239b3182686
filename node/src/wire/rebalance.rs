//! A node's part in a rebalance of connections.

use rollcall_presence::message_codec;

/// Tells a node to close the sockets that it has above the mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RebalanceShare {
    /// The mean number of sockets per node, rounded up. It is higher if the other nodes lack room.
    pub mean: u64,
    /// How many sockets the node closes per tick; 0 if it keeps them all.
    pub per_tick: u64,
}
message_codec!(RebalanceShare { mean, per_tick });
