//! Maps every error to an HTTP response. Each rejection is a [`Problem`], no matter which part of the server raised it.
//!
//! A problem travels as an extension of an empty response. The envelope writes the body, because only the envelope knows the
//! request id.

use crate::{model::refs, service::ServiceError};
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use rollcall_presence::restrictions::Denial;
use serde::Serialize;
use std::borrow::Cow;
use utoipa::ToSchema;

/// The error codes of the API. See docs/reference/errors.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Code {
    NotFound,
    MethodNotAllowed,
    Unauthenticated,
    /// The token has a valid signature, but one of its claims is rejected. Such a request is not charged as a guessed token, so
    /// the client always learns that it needs a new one.
    #[serde(rename = "unauthenticated")]
    ClaimRejected,
    Forbidden,
    /// The user is banned.
    #[serde(rename = "forbidden")]
    Banned,
    UnsupportedMediaType,
    PayloadTooLarge,
    InvalidRequest,
    /// The request did not arrive in time.
    #[serde(rename = "invalid_request")]
    RequestTimeout,
    /// The request headers are too large.
    #[serde(rename = "invalid_request")]
    HeadersTooLarge,
    UnknownSession,
    /// The session is unknown because its user was deleted.
    #[serde(rename = "unknown_session")]
    UserDeleted,
    Conflict,
    LimitExceeded,
    RateLimited,
    Internal,
    Unavailable,
}

impl Code {
    /// Every code that differs on the wire.
    pub(crate) const ALL: [Self; 13] = [
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::Unauthenticated,
        Self::Forbidden,
        Self::UnsupportedMediaType,
        Self::PayloadTooLarge,
        Self::InvalidRequest,
        Self::UnknownSession,
        Self::Conflict,
        Self::LimitExceeded,
        Self::RateLimited,
        Self::Internal,
        Self::Unavailable,
    ];

    /// The HTTP status of the code.
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Self::NotFound | Self::UnknownSession | Self::UserDeleted => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Unauthenticated | Self::ClaimRejected => StatusCode::UNAUTHORIZED,
            Self::Forbidden | Self::Banned => StatusCode::FORBIDDEN,
            Self::UnsupportedMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::PayloadTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::InvalidRequest => StatusCode::BAD_REQUEST,
            Self::RequestTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::HeadersTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::Conflict => StatusCode::CONFLICT,
            Self::LimitExceeded => StatusCode::UNPROCESSABLE_ENTITY,
            Self::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// A short human-readable title. It is the same for every occurrence.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::NotFound => "Not found",
            Self::MethodNotAllowed => "Method not allowed",
            Self::Unauthenticated | Self::ClaimRejected => "Not authenticated",
            Self::Forbidden | Self::Banned => "Forbidden",
            Self::UnsupportedMediaType => "Unsupported media type",
            Self::PayloadTooLarge => "Body too large",
            Self::InvalidRequest => "Invalid request",
            Self::RequestTimeout => "Request too slow",
            Self::HeadersTooLarge => "Header too large",
            Self::UnknownSession | Self::UserDeleted => "Unknown session",
            Self::Conflict => "Conflict",
            Self::LimitExceeded => "Limit exceeded",
            Self::RateLimited => "Too many requests",
            Self::Internal => "Internal error",
            Self::Unavailable => "Unavailable",
        }
    }

    /// The name of the code on the wire.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NotFound => "not_found",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::Unauthenticated | Self::ClaimRejected => "unauthenticated",
            Self::Forbidden | Self::Banned => "forbidden",
            Self::UnsupportedMediaType => "unsupported_media_type",
            Self::PayloadTooLarge => "payload_too_large",
            Self::InvalidRequest | Self::RequestTimeout | Self::HeadersTooLarge => "invalid_request",
            Self::UnknownSession | Self::UserDeleted => "unknown_session",
            Self::Conflict => "conflict",
            Self::LimitExceeded => "limit_exceeded",
            Self::RateLimited => "rate_limited",
            Self::Internal => "internal",
            Self::Unavailable => "unavailable",
        }
    }
}

/// Why a request or frame was rejected, in the form that the client receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) code: Code,
    pub(crate) detail: Cow<'static, str>,
    /// How long the client should wait before it tries again, ms. Set only with [`Code::RateLimited`] and [`Code::Unavailable`].
    pub(crate) after_ms: Option<u64>,
}

/// The wait before a new attempt if no better value is known, ms.
const AFTER_DEFAULT_MS: u64 = 1_000;

/// An error response (RFC 9457).
#[derive(Serialize, ToSchema)]
#[schema(as = Problem)]
pub(crate) struct ProblemBody<'a> {
    /// urn:rollcall:problem: followed by the code.
    r#type: Cow<'static, str>,
    /// A short summary that is the same for every error with this code.
    title: &'static str,
    /// The HTTP status.
    #[schema(minimum = 400, maximum = 599)]
    status: u16,
    /// An explanation for developers. For validation errors, it names the invalid field.
    detail: &'a str,
    #[schema(value_type = refs::ProblemCode)]
    code: Code,
    /// The value of the X-Request-Id header.
    request_id: &'a str,
    /// Present with `unknown_session` if the user was deleted in the last day and has not returned.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    user_deleted: bool,
    /// Present with `forbidden` if the user is banned. Do not retry.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    banned: bool,
}

impl Problem {
    pub(crate) fn new(code: Code, detail: impl Into<Cow<'static, str>>) -> Self {
        let after_ms = matches!(code, Code::RateLimited | Code::Unavailable).then_some(AFTER_DEFAULT_MS);
        Self { code, detail: detail.into(), after_ms }
    }

    /// An invalid value of `field`: status 400, with the field's name in the detail.
    pub(crate) fn invalid(field: &str, rule: impl std::fmt::Display) -> Self {
        Self::new(Code::InvalidRequest, format!("{field}: {rule}"))
    }

    /// The value of `Retry-After` in whole seconds, at least one.
    fn retry_after_s(&self) -> Option<u64> {
        self.after_ms.map(|ms| ms.div_ceil(1_000).max(1))
    }

    /// Writes the problem into `response` as `application/problem+json`.
    pub(crate) fn write(&self, response: &mut Response, request_id: &str) {
        let body = ProblemBody {
            r#type: Cow::Owned(format!("urn:rollcall:problem:{}", self.code.name())),
            title: self.code.title(),
            status: self.code.status().as_u16(),
            detail: &self.detail,
            code: self.code,
            request_id,
            user_deleted: self.code == Code::UserDeleted,
            banned: self.code == Code::Banned,
        };
        // A struct of strings and numbers always serializes.
        let json = serde_json::to_vec(&body).unwrap_or_default();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(header::CONTENT_LENGTH, HeaderValue::from(json.len()));
        *response.body_mut() = json.into();
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = self.code.status().into_response();
        let headers = response.headers_mut();
        if self.code.status() == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(after_s) = self.retry_after_s() {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(after_s));
        }
        response.extensions_mut().insert(self);
        response
    }
}

/// When a client retries a status write that has missed a change, ms. The change has usually reached it by then, and each attempt
/// before that costs a commit.
const STATUS_RETRY_AFTER_MS: u64 = 50;

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Self {
        let detail = error.to_string();
        match error {
            ServiceError::UnknownSession => Self::new(Code::UnknownSession, detail),
            ServiceError::UserDeleted => Self::new(Code::UserDeleted, detail),
            ServiceError::KeyReused | ServiceError::ResponseGone | ServiceError::Conflict(_) => {
                Self::new(Code::Conflict, detail)
            }
            ServiceError::Denied(Denial::Banned) => Self::new(Code::Banned, detail),
            ServiceError::Denied(Denial::Revoked | Denial::Undated) => Self::new(Code::ClaimRejected, detail),
            ServiceError::NotInRoom | ServiceError::InvalidEnd(_) => Self::new(Code::InvalidRequest, detail),
            ServiceError::NotAMember => Self::new(Code::Forbidden, detail),
            ServiceError::LimitExceeded { .. } | ServiceError::TooManyGroups { .. } => {
                Self::new(Code::LimitExceeded, detail)
            }
            ServiceError::RateLimited { after_ms } | ServiceError::TooManyKeys { after_ms } => {
                Self { after_ms: Some(after_ms), ..Self::new(Code::RateLimited, detail) }
            }
            ServiceError::Unavailable { after_ms, .. } => {
                Self { after_ms: Some(after_ms), ..Self::new(Code::Unavailable, detail) }
            }
            ServiceError::StatusChanged => {
                Self { after_ms: Some(STATUS_RETRY_AFTER_MS), ..Self::new(Code::Unavailable, detail) }
            }
            ServiceError::UnknownNode => Self::new(Code::NotFound, detail),
            ServiceError::Malformed(_) => Self::invalid("body", detail),
            ServiceError::Internal => Self::new(Code::Internal, detail),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_service_error_has_its_status_and_code() {
        let cases = [
            (ServiceError::UnknownSession, 404, "unknown_session"),
            (ServiceError::KeyReused, 409, "conflict"),
            (ServiceError::LimitExceeded { what: "contacts", max: 5 }, 422, "limit_exceeded"),
            (ServiceError::RateLimited { after_ms: 1 }, 429, "rate_limited"),
            (ServiceError::Unavailable { why: "no quorum", after_ms: 2_500 }, 503, "unavailable"),
            (ServiceError::UnknownNode, 404, "not_found"),
            (ServiceError::Conflict("the last replica".into()), 409, "conflict"),
            (ServiceError::Malformed("an item is damaged".into()), 400, "invalid_request"),
            (ServiceError::Internal, 500, "internal"),
        ];
        for (error, status, code) in cases {
            let problem = Problem::from(error);
            assert_eq!((problem.code.status().as_u16(), problem.code.name()), (status, code));
        }
    }

    #[test]
    fn retry_after_is_rounded_up_to_seconds() {
        let problem = Problem::from(ServiceError::Unavailable { why: "no quorum", after_ms: 2_001 });
        assert_eq!(problem.into_response().headers()[header::RETRY_AFTER], "3");
    }
}
