//! The ways in which a home, or a node that was taken for one, fails a request.

use rollcall_presence::{NodeName, Rejection, message_codec};

/// Why a home did not execute a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HomeError {
    /// The state machine rejects the request. Nothing has changed.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Too many requests are in flight. Nothing has changed.
    #[error("too many requests in flight")]
    Busy,
    /// No home is known, or it cannot be reached. Nothing has changed.
    #[error("the partition leader for this user or room is unreachable")]
    NoHome,
    /// The outcome is unknown: the write may still take effect.
    #[error("the outcome is unknown")]
    OutcomeUnknown,
    /// The home's store cannot be read.
    #[error("the partition leader cannot read its store")]
    Storage,
    /// The replicas have no memory or disk space for the write. Nothing has changed.
    #[error("the replicas are full")]
    Full,
}
message_codec!(enum HomeError {
    0 => Rejected(rejection),
    1 => Busy,
    2 => NoHome,
    3 => OutcomeUnknown,
    4 => Storage,
    5 => Full,
});

/// The node is not the home. Nothing was done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotLeader {
    /// The node that may be the home.
    pub leader: Option<NodeName>,
}
message_codec!(NotLeader { leader });
