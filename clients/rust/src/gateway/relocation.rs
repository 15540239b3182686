//! Moves a gateway away from a node that keeps rejecting its requests.
//!
//! A full node admits a resume, but no new gateway. So a new, empty gateway shows whether the node is the cause, and whether another
//! one has room.

use super::options::GatewayOptions;
use crate::{Socket, token::fetch};
use std::time::Duration;
use tokio::time::Instant;

// The interval between checks doubles. It is at least `STAY_MIN` after a move, which reopens all streams.
const INTERVAL_FIRST: Duration = Duration::from_secs(1);
const STAY_MIN: Duration = Duration::from_secs(30);
const INTERVAL_MAX: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(super) struct CheckSchedule {
    last_rejection: Option<Instant>,
    due: Option<Instant>,
    interval: Duration,
}

impl CheckSchedule {
    /// Notes an `unavailable`. Returns whether to check now.
    pub(super) fn handle_rejection(&mut self, now: Instant) -> bool {
        if self.last_rejection.replace(now).is_none_or(|last| now - last > INTERVAL_MAX) {
            (self.interval, self.due) = (INTERVAL_FIRST, Some(now + INTERVAL_FIRST));
        }
        let is_due = self.due <= Some(now);
        if is_due {
            self.interval = INTERVAL_MAX.min(2 * self.interval);
            self.due = Some(now + self.interval);
        }
        is_due
    }

    pub(super) fn handle_move(&mut self, now: Instant) {
        self.interval = self.interval.max(STAY_MIN);
        self.due = Some(now + self.interval);
    }
}

/// Returns the index of a server that has room, if the one at `own` has none.
pub(super) async fn find_better_node(options: &GatewayOptions, own: usize) -> Option<usize> {
    let token = fetch(&*options.tokens).await.ok()?;
    for at in (own..options.servers.len()).chain(0..own) {
        if let Ok((probe, _)) = Socket::open_gateway(&options.servers[at], &token, options.name.as_deref(), None).await
        {
            probe.close().await;
            return (at != own).then_some(at);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_back_off_and_start_over_after_a_quiet_time() {
        let (mut schedule, start) = (CheckSchedule::default(), Instant::now());
        let checks =
            (0..1_000).chain(2_000..2_002).filter(|s| schedule.handle_rejection(start + Duration::from_secs(*s)));
        assert_eq!(Vec::from_iter(checks), [1, 3, 7, 15, 31, 63, 127, 255, 511, 811, 2_001]);
        schedule.handle_move(start + Duration::from_secs(2_001));
        assert!(!schedule.handle_rejection(start + Duration::from_secs(2_030)));
    }
}
