//! The hysteresis: how long a node that was slow, or far behind, gets no leadership.

use super::report::{SlowCause, Slowness};
use crate::base::limits::{HEALTH_WINDOW, HOLD_MAX, HOLD_MIN, RELAPSE_WITHIN};
use std::time::Duration;
use tokio::time::Instant;

/// This node's history of being slow.
#[derive(Debug, Default)]
pub(super) struct Hold {
    state: Option<Slowness>,
    last_slow: Option<Instant>,
    duration: Duration,
    behind_since: Option<Instant>,
    last_far_behind: Option<Instant>,
}

impl Hold {
    /// Takes whether this node is catching up. If that lasts, its link or disk has little to spare, and it waits like a slow node.
    pub(super) fn set_behind(&mut self, is_behind: bool, now: Instant) {
        self.behind_since = is_behind.then(|| self.behind_since.unwrap_or(now));
        if self.behind_since.is_some_and(|since| now - since > HEALTH_WINDOW) {
            self.last_far_behind = Some(now);
        }
    }

    /// Takes what is slow now, if anything is.
    pub(super) fn update(&mut self, finding: Option<(SlowCause, Duration)>, now: Instant) -> Option<Slowness> {
        let well_for = self.last_slow.map_or(Duration::MAX, |at| now - at);
        let Some((cause, latency)) = finding else {
            let after_catch_up = self.last_far_behind.filter(|at| now - *at < HOLD_MIN).map(|_| HOLD_MIN);
            self.state =
                (well_for < self.duration).then_some(self.duration).or(after_catch_up).map(Slowness::Recovering);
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
