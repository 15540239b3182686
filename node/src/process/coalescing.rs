//! Sends the batches of all partitions to other nodes, and coalesces them under load.
//!
//! A frame costs both nodes a wake-up and a system call, whatever it holds. A node that sends many therefore queues presences together once
//! its other runnable tasks have had their turn, and the link sends them as one frame. While that turn comes late, it also holds them until
//! the end of a period. All nodes use the same wall-clock times, so that a receiver also wakes only once.

use crate::{
    base::limits::{COALESCE_ABOVE_BATCHES, COALESCE_MAX_MS, COALESCE_MAX_UPDATES, COALESCE_WINDOW_MS},
    routing::peers::PeerNodes,
    time::clock::Clock,
    wire::{message::PeerMessage, update::Update},
};
use parking_lot::Mutex;
use rollcall_api::BacklogDetector;
use rollcall_presence::NodeName;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::Notify,
    task::yield_now,
    time::{Instant, sleep},
};

/// The number of batches in the current window of time, and in the one before.
#[derive(Default)]
struct Rate {
    window: u64,
    current: usize,
    previous: usize,
}

impl Rate {
    /// Counts a batch, and returns whether the node is busy.
    fn count(&mut self, now_ms: u64) -> bool {
        let window = now_ms / COALESCE_WINDOW_MS;
        if window != self.window {
            *self = Self { window, current: 0, previous: if window == self.window + 1 { self.current } else { 0 } };
        }
        self.current += 1;
        self.current.max(self.previous) > COALESCE_ABOVE_BATCHES
    }
}

/// The messages that wait for one node.
#[derive(Default)]
struct Held {
    messages: Vec<PeerMessage>,
    updates: usize,
}

#[derive(Default)]
struct State {
    rate: Rate,
    held: BTreeMap<NodeName, Held>,
    /// When the first message since the last flush was held.
    since: Option<Instant>,
}

/// The number of updates in `message`, if it may wait. Permissions, rooms and the ends of sessions never do.
fn deferrable_updates(message: &PeerMessage) -> Option<usize> {
    let PeerMessage::UpdateBatch(batch) = message else { return None };
    let are_presences =
        batch.updates.iter().all(|update| matches!(update, Update::Presence { .. } | Update::Sample { .. }));
    (are_presences && !batch.updates.is_empty()).then_some(batch.updates.len())
}

/// Sends messages to each node in the order of the calls.
pub(super) struct Coalescer {
    peers: Arc<PeerNodes>,
    clock: Arc<dyn Clock>,
    period_ms: u64,
    /// Messages are sent under this lock, so that none overtakes another.
    state: Mutex<State>,
    has_held: Notify,
}

impl Coalescer {
    /// `flush_ms` is `presence.flush_ms`.
    pub(super) fn new(peers: Arc<PeerNodes>, clock: Arc<dyn Clock>, flush_ms: u64) -> Arc<Self> {
        let period_ms = flush_ms.min(COALESCE_MAX_MS);
        Arc::new(Self { peers, clock, period_ms, state: Mutex::default(), has_held: Notify::new() })
    }

    pub(super) fn send(&self, to: &NodeName, message: PeerMessage) {
        let State { rate, held, since } = &mut *self.state.lock();
        let deferred =
            deferrable_updates(&message).filter(|_| self.period_ms > 0 && rate.count(self.clock.monotonic_ms()));
        let waiting = held.get(to).map_or(0, |held| held.updates);
        let Some(updates) = deferred.filter(|updates| waiting + updates <= COALESCE_MAX_UPDATES) else {
            return self.transmit(to, held.remove(to).unwrap_or_default().messages.iter().chain([&message]));
        };
        if since.is_none() {
            *since = Some(Instant::now());
            self.has_held.notify_one();
        }
        let held = held.entry(to.clone()).or_default();
        held.messages.push(message);
        held.updates += updates;
    }

    /// Sends the held messages when they are due, forever.
    pub(super) async fn run(self: Arc<Self>) {
        let mut backlog = BacklogDetector::default();
        loop {
            self.has_held.notified().await;
            yield_now().await;
            let since = self.state.lock().since;
            if since.is_some_and(|since| backlog.is_behind(since)) {
                sleep(Duration::from_millis(self.period_ms - self.clock.unix_ms() % self.period_ms)).await;
            }
            let mut state = self.state.lock();
            state.since = None;
            for (to, held) in std::mem::take(&mut state.held) {
                self.transmit(&to, held.messages.iter());
            }
        }
    }

    /// If this fails, the node notices the missing number, or announces everything again when the link is back.
    fn transmit<'a>(&self, to: &NodeName, messages: impl Iterator<Item = &'a PeerMessage>) {
        for message in messages {
            self.peers.send(to, message);
        }
    }
}
