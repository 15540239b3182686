//! The wall clocks of the API: the machine's, and the one that decides whether a token has expired.

use rollcall_presence::UnixMs;
use std::{
    fmt,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

/// The current wall clock time, ms.
pub(crate) fn now_ms() -> UnixMs {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMs::try_from(since.as_millis()).unwrap_or(UnixMs::MAX)
}

/// The clock used to check token times. Defaults to the system clock.
#[derive(Clone)]
pub struct TokenClock(Arc<dyn Fn() -> UnixMs + Send + Sync>);

impl TokenClock {
    /// A clock that calls `read`.
    pub fn new(read: impl Fn() -> UnixMs + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    /// The current time, ms since the epoch.
    pub(crate) fn now_ms(&self) -> UnixMs {
        (self.0)()
    }
}

impl Default for TokenClock {
    fn default() -> Self {
        Self::new(now_ms)
    }
}

impl fmt::Debug for TokenClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TokenClock").field(&self.now_ms()).finish()
    }
}
