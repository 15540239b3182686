//! The idempotency key of a request, with a digest that detects a different request under the same key.

use super::problem::Problem;
use http::{HeaderMap, HeaderName, Method};
use rollcall_presence::{RequestKey, limits::KEY_MAX_BYTES};
use sha2::{Digest, Sha256};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Returns the request's key, if it has one.
///
/// # Errors
/// 400 for a key that is given twice, empty, too long or not visible ASCII.
pub(crate) fn key_of(
    headers: &HeaderMap,
    method: &Method,
    path: &str,
    body: &[u8],
) -> Result<Option<RequestKey>, Problem> {
    let mut keys = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(key) = keys.next() else { return Ok(None) };
    let valid = keys.next().is_none()
        && (1..=KEY_MAX_BYTES).contains(&key.len())
        && key.as_bytes().iter().all(u8::is_ascii_graphic);
    match key.to_str() {
        Ok(key) if valid => Ok(Some(RequestKey::new(key, digest(method, path, body)))),
        _ => Err(Problem::invalid("Idempotency-Key", "must be sent once, with 1 to 64 visible ASCII characters")),
    }
}

/// A NUL separates the parts. Methods and paths never contain one, so different requests have different input.
fn digest(method: &Method, path: &str, body: &[u8]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in [method.as_str().as_bytes(), b"\0", path.as_bytes(), b"\0", body] {
        hash.update(part);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn the_digest_distinguishes_method_path_and_body() {
        let all = [
            digest(&Method::PUT, "/a", b"b"),
            digest(&Method::POST, "/a", b"b"),
            digest(&Method::PUT, "/ab", b""),
            digest(&Method::PUT, "/a", b"c"),
        ];
        for (at, one) in all.iter().enumerate() {
            assert!(!all[..at].contains(one));
        }
    }

    #[test]
    fn a_key_outside_the_limits_is_rejected() {
        for bad in ["", "a b", &"k".repeat(65)] {
            let headers = HeaderMap::from_iter([(IDEMPOTENCY_KEY, HeaderValue::from_str(bad).unwrap())]);
            assert!(key_of(&headers, &Method::PUT, "/", b"").is_err(), "{bad}");
        }
    }
}
