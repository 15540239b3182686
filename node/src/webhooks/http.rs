//! The HTTP client of a webhook: which proxy and CA certificates it uses, and how it reads `Retry-After`.

use reqwest::{Certificate, Client, Url, redirect::Policy};
use std::{
    net::IpAddr,
    time::{Duration, SystemTime},
};

/// How long a receiver may take to respond. See docs/reference/webhooks.md.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest wait that a receiver can request, so that a wrong header cannot stop a webhook for good.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// A client for `url` that follows no redirects and uses the system's trust store. Proxy variables apply unless `url` is on loopback.
pub(super) fn client(url: &str) -> reqwest::Result<Client> {
    let mut builder = Client::builder().redirect(Policy::none()).timeout(RESPONSE_TIMEOUT).user_agent("rollcall");
    if is_loopback(url) {
        builder = builder.no_proxy();
    }
    if url.starts_with("https") {
        for certificate in rustls_native_certs::load_native_certs().certs {
            // A single certificate that rustls rejects would make `build` fail.
            match rustls::RootCertStore::empty().add(certificate.clone()) {
                Ok(()) => builder = builder.add_root_certificate(Certificate::from_der(&certificate)?),
                Err(error) => tracing::warn!(%error, "skipping an unparsable certificate in the system trust store"),
            }
        }
    }
    builder.build()
}

/// Whether `url` names this machine. A proxy would resolve such a URL to its own machine.
fn is_loopback(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']', '.']);
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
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
    fn every_spelling_of_loopback_is_recognized() {
        let local =
            ["127.0.0.1:80", "127.9.9.9", "[::1]:1", "[::ffff:127.0.0.1]", "LOCALHOST.", "a.localhost", "0.0.0.0"];
        for host in local {
            assert!(is_loopback(&format!("http://{host}/presence")), "{host}");
        }
        for host in ["crm.example.net", "localhost.example.net", "127.0.0.1.example.net", "192.0.2.1"] {
            assert!(!is_loopback(&format!("http://{host}/presence")), "{host}");
        }
    }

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
