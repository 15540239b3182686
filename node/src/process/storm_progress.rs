//! Detects whether a reconnect storm makes progress, and reports that to all nodes. Grace periods then stay paused for longer.
//!
//! Progress is a new low in the number of sessions that wait for a resume. So a few clients that reconnect in a loop sustain none.

use crate::{base::limits::STORM_CHECK_MS, edge::node::Node, wire::message::PeerMessage};
use futures::future::join_all;
use rollcall_cluster::aligned_sleep;
use std::{sync::Arc, time::Duration};

/// A new low is below the previous one by one in this many waiting sessions. At a slower pace, the storm would outlast any pause.
const STEP_SHARE: usize = 100;
/// And by this many at least, which is more than a few flapping clients.
const STEP_MIN: usize = 5;
/// A rise by one in this many waiting sessions is a new wave, whose lows count from its own peak.
const WAVE_SHARE: usize = 10;
/// It also takes this many sessions, so that flapping clients and ordinary departures rarely make one.
const WAVE_MIN: usize = 100;

/// The unresumed sessions during one overload.
#[derive(Debug, Default)]
struct ResumeBacklog {
    /// Whether the current wave has had a low.
    is_draining: bool,
    /// Its latest low, or else its peak.
    level: usize,
}

impl ResumeBacklog {
    /// Returns whether `unresumed` is a new low. Of these sessions, `waiting` have not ended.
    fn observe(&mut self, waiting: usize, unresumed: usize) -> bool {
        let is_low = unresumed + STEP_MIN.max(waiting / STEP_SHARE) <= self.level;
        let margin = if self.is_draining { WAVE_MIN.max(waiting / WAVE_SHARE) } else { 0 };
        if is_low || unresumed > self.level + margin {
            *self = Self { is_draining: is_low, level: unresumed };
        }
        is_low
    }
}

/// Never returns.
pub(super) async fn run(node: &Arc<Node>) {
    let (homes, peers) = (node.homes.partitions(), node.homes.peers());
    let (mut backlog, mut counted_terms) = (ResumeBacklog::default(), Vec::new());
    loop {
        aligned_sleep(Duration::from_millis(STORM_CHECK_MS)).await;
        if node.grace.remaining(node.clock.monotonic_ms()).overload == 0 {
            backlog = ResumeBacklog::default();
            continue;
        }
        let led = homes.iter().filter(|home| home.leader_term().is_some());
        let counts = join_all(led.map(|home| home.resume_backlog())).await;
        let sums = counts.into_iter().try_fold((0, 0), |sum, of| of.map(|of| (sum.0 + of.0, sum.1 + of.1)));
        let terms = Vec::from_iter(homes.iter().map(|home| home.leader_term()));
        if terms != counted_terms {
            (backlog, counted_terms) = (ResumeBacklog::default(), terms); // counts of other leader terms are not comparable
        } else if sums.is_some_and(|(waiting, unresumed)| backlog.observe(waiting, unresumed)) {
            node.grace.record_progress(node.clock.monotonic_ms());
            for other in peers.live().into_iter().skip(1) {
                peers.send(&other.node, &PeerMessage::StormProgress);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lows(counts: &[usize]) -> Vec<usize> {
        let mut backlog = ResumeBacklog::default();
        counts.iter().copied().filter(|count| backlog.observe(*count, *count)).collect()
    }

    #[test]
    fn only_a_new_low_is_progress() {
        assert_eq!(lows(&[10, 1_000, 995, 990, 500]), [990, 500], "the drop is noticed gradually");
        assert_eq!(lows(&[1_000, 100, 150, 100, 150, 100]), [100], "fifty clients flap");
        assert_eq!(lows(&[101, 100, 102, 101, 103, 102]), [0; 0], "one flaps while others leave");
        assert_eq!(lows(&[105, 100, 106, 101, 107, 102]), [100], "five do");
        assert_eq!(lows(&[9_000, 500, 8_000, 7_000]), [500, 7_000], "a second wave");
    }
}
