//! Decides how many entries of a group are in flight.
//!
//! An entry costs far more CPU time than a command, so on a fast network commands wait for the entry before them. With a long round trip
//! or a slow disk, that wait would show in their latency. The lowest recent commit latency tells the two apart: load hardly raises it.

use crate::base::limits::ENTRIES_IN_FLIGHT;
use std::time::Duration;
use tokio::time::Instant;

/// The commit latency that adds an entry to the pipeline.
const LATENCY_PER_ENTRY: Duration = Duration::from_millis(10);
/// A latency is remembered for one to two of these. That outlasts a reconnect storm, in which every commit is slow.
const WINDOW: Duration = Duration::from_secs(300);

pub(super) struct PipelineDepth {
    /// The lowest latencies of the current window and the one before.
    lowest: [Duration; 2],
    window_began: Instant,
}

impl PipelineDepth {
    pub(super) fn new(now: Instant) -> Self {
        Self { lowest: [Duration::MAX; 2], window_began: now }
    }

    pub(super) fn record(&mut self, latency: Duration, now: Instant) {
        if now >= self.window_began + WINDOW {
            let previous = if now < self.window_began + 2 * WINDOW { self.lowest[0] } else { Duration::MAX };
            *self = Self { lowest: [Duration::MAX, previous], window_began: now };
        }
        self.lowest[0] = self.lowest[0].min(latency);
    }

    pub(super) fn get(&self) -> usize {
        let lowest = self.lowest[0].min(self.lowest[1]);
        (0..).take(ENTRIES_IN_FLIGHT).take_while(|ahead| LATENCY_PER_ENTRY * *ahead <= lowest).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_depth_follows_the_lowest_recent_latency() {
        let start = Instant::now();
        let mut depth = PipelineDepth::new(start);
        for (window, latency_ms, expected) in
            [(0, 80, 4), (0, 15, 2), (0, 2, 1), (0, 80, 1), (1, 80, 1), (2, 80, 4), (2, 2, 1), (4, 80, 4)]
        {
            depth.record(Duration::from_millis(latency_ms), start + WINDOW * window);
            assert_eq!(depth.get(), expected);
        }
    }
}
