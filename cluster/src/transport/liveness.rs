//! Decides whether the other side of a lane is alive. The rule is the same for both sides of every lane.
//!
//! A side that has nothing to send sends a keep-alive, and a side that receives no byte for too long gives up. Every byte counts, so a large
//! message on a slow link is not mistaken for silence.
//!
//! Time is counted in ticks. However long this process is paused or starved of CPU time, that uses up only one, so it does not blame its peer.

use super::limits::{KEEP_ALIVE_MS, LIVENESS_TICK_MS};
use crate::base::time::ticks::aligned_interval;
use std::{task::Context, time::Duration};
use tokio::time::Interval;

/// What a lane has to do.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LivenessAction {
    SendKeepAlive,
    GiveUp,
}

pub(crate) struct Liveness {
    ticks: Interval,
    timeout_ms: u64,
    received_bytes: u64,
    /// How long `received_bytes` has not grown.
    silent_ms: u64,
    /// How long nothing was sent.
    idle_ms: u64,
}

impl Liveness {
    /// Gives up at most `timeout_ms` after the last received byte.
    #[must_use]
    pub(crate) fn new(timeout_ms: u64) -> Self {
        let ticks = aligned_interval(Duration::from_millis(LIVENESS_TICK_MS));
        Self { ticks, timeout_ms, received_bytes: 0, silent_ms: 0, idle_ms: 0 }
    }

    pub(crate) fn record_send(&mut self) {
        self.idle_ms = 0;
    }

    /// Returns what is due, and wakes the task at the next tick. `received_bytes` is the connection's total.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, received_bytes: u64) -> Option<LivenessAction> {
        if received_bytes != self.received_bytes {
            (self.received_bytes, self.silent_ms) = (received_bytes, 0);
        }
        while self.ticks.poll_tick(cx).is_ready() {
            self.silent_ms += LIVENESS_TICK_MS;
            self.idle_ms += LIVENESS_TICK_MS;
        }
        if self.silent_ms >= self.timeout_ms {
            return Some(LivenessAction::GiveUp);
        }
        (self.idle_ms >= KEEP_ALIVE_MS).then_some(LivenessAction::SendKeepAlive)
    }
}

#[cfg(test)]
mod tests {
    use super::{LivenessAction::*, *};
    use std::task::Waker;
    use tokio::time::advance;

    /// Lets `ms` pass in one step, and returns what is due then.
    async fn after(liveness: &mut Liveness, ms: u64, received_bytes: u64) -> Option<LivenessAction> {
        advance(Duration::from_millis(ms)).await;
        liveness.poll(&mut Context::from_waker(Waker::noop()), received_bytes)
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_lane_sends_keep_alives_and_gives_up_after_the_timeout() {
        let (mut liveness, mut actions) = (Liveness::new(1_500), Vec::new());
        after(&mut liveness, 0, 0).await;
        liveness.record_send();
        after(&mut liveness, 0, 1).await;
        for ms in (100..=1_500).step_by(100) {
            if let Some(action) = after(&mut liveness, 100, 1).await {
                actions.push((ms, action));
                liveness.record_send();
            }
        }
        assert_eq!(actions, [(500, SendKeepAlive), (1_000, SendKeepAlive), (1_500, GiveUp)]);
    }

    #[tokio::test(start_paused = true)]
    async fn one_byte_per_second_is_progress() {
        let mut liveness = Liveness::new(1_500);
        for tick in 0..100 {
            assert_ne!(after(&mut liveness, 100, tick / 10).await, Some(GiveUp));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_this_process_does_not_count_as_peer_silence() {
        let mut liveness = Liveness::new(1_500);
        for _ in 0..10 {
            assert_ne!(after(&mut liveness, 10_000, 0).await, Some(GiveUp));
        }
    }
}
