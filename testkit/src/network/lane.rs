//! The presence lanes: one connection for each pair of nodes, like the real ones over TCP.
//!
//! Notifications and requests of one direction arrive in order. They are lost only if the lane closes, and both nodes learn of that. A
//! response travels on the stream of its request, so it may overtake the responder's notifications or fall behind them.

use super::{
    endpoint::Endpoint,
    medium::{Direction, LinkFault, Medium},
};
use parking_lot::Mutex;
use rollcall_presence::NodeName;
use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

/// How often simulated lanes are opened and closed, and how often a message retries a cut.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// How long a simulated lane outlives a cut or a node, ms: at most the keep-alive timeout of a real one.
const CLOSES_AFTER_MS: Range<u64> = 0..1_500;
/// How long it takes to open, ms: at most the longest backoff of a real one.
const OPENS_AFTER_MS: Range<u64> = 0..1_000;
/// The delay that a lost packet adds: TCP's shortest retransmission timeout.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// The percentage of simulated responses that are late even on a healthy link, as if their task had to wait for a core.
const LATE_RESPONSES_PERCENT: u64 = 10;
/// How late they are, ms. This is longer than a commit takes.
const LATE_MS: Range<u64> = 0..120;

enum Message {
    Notification(Vec<u8>),
    Request(Vec<u8>, oneshot::Sender<Vec<u8>>),
}

/// A message, and when it arrives at the earliest.
type InTransit = (Instant, Message);

/// An open lane. Dropping it loses everything in transit.
struct Lane {
    ends: [Arc<Endpoint>; 2],
    /// What each end has sent.
    queues: [mpsc::UnboundedSender<InTransit>; 2],
    _deliveries: JoinSet<()>,
}

#[derive(Default)]
struct LaneSlot {
    open: Option<Lane>,
    /// When the lane opens or closes, if it is due to.
    changes_at: Option<Instant>,
}

/// The lanes of a network.
pub(super) struct Lanes {
    medium: Arc<Medium>,
    /// By pair of nodes, the lesser name first.
    slots: Mutex<BTreeMap<Direction, LaneSlot>>,
    /// Held during an update, so that nodes learn of changes in their order.
    updating: Mutex<()>,
}

fn pair(one: &NodeName, other: &NodeName) -> Direction {
    (one.min(other).clone(), one.max(other).clone())
}

impl Lanes {
    pub(super) fn new(medium: Arc<Medium>) -> Arc<Self> {
        Arc::new(Self { medium, slots: Mutex::default(), updating: Mutex::default() })
    }

    /// Opens and closes the lanes of a simulated network. Never returns.
    pub(super) async fn maintain(self: &Arc<Self>) {
        loop {
            sleep(CHECK_INTERVAL).await;
            self.update();
        }
    }

    /// Closes the lanes of `name`.
    pub(super) fn reset(&self, name: &NodeName) {
        let _updating = self.updating.lock();
        let pairs: Vec<Direction> = self.slots.lock().keys().cloned().collect();
        pairs.iter().filter(|(one, other)| one == name || other == name).for_each(|pair| self.close(pair));
    }

    /// Opens and closes lanes now, unless the network is simulated.
    pub(super) fn update_at_once(self: &Arc<Self>) {
        if self.medium.rng.is_none() {
            self.update();
        }
    }

    fn update(self: &Arc<Self>) {
        let _updating = self.updating.lock();
        let open: Vec<[Arc<Endpoint>; 2]> =
            self.slots.lock().values().filter_map(|slot| Some(slot.open.as_ref()?.ends.clone())).collect();
        for [one, other] in &open {
            let pair = pair(one.name(), other.name());
            if self.is_due(&pair, !self.can_link(one, other), CLOSES_AFTER_MS) {
                self.close(&pair);
            }
        }
        let endpoints: Vec<Arc<Endpoint>> = self.medium.state.lock().endpoints.values().cloned().collect();
        for (at, one) in endpoints.iter().enumerate() {
            for other in &endpoints[at + 1..] {
                let pair = pair(one.name(), other.name());
                let is_open = self.slots.lock().get(&pair).is_some_and(|slot| slot.open.is_some());
                if !is_open && self.is_due(&pair, self.can_link(one, other), OPENS_AFTER_MS) {
                    self.open(pair, [Arc::clone(one), Arc::clone(other)]);
                }
            }
        }
    }

    fn can_link(&self, one: &Arc<Endpoint>, other: &Arc<Endpoint>) -> bool {
        self.medium.is_attached(one)
            && self.medium.is_attached(other)
            && !self.medium.is_cut_between(one.name(), other.name())
            && one.is_peer_of(other)
    }

    /// Whether a lane has had a reason to change for long enough.
    fn is_due(&self, pair: &Direction, has_reason: bool, after_ms: Range<u64>) -> bool {
        let Some(rng) = &self.medium.rng else { return has_reason };
        let mut slots = self.slots.lock();
        let slot = slots.entry(pair.clone()).or_default();
        let draw = || Instant::now() + Duration::from_millis(rng.within(after_ms));
        slot.changes_at = has_reason.then(|| slot.changes_at.unwrap_or_else(draw));
        slot.changes_at.is_some_and(|at| at <= Instant::now())
    }

    fn open(self: &Arc<Self>, pair: Direction, ends: [Arc<Endpoint>; 2]) {
        let mut deliveries = JoinSet::new();
        let queues = [(0, 1), (1, 0)].map(|(from, to)| {
            let (queue, messages) = mpsc::unbounded_channel();
            deliveries.spawn(Arc::clone(self).deliver(Arc::clone(&ends[from]), Arc::clone(&ends[to]), messages));
            queue
        });
        let lane = Lane { ends: ends.clone(), queues, _deliveries: deliveries };
        self.slots.lock().insert(pair, LaneSlot { open: Some(lane), changes_at: None });
        let [one, other] = ends;
        one.presence.on_linked(&other.peer);
        other.presence.on_linked(&one.peer);
    }

    fn close(&self, pair: &Direction) {
        let closed = self.slots.lock().remove(pair);
        if let Some(Lane { ends: [one, other], .. }) = closed.and_then(|slot| slot.open) {
            one.presence.on_unlinked(&other.peer);
            other.presence.on_unlinked(&one.peer);
        }
    }

    /// Sends a notification. Returns `false` if there is no lane.
    pub(super) fn notify(&self, from: &Arc<Endpoint>, to: &NodeName, message: Vec<u8>) -> bool {
        let direction = (from.name().clone(), to.clone());
        if let Some(left @ 1..) = self.medium.state.lock().notifications_to_lose.get_mut(&direction) {
            *left -= 1;
            return true;
        }
        self.send(from, to, Message::Notification(message))
    }

    /// Sends a request. Returns the receiver of its response, or `None` if there is no lane.
    pub(super) fn request(
        self: &Arc<Self>,
        from: &Arc<Endpoint>,
        to: &NodeName,
        request: Vec<u8>,
    ) -> Option<oneshot::Receiver<Vec<u8>>> {
        if self.queue(from, to).is_none() {
            // A real lane is dialed again and again, and the peer may admit this node by now.
            self.update_at_once();
        }
        let (responder, response) = oneshot::channel();
        self.send(from, to, Message::Request(request, responder)).then_some(response)
    }

    fn queue(&self, from: &Arc<Endpoint>, to: &NodeName) -> Option<mpsc::UnboundedSender<InTransit>> {
        let slots = self.slots.lock();
        let lane = slots.get(&pair(from.name(), to))?.open.as_ref()?;
        lane.ends.iter().position(|end| Arc::ptr_eq(end, from)).map(|end| lane.queues[end].clone())
    }

    fn send(&self, from: &Arc<Endpoint>, to: &NodeName, message: Message) -> bool {
        let queue = self.queue(from, to).filter(|_| self.medium.is_attached(from));
        let (Message::Notification(body) | Message::Request(body, _)) = &message;
        let bytes = body.len();
        queue.is_some_and(|queue| queue.send((self.arrival(from.name(), to, bytes), message)).is_ok())
    }

    /// When a message that is sent now arrives, unless a cut or an earlier message holds it up.
    fn arrival(&self, from: &NodeName, to: &NodeName, bytes: usize) -> Instant {
        let Some(rng) = &self.medium.rng else { return Instant::now() };
        let mut sent_at = self.medium.enqueue(from, to, bytes);
        let faults: Vec<LinkFault> = self.medium.faults(from, to).into_iter().filter(|fault| !fault.is_cut()).collect();
        loop {
            match self.medium.draw_delay(rng, &faults) {
                Some(delay) => return sent_at + delay,
                None => sent_at += RETRANSMISSION,
            }
        }
    }

    /// Waits until `arrival`, and then for as long as the direction is cut.
    async fn arrive(&self, from: &NodeName, to: &NodeName, arrival: Instant) {
        if arrival > Instant::now() {
            sleep_until(arrival).await;
        }
        while self.medium.is_cut(from, to) {
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Delivers the messages of one direction.
    async fn deliver(
        self: Arc<Self>,
        from: Arc<Endpoint>,
        to: Arc<Endpoint>,
        mut messages: mpsc::UnboundedReceiver<InTransit>,
    ) {
        let mut responses = JoinSet::new();
        while let Some((arrival, message)) = messages.recv().await {
            self.arrive(from.name(), to.name(), arrival).await;
            if !self.medium.is_attached(&to) {
                // The sender notices when the lane closes.
                return std::future::pending().await;
            }
            match message {
                Message::Notification(message) => to.presence.on_notification(&from.peer, message),
                Message::Request(request, responder) => {
                    let (lane, peer) = (Arc::clone(&to.presence), from.peer.clone());
                    // Detached, so that the request is completed even if the lane closes.
                    let handling = tokio::spawn(async move { lane.on_request(&peer, request).await });
                    let (lanes, from, to) = (Arc::clone(&self), Arc::clone(&from), Arc::clone(&to));
                    responses.spawn(async move {
                        if let Ok(Some(response)) = handling.await
                            && lanes.respond(&to, &from, response.len()).await
                        {
                            let _ = responder.send(response); // the sender may have given up
                        }
                    });
                }
            }
            while responses.try_join_next().is_some() {}
        }
    }

    /// Waits while a response is in transit. Returns `false` if it is lost.
    async fn respond(&self, from: &Arc<Endpoint>, to: &Arc<Endpoint>, bytes: usize) -> bool {
        if !self.medium.is_attached(from) {
            return self.medium.lost::<()>().await.is_some();
        }
        let mut arrival = self.arrival(from.name(), to.name(), bytes);
        if let Some(rng) = self.medium.rng.as_ref().filter(|rng| rng.percent(LATE_RESPONSES_PERCENT)) {
            arrival += Duration::from_millis(rng.within(LATE_MS));
        }
        self.arrive(from.name(), to.name(), arrival).await;
        !self.medium.state.lock().losing_responses.contains(&(from.name().clone(), to.name().clone()))
    }
}
