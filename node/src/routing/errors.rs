//! Maps the errors of homes to those of the presence service.

use crate::{
    base::limits::{FULL_RETRY_AFTER_MS, RETRY_AFTER_MS},
    wire::error::HomeError,
};
use rollcall_api::service::ServiceError;
use rollcall_presence::Rejection;

impl From<HomeError> for ServiceError {
    fn from(error: HomeError) -> Self {
        let unavailable = |reason| Self::Unavailable { why: reason, after_ms: RETRY_AFTER_MS };
        match error {
            HomeError::Rejected(Rejection::UnknownSession | Rejection::OldAttachment) => Self::UnknownSession,
            HomeError::Rejected(Rejection::UserDeleted) => Self::UserDeleted,
            HomeError::Rejected(Rejection::KeyReused) => Self::KeyReused,
            HomeError::Rejected(Rejection::ResponseGone) => Self::ResponseGone,
            HomeError::Rejected(Rejection::TooManyKeys { after_ms }) => Self::TooManyKeys { after_ms },
            HomeError::Rejected(Rejection::StatusChanged) => Self::StatusChanged,
            HomeError::Rejected(Rejection::Denied(denial)) => Self::Denied(denial),
            HomeError::Rejected(Rejection::LimitExceeded { what, max }) => Self::capacity(what, max),
            HomeError::Rejected(Rejection::InvalidEnd(reason)) => Self::InvalidEnd(reason),
            HomeError::Rejected(Rejection::Fenced { .. }) => {
                unavailable("the leader of the user's partition has just changed")
            }
            HomeError::Rejected(Rejection::UnsupportedProtocol(_)) => Self::Internal,
            HomeError::Busy => unavailable("too many requests in flight"),
            HomeError::NoHome => unavailable("the partition leader for this user or room is unreachable"),
            HomeError::OutcomeUnknown | HomeError::Rejected(Rejection::Overtaken) => {
                unavailable("the outcome is unknown: the request may still take effect")
            }
            HomeError::Full => Self::Unavailable {
                why: "the cluster is short of memory or disk space; `rollcall status` says which nodes need more",
                after_ms: FULL_RETRY_AFTER_MS,
            },
            HomeError::Storage => Self::Internal,
        }
    }
}
