//! The hysteresis: how long a node that was slow gets no leadership.

use super::report::{SlowCause, Slowness};
use crate::limits::{HEALTH_WINDOW, HOLD_MAX, HOLD_MIN, RELAPSE_WITHIN};
use std::time::Duration;
use tokio::time::Instant;

/// This node's history of being slow.
#[derive(Debug, Default)]
pub(super) struct Hold {
    state: Option<Slowness>,
    last_slow: Option<Instant>,
    duration: Duration,
}

impl Hold {
    /// Takes what is slow now, if anything is.
    pub(super) fn update(&mut self, finding: Option<(SlowCause, Duration)>, now: Instant) -> Option<Slowness> {
        let well_for = self.last_slow.map_or(Duration::MAX, |at| now - at);
        let Some((cause, latency)) = finding else {
            self.state = (well_for < self.duration).then_some(Slowness::Recovering(self.duration));
            return self.state;
        };
        if well_for > RELAPSE_WITHIN {
            self.duration = HOLD_MIN;
        } else if well_for > HEALTH_WINDOW {
            self.duration = HOLD_MAX.min(self.duration * 2);
        }
        self.last_slow = Some(now);
        // The first latency stays, so that the warning is logged once.
        if !matches!(self.state, Some(Slowness::Slow(known, _)) if known == cause) {
            self.state = Some(Slowness::Slow(cause, latency));
        }
        self.state
    }
}
