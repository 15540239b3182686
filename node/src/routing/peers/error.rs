//! The ways in which a request to another node can fail.

/// Why there is no response from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// Too many requests to this node are in flight. Nothing was sent.
    #[error("too many requests in flight to the node")]
    Busy,
    /// There is no link to it. Nothing was sent.
    #[error("the node is unreachable")]
    Unreachable,
    /// The request was sent, and may have taken effect.
    #[error("the node did not respond")]
    NoResponse,
}
