//! A delay-based congestion window: how many bytes may await their acknowledgment.
//!
//! The lowest latency is that of an empty link, and anything above it is time spent in a queue. The window grows while that time is short,
//! and shrinks while it is long. The link itself may have become slower, so a shrinking window sometimes drains it and measures again.

use crate::base::limits::{WINDOW_MAX_BYTES, WINDOW_MEASUREMENT_TTL, WINDOW_SHARES, WindowLimits};
use std::time::Duration;
use tokio::time::Instant;

/// A message that awaits its acknowledgment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InFlight {
    bytes: usize,
    /// Its bytes and those ahead of it.
    queued: usize,
    sent_at: Instant,
    measures_base: bool,
}

/// The window of one kind of traffic to one peer.
#[derive(Debug)]
pub(crate) struct Window {
    limits: WindowLimits,
    size: usize,
    in_flight: usize,
    /// The latency without a queue.
    base: Duration,
    measured_at: Instant,
    acknowledged_at: Instant,
    is_draining: bool,
}

impl Window {
    /// A window for a link of unknown speed.
    pub(crate) fn new(limits: WindowLimits) -> Self {
        let (size, now) = (limits.initial_bytes, Instant::now());
        Self {
            limits,
            size,
            in_flight: 0,
            base: Duration::MAX,
            measured_at: now,
            acknowledged_at: now,
            is_draining: false,
        }
    }

    /// The size for the next message, if one may be sent now. `senders` share the window. A message that cannot be split may be larger.
    pub(crate) fn room(&mut self, senders: usize) -> Option<usize> {
        if self.in_flight == 0 && self.acknowledged_at.elapsed() > WINDOW_MEASUREMENT_TTL {
            self.size = self.size.min(self.limits.initial_bytes);
        }
        if self.is_draining {
            return (self.in_flight == 0).then_some(self.limits.min_bytes / WINDOW_SHARES);
        }
        (self.in_flight < self.size).then_some(self.size / senders.clamp(1, WINDOW_SHARES))
    }

    /// Records that a message was sent.
    pub(crate) fn send(&mut self, bytes: usize) -> InFlight {
        self.in_flight += bytes;
        InFlight { bytes, queued: self.in_flight, sent_at: Instant::now(), measures_base: self.is_draining }
    }

    /// Records an acknowledgment, and resizes the window by at most a factor of two per round trip.
    pub(crate) fn acknowledge(&mut self, message: InFlight) {
        let now = Instant::now();
        let latency = (now - message.sent_at).max(Duration::from_micros(1));
        self.abandon(message);
        self.acknowledged_at = now;
        if message.measures_base {
            (self.base, self.measured_at, self.is_draining) = (latency, now, false);
        }
        self.base = self.base.min(latency);
        let allowed = self.base + self.limits.delay;
        // What the link delivers in the allowed time, at the rate that this message saw.
        let fitting = (message.queued as f64 * allowed.div_duration_f64(latency).min(2.0)) as usize;
        let size = if latency <= allowed {
            self.size.max(fitting)
        } else {
            self.is_draining |= now - self.measured_at > WINDOW_MEASUREMENT_TTL;
            fitting.clamp(self.size.saturating_sub(message.bytes / 2), self.size)
        };
        self.size = size.clamp(self.limits.min_bytes, WINDOW_MAX_BYTES);
    }

    /// Frees the room of a message that failed or was canceled.
    pub(crate) fn abandon(&mut self, message: InFlight) {
        self.in_flight -= message.bytes;
    }
}
