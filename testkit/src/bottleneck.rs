//! One direction of a link with a limited bandwidth.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A queue without a limit that all connections share. That is the worst case for a heartbeat behind bulk data.
#[derive(Debug, Default)]
pub struct Bottleneck {
    busy_until: Mutex<Option<Instant>>,
}

impl Bottleneck {
    /// Queues `bytes`, and returns when the last of them has passed. Without a bandwidth, that is now.
    pub fn enqueue(&self, bytes: usize, bytes_per_s: Option<u64>) -> Instant {
        let (mut busy_until, now) = (self.busy_until.lock(), Instant::now());
        let start = busy_until.map_or(now, |until| until.max(now));
        let end = bytes_per_s.map_or(now, |rate| start + Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate));
        *busy_until.insert(end)
    }
}
