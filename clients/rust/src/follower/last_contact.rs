//! Decides whether a follower may still reconnect with the token that it has kept.

use rollcall_presence::limits::KEY_LIFETIME_MS;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// For how long the server remembers that a session was ended.
const REVOCATION_LIFETIME: Duration = Duration::from_millis(KEY_LIFETIME_MS);

/// When the server was last heard. The monotonic clock may stop while the device sleeps, and the wall clock may be set back.
pub(super) struct LastContact(Instant, SystemTime);

impl LastContact {
    pub(super) fn now() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    /// Whether the server would still know if the session had been ended since.
    pub(super) fn is_recent(&self) -> bool {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default()) < REVOCATION_LIFETIME
    }
}
