//! The errors of the service. `problem.rs` maps them to HTTP responses.

use futures::future::BoxFuture;
use rollcall_presence::{UserId, outcome::Capacity, restrictions::Denial, scheduled::InvalidEnd};

/// The result of a call to the service.
///
/// The traits spell this out, because the lifetime bounds of `async_trait` are slow to compile: docs/decisions/0014-build-profiles.md.
pub type ServiceFuture<'a, T> = BoxFuture<'a, Result<T, ServiceError>>;

/// Why the service rejected a call or failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServiceError {
    /// No live session has this id; nothing changed.
    #[error("the session does not exist or has ended; open a new one")]
    UnknownSession,
    /// The same, and the user was deleted recently and has not returned.
    #[error("the session has ended because its user was deleted; opening a new one would create the user again")]
    UserDeleted,
    /// The user is banned, or the token is revoked; nothing changed.
    #[error(transparent)]
    Denied(Denial),
    /// The idempotency key was used for another request; nothing changed.
    #[error("the idempotency key was already used for a different request")]
    KeyReused,
    /// A request with this idempotency key was executed; nothing changed now.
    #[error("the idempotency key was already used, and its response is no longer kept; read the current state instead")]
    ResponseGone,
    /// The caller has used too many idempotency keys for this user; nothing changed.
    #[error("rate limit exceeded: too many idempotency keys for this user; wait, or send the request without one")]
    TooManyKeys {
        /// When it may use another, ms.
        after_ms: u64,
    },
    /// The connection has missed a change of the manual status; nothing changed.
    #[error("the manual status changed while this write was in transit; check it, and send the write again")]
    StatusChanged,
    /// The connection is not a member of the room; nothing changed.
    #[error("this connection is not a member of the room: join it first, with a session and without `observe`")]
    NotInRoom,
    /// The viewer is not a member of the group, or the group does not exist.
    #[error("only members of this group and services can read it")]
    NotAMember,
    /// A user could not be added to a group. Other changes of the call may be applied.
    #[error("limit exceeded: {user} can be in at most {max} groups")]
    TooManyGroups { user: UserId, max: u32 },
    /// A limit of the user or the connection is reached; nothing changed.
    #[error("limit exceeded: at most {max} {what}")]
    LimitExceeded {
        /// What is limited: `contacts`, `blocks`, `sessions`, `connections` or `watches`.
        what: &'static str,
        max: u64,
    },
    /// Too many requests; nothing changed.
    #[error("too many requests")]
    RateLimited {
        /// How long the client should wait before it tries again, ms.
        after_ms: u64,
    },
    /// There is no quorum, the home is unreachable, or the node is overloaded. A write may still take effect later.
    #[error("{why}")]
    Unavailable {
        /// The human-readable reason.
        why: &'static str,
        /// How long the client should wait before it tries again, ms.
        after_ms: u64,
    },
    #[error("no such node; `rollcall status` lists the members")]
    UnknownNode,
    /// The cluster's current state does not allow it.
    #[error("{0}")]
    Conflict(String),
    /// The data to restore is not part of a backup; nothing changed.
    #[error("{0}")]
    Malformed(String),
    /// The end of a scheduled status is invalid; nothing changed.
    #[error(transparent)]
    InvalidEnd(InvalidEnd),
    /// A defect in the server. It is logged where it is found.
    #[error("internal error")]
    Internal,
}

impl ServiceError {
    /// The error for a full capacity of a user.
    #[must_use]
    pub fn capacity(what: Capacity, max: u32) -> Self {
        Self::LimitExceeded { what: what.name(), max: u64::from(max) }
    }
}
