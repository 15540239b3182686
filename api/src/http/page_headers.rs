//! Builds the responses for web pages and their files, with the security headers that browsers need.
//!
//! A page loads nothing from other servers and runs only scripts that are files of this server. No other page can embed it,
//! and it sends no referrer.

use axum::{body::Body, response::Response};
use http::{HeaderName, HeaderValue, header};

/// The content security policy. It allows no inline scripts or styles. The pages call only this server, by HTTP and WebSocket.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The headers of every page and of every file that a page loads.
const HEADERS: [(HeaderName, HeaderValue); 5] = [
    (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY)),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    (header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY")),
    (HeaderName::from_static("cross-origin-opener-policy"), HeaderValue::from_static("same-origin")),
];

/// A 200 response with a page, or with a file that a page loads.
pub(crate) fn page(content_type: &'static str, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    let headers = response.headers_mut();
    headers.extend(HEADERS);
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_loads_no_external_resources_and_cannot_be_framed() {
        let page = page("text/html; charset=utf-8", "<!doctype html>");
        let of = |name: HeaderName| page.headers()[name].to_str().unwrap();
        assert_eq!(page.status(), 200);
        assert_eq!(of(header::CONTENT_TYPE), "text/html; charset=utf-8");
        let policy = of(header::CONTENT_SECURITY_POLICY);
        assert!(policy.starts_with("default-src 'none'; "), "{policy}");
        assert!(policy.contains("frame-ancestors 'none'") && policy.contains("script-src 'self';"), "{policy}");
        assert!(!policy.contains("http") && !policy.contains('*') && !policy.contains("unsafe-"), "{policy}");
        assert_eq!(of(header::X_FRAME_OPTIONS), "DENY");
        assert_eq!(of(header::X_CONTENT_TYPE_OPTIONS), "nosniff");
        assert_eq!(of(header::REFERRER_POLICY), "no-referrer");
    }
}
