//! When a follower pings, and when it gives up on a silent node.

use std::time::Duration;
use tokio::time::Instant;

// These three add up to 10 s, which leaves time to resume on another node within the default grace period of 15 s.
const SILENCE: Duration = Duration::from_secs(5);
const PONG_TIMEOUT: Duration = Duration::from_secs(4);
pub(super) const BACKOFF_AFTER_TIMEOUT: Duration = Duration::from_secs(1);

/// Applies after a missed pong. A pong waits behind earlier responses, and one that is always slow must still arrive.
const SLOW_PONG_TIMEOUT: Duration = Duration::from_secs(20);
/// How late the server's ping may be. The server allows at least 5 s for the response.
const SERVER_PING_SLACK: Duration = Duration::from_secs(2);

pub(super) struct Liveness {
    server_interval: Duration,
    silence: Duration,
    pong_timeout: Duration,
    last_received: Instant,
    /// In either direction. The server's pings can be far behind in a backlog, but it must hear from a slow reader too.
    last_ping: Instant,
    dead_at: Option<Instant>,
}

impl Liveness {
    pub(super) fn new(server_interval: Duration, saves_battery: bool, missed_pong: bool) -> Self {
        let (server_interval, now) = (server_interval + SERVER_PING_SLACK, Instant::now());
        Self {
            server_interval,
            silence: if saves_battery { server_interval } else { SILENCE },
            pong_timeout: if missed_pong { SLOW_PONG_TIMEOUT } else { PONG_TIMEOUT },
            last_received: now,
            last_ping: now,
            dead_at: None,
        }
    }

    pub(super) fn received(&mut self) {
        (self.last_received, self.dead_at) = (Instant::now(), None);
    }

    pub(super) fn received_pong(&mut self) {
        self.pong_timeout = PONG_TIMEOUT;
    }

    /// The socket responds to it, which the server takes as a sign of life.
    pub(super) fn received_ping(&mut self) {
        (self.last_ping, self.pong_timeout) = (Instant::now(), PONG_TIMEOUT);
    }

    pub(super) fn sent_ping(&mut self) {
        self.last_ping = Instant::now();
        self.dead_at.get_or_insert(self.last_ping + self.pong_timeout);
    }

    pub(super) fn ping_at(&self) -> Instant {
        let regular = self.last_ping + self.server_interval;
        if self.dead_at.is_some() { regular } else { regular.min(self.last_received + self.silence) }
    }

    pub(super) fn next_due(&self) -> Instant {
        self.dead_at.into_iter().fold(self.ping_at(), Instant::min)
    }

    /// Only meaningful while there is nothing to read.
    pub(super) fn is_dead(&self) -> bool {
        self.dead_at.is_some_and(|at| at <= Instant::now())
    }
}
