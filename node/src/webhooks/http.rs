//! The HTTP client of a webhook, and how it reads `Retry-After`.

use crate::base::http_client::HttpClient;
use rollcall_config::Webhook;
use std::time::{Duration, SystemTime};

/// How long a receiver may take to respond. See docs/reference/webhooks.md.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest wait that a receiver can request, so that a wrong header cannot stop a webhook for good.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// A client for the receiver of `webhook`.
pub(super) fn client(webhook: &Webhook) -> Result<HttpClient, String> {
    HttpClient::new(&webhook.url, webhook.ca_file.as_deref(), RESPONSE_TIMEOUT)
}

/// The wait that a `Retry-After` header requests, in seconds or as an HTTP date. `None` if the header is malformed or in the past.
pub(super) fn retry_after(header: &str, now: SystemTime) -> Option<Duration> {
    let header = header.trim();
    let wait = if !header.is_empty() && header.bytes().all(|byte| byte.is_ascii_digit()) {
        header.parse().map_or(RETRY_AFTER_MAX, Duration::from_secs)
    } else {
        httpdate::parse_http_date(header).ok()?.duration_since(now).ok()?
    };
    Some(wait.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_and_at_most_an_hour() {
        let now = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:00 GMT").unwrap();
        let seconds = |header| retry_after(header, now).map(|wait| wait.as_secs());
        assert_eq!(seconds(" 120"), Some(120));
        assert_eq!(seconds("Sun, 06 Nov 1994 08:49:37 GMT"), Some(37));
        assert_eq!(seconds("Sun Nov  6 08:49:37 1994"), Some(37));
        for long in ["3601", "99999999999999999999999", "Mon, 07 Nov 1994 08:49:37 GMT"] {
            assert_eq!(seconds(long), Some(3_600), "{long}");
        }
        for ignored in ["", "-1", "soon", "Sat, 05 Nov 1994 08:49:37 GMT"] {
            assert_eq!(seconds(ignored), None, "{ignored}");
        }
    }
}
