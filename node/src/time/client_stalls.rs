//! Detects that the runtime of the client connections has stalled while Raft's runtime has not.
//!
//! Heartbeats and resumes wait unread meanwhile, so that time must not count against sessions, just as if the whole process had stalled.

use crate::base::limits::{CLIENT_PROBE_MS, CLIENT_STALL_MAX_MS};
use parking_lot::Mutex;
use rollcall_cluster::aligned_interval;
use rollcall_presence::limits::TICK_LATE_MAX_MS;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// When the probe last ran. A node without a listener has none.
#[derive(Debug, Default, Clone)]
pub(crate) struct ClientStalls(Arc<Mutex<Option<Instant>>>);

impl ClientStalls {
    /// Must run in the runtime of the client connections. Never returns.
    pub(crate) async fn probe(self) {
        let mut ticks = aligned_interval(Duration::from_millis(CLIENT_PROBE_MS));
        loop {
            ticks.tick().await;
            *self.0.lock() = Some(Instant::now());
        }
    }

    /// Whether the timers of sessions must wait for the clients' runtime.
    pub(crate) fn holds_timers(&self) -> bool {
        let [from, to] = [CLIENT_PROBE_MS + TICK_LATE_MAX_MS, CLIENT_STALL_MAX_MS].map(Duration::from_millis);
        self.0.lock().is_some_and(|at| (from..to).contains(&at.elapsed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{sleep, timeout};

    #[tokio::test(start_paused = true)]
    async fn a_stall_holds_the_timers_for_a_limited_time() {
        let stalls = ClientStalls::default();
        let mut held = vec![stalls.holds_timers()];
        assert!(timeout(Duration::from_secs(5), stalls.clone().probe()).await.is_err());
        for ms in [500, 1_000, CLIENT_STALL_MAX_MS] {
            sleep(Duration::from_millis(ms)).await;
            held.push(stalls.holds_timers());
        }
        assert_eq!(held, [false, false, true, false]);
    }
}
