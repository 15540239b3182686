//! Paces the removal of watches when many connections close at once, so that Raft and writes do not wait for it.

use crate::{
    base::limits::{UNWATCH_BACKLOG_MAX, UNWATCHES_PER_TICK},
    edge::outboxes::outbox::Outbox,
};
use std::{collections::VecDeque, sync::Arc};

#[derive(Debug, Default)]
pub(crate) struct Teardown {
    /// The watches that were removed since the last tick.
    removed: usize,
    queue: VecDeque<(Arc<Outbox>, usize)>,
    backlog: usize,
}

impl Teardown {
    /// Queues the outbox of a closed connection. Returns `false` if the caller must remove its watches now.
    pub(crate) fn defer(&mut self, outbox: &Arc<Outbox>, watches: usize) -> bool {
        let cost = watches + 1;
        let is_deferred = self.removed >= UNWATCHES_PER_TICK && self.backlog + cost <= UNWATCH_BACKLOG_MAX;
        if is_deferred {
            self.queue.push_back((outbox.clone(), cost));
            self.backlog += cost;
        } else {
            self.removed += cost;
        }
        is_deferred
    }

    /// The outboxes whose turn has come.
    pub(crate) fn tick(&mut self) -> Vec<Arc<Outbox>> {
        let mut due = Vec::new();
        self.removed = 0;
        while self.removed < UNWATCHES_PER_TICK
            && let Some((outbox, cost)) = self.queue.pop_front()
        {
            (self.removed, self.backlog) = (self.removed + cost, self.backlog - cost);
            due.push(outbox);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{UserId, Viewer};

    #[test]
    fn a_burst_is_spread_over_ticks_up_to_a_limit() {
        let (mut teardown, outbox) =
            (Teardown::default(), Outbox::new(Viewer { user: UserId::new("a").unwrap(), service: false }));
        assert_eq!([(); 5].map(|()| teardown.defer(&outbox, UNWATCHES_PER_TICK / 2)), [false, false, true, true, true]);
        assert!(!teardown.defer(&outbox, UNWATCH_BACKLOG_MAX));
        assert_eq!([(); 3].map(|()| teardown.tick().len()), [2, 1, 0]);
    }
}
