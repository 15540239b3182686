//! The sockets that this node still has to close for a rebalance. They are chosen once, so a client that returns is not moved again.

use super::moved::MovedSessions;
use crate::{base::limits::TICK_MS, wire::rebalance::RebalanceShare};
use std::collections::VecDeque;
use tokio::task::JoinHandle;

/// How long moved clients may be on no node, ms. A repeated request does not count them, so its mean is too low.
const RECONNECT_MS: u64 = 3_000;

/// This node's part in the latest rebalance.
#[derive(Debug, Default)]
pub(crate) struct Surplus {
    /// Connection numbers, in the order in which they close.
    pending: VecDeque<u64>,
    per_tick: usize,
    mean: usize,
    /// Until then, a lower mean is ignored.
    settled_at_ms: u64,
    /// How many nodes were up at the start.
    nodes_up: usize,
    pub(crate) moved: MovedSessions,
    /// The task that asks the homes about the moved sessions.
    pub(crate) check: Option<JoinHandle<()>>,
}

impl Surplus {
    /// Chooses among `sockets`, unless a rebalance is running. The oldest go first: those that moved before are among the newest.
    pub(crate) fn begin(&mut self, share: RebalanceShare, mut sockets: Vec<u64>, nodes_up: usize, now_ms: u64) {
        if !self.pending.is_empty() {
            return;
        }
        if now_ms >= self.settled_at_ms || share.mean as usize > self.mean {
            (self.mean, self.settled_at_ms) = (share.mean as usize, now_ms + RECONNECT_MS);
        }
        if share.per_tick > 0 && sockets.len() > self.mean {
            sockets.sort_unstable();
            sockets.truncate(sockets.len() - self.mean);
            (self.pending, self.per_tick, self.nodes_up) = (sockets.into(), share.per_tick as usize, nodes_up);
        }
    }

    /// Observers close last, because only a resumed session shows that clients get in elsewhere.
    pub(crate) fn postpone(&mut self, is_observer: impl Fn(u64) -> bool) {
        self.pending.make_contiguous().sort_by_cached_key(|number| is_observer(*number));
    }

    pub(crate) fn remaining(&self) -> usize {
        self.pending.len()
    }

    pub(crate) fn nodes_up(&self) -> usize {
        self.nodes_up
    }

    /// The sockets to close in this tick. The rebalance ends early if so many clients have left that `open` is down to the mean.
    pub(crate) fn next_batch(&mut self, open: usize, now_ms: u64) -> Vec<u64> {
        self.settled_at_ms = now_ms + RECONNECT_MS;
        self.pending.truncate(open.saturating_sub(self.mean));
        // At most the sockets of one second await their resume.
        let room = self.moved.room(self.per_tick * (1_000 / TICK_MS) as usize);
        let batch = self.pending.drain(..self.per_tick.min(room).min(self.pending.len())).collect();
        if self.pending.is_empty() {
            self.end();
        }
        batch
    }

    /// Leaves the remaining sockets open, and frees their list.
    pub(crate) fn end(&mut self) {
        (self.pending, self.moved) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(surplus: &mut Surplus, mean: u64, sockets: u64, now_ms: u64) -> usize {
        surplus.begin(RebalanceShare { mean, per_tick: 2 }, (0..sockets).rev().collect(), 3, now_ms);
        surplus.remaining()
    }

    #[test]
    fn the_oldest_sockets_close_in_batches_and_once_even_if_their_clients_return() {
        let mut surplus = Surplus::default();
        assert_eq!(begin(&mut surplus, 5, 10, 0), 5);
        assert_eq!([(); 4].map(|()| surplus.next_batch(10, 0)), [vec![0, 1], vec![2, 3], vec![4], vec![]]);
    }

    #[test]
    fn a_repeated_request_closes_no_more_while_clients_are_moving() {
        let mut surplus = Surplus::default();
        begin(&mut surplus, 6, 10, 0);
        surplus.next_batch(10, 0);
        assert_eq!(begin(&mut surplus, 5, 8, RECONNECT_MS), 2);
        surplus.next_batch(8, RECONNECT_MS);
        assert_eq!(begin(&mut surplus, 3, 6, 2 * RECONNECT_MS - 1), 0);
        assert_eq!(begin(&mut surplus, 3, 6, 2 * RECONNECT_MS), 3);
    }

    #[test]
    fn a_node_never_goes_below_the_mean() {
        let mut surplus = Surplus::default();
        begin(&mut surplus, 5, 10, 0);
        assert_eq!((surplus.next_batch(6, 0), surplus.remaining()), (vec![0], 0));
    }

    #[test]
    fn a_node_without_a_share_closes_nothing() {
        let mut surplus = Surplus::default();
        surplus.begin(RebalanceShare { mean: 10, per_tick: 0 }, (0..11).collect(), 3, 0);
        assert_eq!(surplus.remaining(), 0);
    }
}
