//! Tracks whether sessions of lost nodes may still be in their grace period, and so be missing from rooms. It is pure.

use rollcall_presence::NodeInstance;

/// What this node knows about lost nodes. A node that has just started knows nothing, so it begins unsettled.
#[derive(Debug, Default)]
pub(crate) struct NodeLosses {
    live: Vec<NodeInstance>,
    /// Whether it has accounted for the losses from before this node started.
    knows_past: bool,
    /// When the last loss was noticed, while its grace period lasts.
    lost_at: Option<u64>,
    /// The earliest time at which all grace periods can be over, ms of the monotonic clock.
    until: u64,
    /// Whether all homes have confirmed since then that they are over.
    is_settled: bool,
}

impl NodeLosses {
    /// Applies the current live nodes. If one is missing or has restarted, a grace period begins. So it does at the start if this node
    /// `has_peers`: one may just have been lost. `remaining` returns what is left of a grace period that began at a given time.
    pub(crate) fn observe(&mut self, live: &[NodeInstance], has_peers: bool, now: u64, remaining: impl Fn(u64) -> u64) {
        if (has_peers && !self.knows_past) || self.live.iter().any(|node| !live.contains(node)) {
            (self.lost_at, self.knows_past, self.is_settled) = (Some(now), true, false);
        }
        match self.lost_at.map_or(0, remaining) {
            0 => self.lost_at = None,
            left => self.until = self.until.max(now + left),
        }
        live.clone_into(&mut self.live);
    }

    /// Applies the longest remaining grace period of all homes, from requests that were sent at `sent_at`.
    pub(crate) fn confirm(&mut self, sent_at: u64, remaining_ms: u64, now: u64) {
        if remaining_ms > 0 {
            self.until = self.until.max(now + remaining_ms);
        }
        self.is_settled = self.until <= sent_at;
        self.knows_past |= self.is_settled;
    }

    /// Whether it is time to request the remaining grace periods from the homes.
    pub(crate) fn needs_confirmation(&self, now: u64) -> bool {
        !self.is_settled && self.until <= now
    }

    /// Whether no session of a lost node is in its grace period.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::NodeName;

    fn node(name: &str, generation: u64) -> NodeInstance {
        NodeInstance { node: NodeName::new(name).unwrap(), generation }
    }

    #[test]
    fn a_new_node_is_no_loss_but_a_restart_is() {
        let mut losses = NodeLosses::default();
        losses.observe(&[node("a", 1)], false, 0, |_| 100);
        assert!(!losses.is_settled() && losses.needs_confirmation(0));
        losses.confirm(0, 0, 1);
        losses.observe(&[node("a", 1), node("b", 1)], false, 2, |_| 100);
        assert!(losses.is_settled());

        losses.observe(&[node("a", 1), node("b", 2)], false, 10, |_| 100);
        losses.confirm(9, 0, 11);
        assert!(!losses.is_settled(), "the request was sent before the loss");
        assert!(!losses.needs_confirmation(109) && losses.needs_confirmation(110));
        losses.confirm(110, 50, 111);
        assert!(!losses.is_settled() && !losses.needs_confirmation(160), "a home began its timers later");
        losses.confirm(161, 0, 162);
        assert!(losses.is_settled());
    }

    #[test]
    fn a_loss_from_before_the_start_gets_a_grace_period_that_pauses_extend() {
        let mut losses = NodeLosses::default();
        for (now, remaining_ms, is_over) in [(0, 100, false), (150, 30, false), (180, 0, true)] {
            losses.observe(&[node("a", 2)], true, now, |_| remaining_ms);
            assert_eq!(losses.needs_confirmation(now), is_over, "at {now}");
        }
    }
}
