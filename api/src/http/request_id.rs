//! The id of a request: the client's own if it is valid, otherwise a new one that is unique across all nodes.

use http::{HeaderMap, HeaderName, HeaderValue};
use std::sync::{
    OnceLock,
    atomic::{AtomicU64, Ordering},
};

/// The header that contains the id, in requests and responses.
pub(crate) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// The longest id that is accepted from a client, bytes. The id is written to logs.
const MAX_BYTES: usize = 128;

/// The prefix of every id of this process. It is random, so that ids of different nodes differ.
static PREFIX: OnceLock<u64> = OnceLock::new();
static NEXT: AtomicU64 = AtomicU64::new(1);

/// The id of the request with these headers.
pub(crate) fn of(headers: &HeaderMap) -> HeaderValue {
    match headers.get(X_REQUEST_ID) {
        Some(id) if is_safe_to_log(id.as_bytes()) => id.clone(),
        _ => generate(),
    }
}

/// Whether an id is safe to log. It may contain no quotes, spaces or control characters, which could forge a log line.
fn is_safe_to_log(id: &[u8]) -> bool {
    (1..=MAX_BYTES).contains(&id.len()) && id.iter().all(|b| b.is_ascii_alphanumeric() || b"-_.:/+=@~".contains(b))
}

fn generate() -> HeaderValue {
    let prefix = PREFIX.get_or_init(|| {
        let mut bytes = [0; 8];
        // Without randomness, two nodes may create the same ids. Only logs depend on them.
        let _ = getrandom::fill(&mut bytes);
        u64::from_le_bytes(bytes)
    });
    let id = format!("{prefix:016x}-{:x}", NEXT.fetch_add(1, Ordering::Relaxed));
    HeaderValue::from_str(&id).unwrap_or(HeaderValue::from_static("unknown"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(id: &str) -> HeaderMap {
        HeaderMap::from_iter([(X_REQUEST_ID, HeaderValue::from_str(id).unwrap())])
    }

    #[test]
    fn a_sane_id_is_kept() {
        assert_eq!(of(&requested("a-B_3.4:5/6")), "a-B_3.4:5/6");
    }

    #[test]
    fn an_id_that_could_forge_a_log_line_is_replaced() {
        for bad in ["a b", "\"", &"x".repeat(129), ""] {
            assert_ne!(of(&requested(bad)), bad);
        }
    }

    #[test]
    fn no_two_requests_have_the_same_id() {
        assert_ne!(of(&HeaderMap::new()), of(&HeaderMap::new()));
    }
}
