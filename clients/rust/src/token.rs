//! Token sources.
//!
//! Owns the timeout of a source, and the age at which a token is renewed. A token is fetched before each request and
//! connection, and periodically while connected.

use crate::ClientError;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use futures::future::{BoxFuture, ready};
use serde::{Deserialize, de::DeserializeOwned};
use std::{
    future::Future,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::time::timeout;

/// The timeout of a source, so that a call that hangs does not block all later ones.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a reconnect waits for the source if it holds a valid token. That leaves time to resume within the grace period.
const RECONNECT_FETCH_WAIT: Duration = Duration::from_secs(2);

/// Longest time for which a connection uses a token.
const RENEW_AFTER_MAX: Duration = Duration::from_secs(1_800);
/// The shortest time, so that a source that returns the same token is not called in a tight loop.
const RENEW_AFTER_MIN: Duration = Duration::from_secs(1);

/// The error of a token source.
pub type TokenError = Box<dyn std::error::Error + Send + Sync>;

/// Provides the tokens of a client: a fixed token as a `String`, or a function that fetches one.
///
/// ```
/// # use rollcall_client::{TokenError, TokenSource};
/// # async fn fetch_from_backend() -> Result<String, TokenError> { Ok(String::new()) }
/// fn accept(tokens: impl TokenSource) {}
/// accept("eyJhbGciOi".to_owned());
/// accept(|| async { fetch_from_backend().await });
/// ```
pub trait TokenSource: Send + Sync {
    /// Fetches a token. A connection fetches the next one after 80% of the token's remaining lifetime, or after 30 minutes
    /// if that is sooner.
    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>>;

    /// Whether a later call may return a different token.
    fn renews(&self) -> bool {
        true
    }
}

impl TokenSource for String {
    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>> {
        Box::pin(ready(Ok(self.clone())))
    }

    fn renews(&self) -> bool {
        false
    }
}

impl<F, Fetching> TokenSource for F
where
    F: Fn() -> Fetching + Send + Sync,
    Fetching: Future<Output = Result<String, TokenError>> + Send + 'static,
{
    fn token(&self) -> BoxFuture<'static, Result<String, TokenError>> {
        Box::pin(self())
    }
}

/// Fetches a token, with a timeout.
pub(crate) async fn fetch(source: &dyn TokenSource) -> Result<String, ClientError> {
    let fetched = timeout(FETCH_TIMEOUT, source.token()).await;
    fetched.unwrap_or_else(|_| Err("the token source timed out".into())).map_err(ClientError::Token)
}

/// The token of a handshake.
pub(crate) struct HandshakeToken {
    pub(crate) token: String,
    /// Whether the source has just returned it.
    pub(crate) is_fresh: bool,
}

/// Fetches a token for a handshake. If the source fails or is slow, it returns `held`, unless that has expired.
pub(crate) async fn fetch_or_reuse(
    source: Arc<dyn TokenSource>,
    held: Option<String>,
) -> Result<HandshakeToken, ClientError> {
    let fetching = async move { fetch(&*source).await.map(|token| HandshakeToken { token, is_fresh: true }) };
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let Some(token) = held.filter(|token| expiry(token).is_some_and(|expiry| expiry > now)) else {
        return fetching.await;
    };
    // A slow fetch is left to finish, because it may be rotating the app's refresh token.
    match timeout(RECONNECT_FETCH_WAIT, tokio::spawn(fetching)).await {
        Ok(Ok(Ok(fresh))) => Ok(fresh),
        _ => Ok(HandshakeToken { token, is_fresh: false }),
    }
}

/// How long a connection uses `token` before it fetches the next one.
pub(crate) fn time_to_renewal(token: &str, now: SystemTime) -> Duration {
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    match expiry(token).map(|expiry| expiry.saturating_sub(now)) {
        // The server accepts a token that has expired by this clock, so the clock is wrong. The server says when the token expires.
        None | Some(Duration::ZERO) => RENEW_AFTER_MAX,
        Some(left) => (left / 5 * 4).clamp(RENEW_AFTER_MIN, RENEW_AFTER_MAX),
    }
}

/// When a JWT expires, since the Unix epoch.
fn expiry(token: &str) -> Option<Duration> {
    #[derive(Deserialize)]
    struct Claims {
        exp: f64,
    }
    Duration::try_from_secs_f64(claims::<Claims>(token)?.exp).ok()
}

/// The claims of a JWT. The signature is not verified.
pub(crate) fn claims<T: DeserializeOwned>(token: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_replaced_before_it_expires() {
        let now = UNIX_EPOCH + Duration::from_secs(1_000);
        let used_s = |claims: &str| {
            let token = format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
            time_to_renewal(&token, now).as_secs()
        };
        let claims =
            [r#"{"exp":1600}"#, r#"{"exp":1601.5}"#, r#"{"exp":1001}"#, r#"{"exp":9e18}"#, r#"{"exp":900}"#, "{}"];
        assert_eq!(claims.map(used_s), [480, 481, 1, 1_800, 1_800, 1_800]);
        assert_eq!(time_to_renewal("t", now), RENEW_AFTER_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_valid_token_replaces_a_source_that_hangs() {
        for (claims, is_valid) in [(r#"{"exp":9e9}"#, true), (r#"{"exp":900}"#, false)] {
            let held = format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
            let result = fetch_or_reuse(Arc::new(std::future::pending), Some(held.clone())).await;
            assert_eq!(result.ok().map(|used| (used.token, used.is_fresh)), is_valid.then_some((held, false)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_source_that_hangs_times_out() {
        let said = fetch(&std::future::pending).await.unwrap_err().to_string();
        assert!(said.contains("timed out"), "{said}");
        assert_eq!(fetch(&"t".to_owned()).await.unwrap(), "t");
    }
}
