//! Limits how often failed handshakes are logged. Peers retry every second, and anyone who reaches the port can cause a failure.

use super::{
    handshake::HandshakeError,
    limits::{FAILURE_LOG_INTERVAL_MS, FAILURES_LOGGED_MAX},
};
use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// When each recent failure was logged, by its source and its text.
#[derive(Default)]
pub(crate) struct FailureLog(Mutex<BTreeMap<(String, String), Instant>>);

impl FailureLog {
    /// Whether to log this failure of `source`, which is a node's name or a host.
    pub(crate) fn is_new(&self, source: &str, failure: &HandshakeError) -> bool {
        // The times in a certificate's error change with every attempt.
        let key = (source.to_owned(), failure.to_string().replace(|c: char| c.is_ascii_digit(), ""));
        let mut logged = self.0.lock();
        logged.retain(|_, at| at.elapsed() < Duration::from_millis(FAILURE_LOG_INTERVAL_MS));
        let is_new = logged.len() < FAILURES_LOGGED_MAX && !logged.contains_key(&key);
        if is_new {
            logged.insert(key, Instant::now());
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_logged_once_per_interval_source_and_reason() {
        let log = FailureLog::default();
        let is_new = |source: &str, reason: &str| log.is_new(source, &HandshakeError::Tls(reason.into()));
        assert!(is_new("n1", "expired 9 seconds ago"));
        assert!(!is_new("n1", "expired 10 seconds ago"));
        assert!(is_new("n1", "unknown issuer"));
        let logged = (0..1_000).filter(|n| is_new(&format!("host-{n}"), "unknown issuer")).count();
        assert_eq!(logged, FAILURES_LOGGED_MAX - 2);
        tokio::time::advance(Duration::from_millis(FAILURE_LOG_INTERVAL_MS)).await;
        assert!(is_new("n1", "expired 70 seconds ago"));
    }
}
