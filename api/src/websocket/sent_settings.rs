//! Detects a status write that a stalled link delivers after the manual status has changed.

use crate::service::ServiceError;
use std::time::Duration;
use tokio::time::Instant;

/// A younger `setting` frame may just be in flight. It then reports the client's own write, or a concurrent one.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(1);

/// The `setting` frames that were sent on a connection.
#[derive(Default)]
pub(super) struct SentSettings {
    count: u64,
    latest: Option<Instant>,
}

impl SentSettings {
    pub(super) fn record(&mut self) {
        (self.count, self.latest) = (self.count + 1, Some(Instant::now()));
    }

    /// Checks a write from a client that had received `seen` frames. The error arrives after the others, so a retry knows them.
    pub(super) fn check(&self, seen: Option<u64>) -> Result<(), ServiceError> {
        if seen.is_some_and(|seen| seen < self.count) && self.latest.is_some_and(|at| at.elapsed() > IN_FLIGHT_MAX) {
            let why = "the manual status changed while this write was in transit; check it, and send the write again";
            return Err(ServiceError::Unavailable { why, after_ms: 1 });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_write_that_has_missed_an_old_frame_fails() {
        let mut sent = SentSettings::default();
        sent.record();
        sent.record();
        assert!(sent.check(Some(1)).is_ok());
        tokio::time::advance(2 * IN_FLIGHT_MAX).await;
        assert!(sent.check(Some(1)).is_err());
        assert!(sent.check(Some(2)).is_ok() && sent.check(None).is_ok());
    }
}
