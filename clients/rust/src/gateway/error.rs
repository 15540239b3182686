//! The errors of gateways and their streams.

/// Why a call on a gateway or a stream failed. Transient errors are retried, and never reported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GatewayError {
    /// The request was rejected.
    #[error("request failed ({code}): {detail}")]
    Rejected {
        /// The error code, such as `limit_exceeded`. See `docs/reference/errors.md`.
        code: String,
        /// The human-readable description.
        detail: String,
    },
    /// The stream or its gateway has ended for this reason, such as `revoked`, `replaced` or `closed`.
    #[error("the stream has ended: {0}")]
    Closed(String),
}
