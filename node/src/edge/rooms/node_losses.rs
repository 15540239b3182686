//! Tracks whether sessions of lost nodes may still be in their grace period, and so be missing from rooms. It is pure.

use rollcall_presence::NodeInstance;

/// What this node knows about lost nodes. A node that has just started knows nothing, so it begins unsettled.
#[derive(Debug, Default)]
pub(crate) struct NodeLosses {
    live: Vec<NodeInstance>,
    /// The earliest time at which all grace periods can be over, ms of the monotonic clock.
    until: u64,
    /// Whether all homes have confirmed since then that they are over.
    is_settled: bool,
}

impl NodeLosses {
    /// Applies the current live nodes. If one is missing or has restarted, a grace period of `grace_ms` begins.
    pub(crate) fn observe(&mut self, live: &[NodeInstance], now: u64, grace_ms: u64) {
        if self.live.iter().any(|node| !live.contains(node)) {
            self.until = self.until.max(now + grace_ms);
            self.is_settled = false;
        }
        live.clone_into(&mut self.live);
    }

    /// Applies the longest remaining grace period of all homes, from requests that were sent at `sent_at`.
    pub(crate) fn confirm(&mut self, sent_at: u64, remaining_ms: u64, now: u64) {
        if remaining_ms > 0 {
            self.until = self.until.max(now + remaining_ms);
        }
        self.is_settled = self.until <= sent_at;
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
        losses.observe(&[node("a", 1)], 0, 100);
        assert!(!losses.is_settled() && losses.needs_confirmation(0));
        losses.confirm(0, 0, 1);
        losses.observe(&[node("a", 1), node("b", 1)], 2, 100);
        assert!(losses.is_settled());

        losses.observe(&[node("a", 1), node("b", 2)], 10, 100);
        losses.confirm(9, 0, 11);
        assert!(!losses.is_settled(), "the request was sent before the loss");
        assert!(!losses.needs_confirmation(109) && losses.needs_confirmation(110));
        losses.confirm(110, 50, 111);
        assert!(!losses.is_settled() && !losses.needs_confirmation(160), "a home began its timers later");
        losses.confirm(161, 0, 162);
        assert!(losses.is_settled());
    }
}
