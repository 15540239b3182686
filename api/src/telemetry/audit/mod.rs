//! The audit log: one line for each administrative call. See docs/operations/audit-log.md.
//!
//! The route table decides which calls are administrative. An [`AuditEntry`] is opened when such a request arrives, and writes its line
//! when its last clone is dropped. Every way in which a call can end therefore leaves exactly one line.

mod route;

pub(crate) use route::AuditedRoute;

use crate::{
    auth::token::Identity,
    http::problem::{Code, Problem},
    service::BackupChunk,
};
use axum::response::Response;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use http::{HeaderValue, Method, Request, StatusCode};
use parking_lot::Mutex;
use std::{
    fmt::Display,
    net::IpAddr,
    num::NonZeroU32,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The log target of audit lines.
pub const AUDIT_TARGET: &str = "rollcall::audit";

/// The limit on lines about unauthorized callers, of each kind: 1,000 at once, then one per second. Any client can cause them, and
/// at this rate a flood writes about 25 MB a day.
const UNAUTHORIZED_LINES: Quota = Quota::per_second(NonZeroU32::MIN).allow_burst(NonZeroU32::MIN.saturating_add(999));

/// Limits the lines about unauthorized callers. The line of an authorized caller is always written.
#[derive(Debug)]
pub(crate) struct AuditLog {
    // Two limits, so that an anonymous flood does not hide the attempts of known callers.
    unauthenticated: DefaultDirectRateLimiter,
    forbidden: DefaultDirectRateLimiter,
    /// The lines that were skipped since the last one that was written.
    left_out: AtomicU64,
}

impl Default for AuditLog {
    fn default() -> Self {
        let [unauthenticated, forbidden] = [UNAUTHORIZED_LINES; 2].map(RateLimiter::direct);
        Self { unauthenticated, forbidden, left_out: AtomicU64::new(0) }
    }
}

impl AuditLog {
    /// Opens the entry for `request` if it calls one of `routes`.
    pub(crate) fn open<B>(
        self: &Arc<Self>,
        routes: &[AuditedRoute],
        request: &Request<B>,
        (client, request_id): (IpAddr, &HeaderValue),
    ) -> Option<AuditEntry> {
        let (method, uri) = (request.method(), request.uri());
        let route = routes.iter().find(|route| route.matches(method, uri.path()))?;
        Some(AuditEntry(Arc::new(Mutex::new(Line {
            log: self.clone(),
            action: route.action,
            method: method.clone(),
            target: route.target(uri.path()),
            parameters: route.parameters(uri.query()),
            client,
            request_id: request_id.clone(),
            identity: None,
            is_authorized: false,
            response: None,
            backup: None,
            restored: None,
        }))))
    }

    /// Counts a line. Returns how many were skipped before it, or `None` if it must be skipped too.
    fn admit(&self, is_authenticated: bool, is_authorized: bool) -> Option<u64> {
        let limit = if is_authenticated { &self.forbidden } else { &self.unauthenticated };
        if is_authorized || limit.check().is_ok() {
            return Some(self.left_out.swap(0, Ordering::Relaxed));
        }
        self.left_out.fetch_add(1, Ordering::Relaxed);
        None
    }
}

/// Collects the line of one call. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct AuditEntry(Arc<Mutex<Line>>);

impl AuditEntry {
    /// Records the caller's verified token, and whether its scopes permit the call.
    pub(crate) fn set_caller(&self, identity: &Arc<Identity>, is_authorized: bool) {
        let mut line = self.0.lock();
        (line.identity, line.is_authorized) = (Some(identity.clone()), is_authorized);
    }

    /// Records a parameter from the body, after it was validated. Query parameters are recorded without this.
    pub(crate) fn add_parameter(&self, name: &str, value: impl Display) {
        self.0.lock().parameters.push(format!("{name}={value}"));
    }

    /// Records how many users the call restored.
    pub(crate) fn set_restored(&self, users: u64) {
        self.0.lock().restored = Some(users);
    }

    /// Records the response that the client gets.
    pub(crate) fn set_response(&self, response: &Response) {
        let code = response.extensions().get::<Problem>().map(|problem| problem.code);
        self.0.lock().response = Some((response.status(), code));
    }
}

/// Returns the bytes of a backup. The entry stays open until the stream is dropped, and records how much of it was sent.
pub(crate) fn track_backup(
    entry: Option<AuditEntry>,
    chunks: impl Stream<Item = BackupChunk>,
) -> impl Stream<Item = Bytes> {
    if let Some(entry) = &entry {
        entry.0.lock().backup = Some(SentBackup::default());
    }
    chunks.map(move |BackupChunk { bytes, is_end }| {
        if let Some(entry) = &entry
            && let Some(sent) = &mut entry.0.lock().backup
        {
            *sent = SentBackup { bytes: sent.bytes + bytes.len() as u64, is_complete: is_end };
        }
        bytes
    })
}

#[derive(Debug, Clone, Copy, Default)]
struct SentBackup {
    bytes: u64,
    is_complete: bool,
}

/// What is known about a call. Dropping it writes the line.
#[derive(Debug)]
struct Line {
    log: Arc<AuditLog>,
    action: &'static str,
    method: Method,
    target: Option<String>,
    /// Each is `name=value`.
    parameters: Vec<String>,
    client: IpAddr,
    request_id: HeaderValue,
    /// Set only from a verified token.
    identity: Option<Arc<Identity>>,
    is_authorized: bool,
    response: Option<(StatusCode, Option<Code>)>,
    backup: Option<SentBackup>,
    restored: Option<u64>,
}

impl Line {
    fn result(&self) -> &'static str {
        match self.response {
            None => "interrupted",
            Some((status, _)) if status.is_server_error() => "failed",
            Some((status, _)) if status.is_client_error() => "rejected",
            Some(_) if self.backup.is_some_and(|sent| !sent.is_complete) => "incomplete",
            Some(_) => "ok",
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let identity = self.identity.as_deref();
        let Some(left_out) = self.log.admit(identity.is_some(), self.is_authorized) else { return };
        let parameters = self.parameters.join(" ");
        // Text is passed as `&str`, which both log formats quote and escape. With `%`, the text format would not.
        tracing::info!(
            target: AUDIT_TARGET,
            action = self.action,
            method = self.method.as_str(),
            target = self.target.as_deref(),
            parameters = (!parameters.is_empty()).then_some(parameters.as_str()),
            result = self.result(),
            status = self.response.map(|(status, _)| status.as_u16()),
            error = self.response.and_then(|(_, code)| code).map(Code::name),
            bytes = self.backup.map(|sent| sent.bytes),
            restored = self.restored,
            subject = identity.map(|identity| identity.user.as_str()),
            kid = identity.map(|identity| identity.key.kid.as_str()),
            issuer = identity.and_then(Identity::issuer),
            client = %self.client,
            request_id = self.request_id.to_str().ok(),
            left_out = (left_out > 0).then_some(left_out),
            "administrative action"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_anonymous_flood_is_limited_and_counted_and_hides_no_other_line() {
        let log = AuditLog::default();
        let written: Vec<u64> = (0..10_000).filter_map(|_| log.admit(false, false)).collect();
        assert!((1_000..2_000).contains(&written.len()), "{}", written.len());
        let reported = written.iter().sum::<u64>() + log.admit(true, false).unwrap();
        assert_eq!(reported + written.len() as u64, 10_000);

        assert!((0..10_000).filter_map(|_| log.admit(true, false)).count() < 2_000);
        assert!((0..10_000).all(|_| log.admit(true, true).is_some()));
    }
}
