//! What lies between the nodes: who is attached, which faults each direction has, and how long a message takes.

use super::endpoint::Endpoint;
use crate::{bottleneck::Bottleneck, rng::SeededRng};
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// The delay of a simulated message on a healthy link, µs.
const DELAY_US: Range<u64> = 100..3_000;
/// The bandwidth of each direction of a healthy simulated link: 1 Gbit/s.
const BYTES_PER_S: u64 = 125_000_000;
/// The size of a message without its payload.
const HEADER_BYTES: usize = 48;

/// The sender and the receiver of a message.
pub type Direction = (NodeName, NodeName);

/// Selects Raft requests by their sender, their receiver and their group.
type RaftFilter = Box<dyn Fn(&NodeName, &NodeName, PartitionId) -> bool + Send>;

/// What is wrong with one direction of a link. Only a simulated network has faults other than [`LinkFault::CUT`].
#[derive(Debug, Clone, Copy, Default)]
pub struct LinkFault {
    /// The percentage of messages that are lost.
    pub lost_percent: u64,
    /// The longest additional delay of a message, ms.
    pub slow_ms: u64,
    /// The time until which messages are held back, ms since the network was created.
    pub held_until_ms: u64,
    /// The additional delay of every message, ms.
    pub delay_ms: u64,
    /// The reduced bandwidth.
    pub bytes_per_s: Option<u64>,
}

impl LinkFault {
    /// All messages are lost.
    pub const CUT: Self = Self { lost_percent: 100, slow_ms: 0, held_until_ms: 0, delay_ms: 0, bytes_per_s: None };

    pub(super) fn is_cut(&self) -> bool {
        self.lost_percent >= 100
    }
}

#[derive(Default)]
pub(super) struct State {
    pub(super) endpoints: BTreeMap<NodeName, Arc<Endpoint>>,
    /// The faults of each direction, with their numbers.
    pub(super) faults: BTreeMap<Direction, Vec<(u64, LinkFault)>>,
    bottlenecks: BTreeMap<Direction, Bottleneck>,
    /// The bytes of the log entries that were sent to each node.
    pub(super) entry_bytes: BTreeMap<NodeName, usize>,
    pub(super) raft_delay: Duration,
    pub(super) dropped_raft_requests: Option<RaftFilter>,
    pub(super) without_promises: BTreeSet<NodeName>,
    pub(super) notifications_to_lose: BTreeMap<Direction, u32>,
    pub(super) losing_responses: BTreeSet<Direction>,
}

/// What all links and lanes of a network share.
pub(super) struct Medium {
    /// Draws the timing of a simulated network.
    pub(super) rng: Option<Arc<SeededRng>>,
    began: Instant,
    pub(super) state: Mutex<State>,
    /// Locked while snapshots do not arrive.
    pub(super) snapshots: Arc<tokio::sync::Mutex<()>>,
}

impl Medium {
    pub(super) fn new(rng: Option<Arc<SeededRng>>) -> Self {
        Self { rng, began: Instant::now(), state: Mutex::default(), snapshots: Arc::default() }
    }

    pub(super) fn is_cut_between(&self, one: &NodeName, other: &NodeName) -> bool {
        self.is_cut(one, other) || self.is_cut(other, one)
    }

    pub(super) fn is_cut(&self, from: &NodeName, to: &NodeName) -> bool {
        self.faults(from, to).iter().any(LinkFault::is_cut)
    }

    pub(super) fn drops_raft_request(&self, from: &NodeName, to: &NodeName, group: PartitionId) -> bool {
        self.state.lock().dropped_raft_requests.as_ref().is_some_and(|filter| filter(from, to, group))
    }

    pub(super) fn faults(&self, from: &NodeName, to: &NodeName) -> Vec<LinkFault> {
        let state = self.state.lock();
        let Some(faults) = state.faults.get(&(from.clone(), to.clone())) else { return Vec::new() };
        faults.iter().map(|(_, fault)| *fault).collect()
    }

    pub(super) fn is_attached(&self, endpoint: &Arc<Endpoint>) -> bool {
        self.state.lock().endpoints.get(endpoint.name()).is_some_and(|now| Arc::ptr_eq(now, endpoint))
    }

    /// Draws the delay of one message. `None` if it is lost.
    pub(super) fn draw_delay(&self, rng: &SeededRng, faults: &[LinkFault]) -> Option<Duration> {
        let mut delay = Duration::from_micros(rng.within(DELAY_US));
        for fault in faults {
            if fault.lost_percent > 0 && rng.percent(fault.lost_percent) {
                return None;
            }
            delay += Duration::from_millis(fault.delay_ms + rng.within(0..fault.slow_ms + 1));
            delay = delay.max(Duration::from_millis(fault.held_until_ms).saturating_sub(self.began.elapsed()));
        }
        Some(delay)
    }

    /// Queues a message with a payload of `bytes`, and returns when it has left. It uses the bandwidth even if its sender gives up.
    pub(super) fn enqueue(&self, from: &NodeName, to: &NodeName, bytes: usize) -> Instant {
        let rate = self.faults(from, to).iter().filter_map(|fault| fault.bytes_per_s).fold(BYTES_PER_S, u64::min);
        let mut state = self.state.lock();
        state.bottlenecks.entry((from.clone(), to.clone())).or_default().enqueue(HEADER_BYTES + bytes, Some(rate))
    }

    /// Waits while a message with a payload of `bytes` is in transit. Returns `false` if it is lost.
    pub(super) async fn transmit(&self, from: &NodeName, to: &NodeName, bytes: usize) -> bool {
        if let Some(rng) = &self.rng {
            let Some(delay) = self.draw_delay(rng, &self.faults(from, to)) else { return false };
            sleep_until(self.enqueue(from, to, bytes) + delay).await;
        }
        !self.is_cut(from, to)
    }

    /// What the sender of a lost message gets: no response, and in a simulated network not even that before its timeout.
    pub(super) async fn lost<T>(&self) -> Option<T> {
        if self.rng.is_some() { std::future::pending().await } else { None }
    }
}
