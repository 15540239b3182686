//! Shares the congestion windows to each peer among all Raft groups, which take turns.

use super::window::{InFlight, Window};
use crate::base::limits::{BACKLOG_WINDOW, LIVE_WINDOW, WindowLimits};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};
use tokio::sync::Notify;

/// The budgets of a node, by the peer's Raft id.
#[derive(Default)]
pub(crate) struct Budgets(Mutex<BTreeMap<u64, Weak<PeerBudgets>>>);

impl Budgets {
    /// The budgets for a peer. They last while a group holds them.
    pub(crate) fn of(&self, raft_id: u64) -> Arc<PeerBudgets> {
        let mut peers = self.0.lock();
        peers.get(&raft_id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::new(PeerBudgets { live: Budget::new(LIVE_WINDOW), backlog: Budget::new(BACKLOG_WINDOW) });
            peers.retain(|_, budgets| budgets.strong_count() > 0);
            peers.insert(raft_id, Arc::downgrade(&new));
            new
        })
    }
}

/// The budgets for one peer. They are separate so that a write never waits for another group's catch-up.
pub(crate) struct PeerBudgets {
    /// For entries that a commit may be waiting for.
    pub(crate) live: Budget,
    /// For entries that were committed without the peer.
    pub(crate) backlog: Budget,
}

/// A window, and the senders that wait for room in it.
pub(crate) struct Budget {
    window: Mutex<Window>,
    /// Held by the sender that is next. The lock is fair.
    turn: tokio::sync::Mutex<()>,
    freed: Notify,
    /// The senders that wait or have a message in flight.
    senders: AtomicUsize,
}

impl Budget {
    fn new(limits: WindowLimits) -> Self {
        let (turn, freed, senders) = Default::default();
        Self { window: Mutex::new(Window::new(limits)), turn, freed, senders }
    }

    /// Waits for room. `fill` gets the size that a message should have, and returns its actual size.
    pub(crate) async fn reserve(&self, fill: impl FnOnce(usize) -> usize) -> Reservation<'_> {
        self.senders.fetch_add(1, Relaxed);
        let mut reservation = Reservation { budget: self, message: None };
        let _turn = self.turn.lock().await;
        loop {
            {
                let mut window = self.window.lock();
                if let Some(room) = window.room(self.senders.load(Relaxed)) {
                    reservation.message = Some(window.send(fill(room)));
                    return reservation;
                }
            }
            self.freed.notified().await;
        }
    }
}

/// The room of one message. Dropping it frees the room.
pub(crate) struct Reservation<'a> {
    budget: &'a Budget,
    message: Option<InFlight>,
}

impl Reservation<'_> {
    /// Records that the peer has responded.
    pub(crate) fn acknowledge(mut self) {
        if let Some(message) = self.message.take() {
            self.budget.window.lock().acknowledge(message);
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if let Some(message) = self.message {
            self.budget.window.lock().abandon(message);
        }
        self.budget.senders.fetch_sub(1, Relaxed);
        self.budget.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::limits::LOG_READ_MAX_BYTES;
    use futures::{FutureExt, future::join_all};
    use rollcall_testkit::bottleneck::Bottleneck;
    use std::time::Duration;
    use tokio::time::{Instant, sleep_until};

    const SECONDS: u64 = 60;

    /// Lets `groups` of each of the `nodes` send over one link. Returns its utilization in percent, and its longest queue in ms.
    async fn saturate(nodes: &[Budget], groups: usize, mbit: u64, rtt_ms: u64) -> (u64, u128) {
        let (link, end) = (Bottleneck::default(), Instant::now() + Duration::from_secs(SECONDS));
        let (bytes_per_s, totals) = (mbit * 125_000, Mutex::new((0, 0)));
        let send = async |budget: &Budget| {
            while Instant::now() < end {
                let mut bytes = LOG_READ_MAX_BYTES;
                let fill = |room: usize| {
                    bytes = bytes.min(room);
                    bytes
                };
                let reservation = budget.reserve(fill).await;
                let (passed, (sent, queue)) = (link.enqueue(bytes, Some(bytes_per_s)), *totals.lock());
                *totals.lock() = (sent + bytes as u64, (passed - Instant::now()).as_millis().max(queue));
                sleep_until(passed + Duration::from_millis(rtt_ms)).await;
                reservation.acknowledge();
            }
        };
        join_all(nodes.iter().cycle().take(nodes.len() * groups).map(send)).await;
        let (sent, queue) = totals.into_inner();
        (sent * 100 / (bytes_per_s * SECONDS), queue)
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_fills_the_link_and_keeps_its_queue_short() {
        for case @ (nodes, groups, mbit, rtt_ms) in
            [(1, 1, 2, 1), (1, 32, 2, 1), (2, 16, 2, 1), (2, 16, 20, 80), (1, 32, 10, 300), (2, 16, 100, 1)]
        {
            let nodes: Vec<Budget> = (0..nodes).map(|_| Budget::new(BACKLOG_WINDOW)).collect();
            let (percent, queue_ms) = saturate(&nodes, groups, mbit, rtt_ms).await;
            assert!(percent >= 70 && queue_ms < 600, "{case:?}: {percent}% used, a queue of {queue_ms} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_longer_round_trip_is_not_mistaken_for_a_queue() {
        let node = [Budget::new(BACKLOG_WINDOW)];
        saturate(&node, 32, 10, 1).await;
        let (percent, _) = saturate(&node, 32, 10, 300).await;
        assert!(percent >= 60, "{percent}% used");
    }

    #[tokio::test(start_paused = true)]
    async fn an_oversized_message_is_sent_alone_and_a_canceled_one_frees_its_budget() {
        let budget = Budget::new(BACKLOG_WINDOW);
        let oversized = budget.reserve(|room| 100 * room).await;
        let mut next = budget.reserve(|room| room).boxed();
        assert!((&mut next).now_or_never().is_none());
        drop(oversized);
        assert!(next.now_or_never().is_some());
    }
}
