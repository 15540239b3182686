//! A network between nodes in one process, with faults that a test injects.
//!
//! Links are as strict as real ones: only members that know and admit each other can communicate. There are two timings:
//! - [`Network::new`] delivers at once, and a sender notices a cut at once. Tests that run in real time use it.
//! - [`Network::simulated`] draws delays and losses from a seed, and a sender notices a loss only after a while. Links have a bandwidth.

mod endpoint;
mod lane;
mod link;
mod medium;

pub use link::Link;
pub use medium::{Direction, LinkFault};
pub use rollcall_cluster::LinkError;

use crate::rng::SeededRng;
use endpoint::Endpoint;
use lane::Lanes;
use medium::{Medium, State};
use parking_lot::Mutex;
use rollcall_cluster::{LinkFactory, NoPresence, Peer, PeerHandler, PresenceLane};
use rollcall_presence::{NodeName, PartitionId};
use std::{sync::Arc, time::Duration};
use tokio::sync::OwnedMutexGuard;

/// The fault number of [`Network::cut`].
const CUT: u64 = u64::MAX;

/// Connects the nodes that are attached to it.
pub struct Network {
    medium: Arc<Medium>,
    lanes: Arc<Lanes>,
}

impl Network {
    /// A network without delays.
    #[must_use]
    pub fn new() -> Arc<Self> {
        Self::with(None)
    }

    /// A network that draws its timing from `rng`. It has presence lanes only while [`maintain_lanes`](Self::maintain_lanes) runs.
    #[must_use]
    pub fn simulated(rng: Arc<SeededRng>) -> Arc<Self> {
        Self::with(Some(rng))
    }

    fn with(rng: Option<Arc<SeededRng>>) -> Arc<Self> {
        let medium = Arc::new(Medium::new(rng));
        Arc::new(Self { lanes: Lanes::new(Arc::clone(&medium)), medium })
    }

    /// Returns a function that attaches a cluster node with this address and cluster key.
    pub fn link_factory(self: &Arc<Self>, address: &str, key: &[u8]) -> LinkFactory {
        let (network, address, key) = (Arc::clone(self), address.to_owned(), key.to_vec());
        Box::new(move |peer, handler: Arc<dyn PeerHandler>| {
            let presence = Arc::clone(handler.presence());
            network.attach(Endpoint { peer, address, key, presence, handler: Some(handler), known: Mutex::default() })
        })
    }

    /// Attaches a node that has a presence lane, but no cluster layer.
    pub fn attach_lane(&self, peer: Peer, presence: Arc<dyn PresenceLane>) -> Arc<Link> {
        let (address, key, known) = Default::default();
        self.attach(Endpoint { peer, address, key, presence, handler: None, known })
    }

    /// Attaches a node that only uses [`Link::exchange`].
    pub fn attach_bare(&self, name: NodeName, raft_id: u64) -> Arc<Link> {
        self.attach_lane(Peer { name, raft_id, generation: 0 }, Arc::new(NoPresence))
    }

    /// Attaches a node. It replaces one of the same name.
    fn attach(&self, endpoint: Endpoint) -> Arc<Link> {
        let endpoint = Arc::new(endpoint);
        self.change(|state| state.endpoints.insert(endpoint.name().clone(), Arc::clone(&endpoint)));
        Arc::new(Link { medium: Arc::clone(&self.medium), lanes: Arc::clone(&self.lanes), endpoint })
    }

    /// Detaches a node, as if it had been killed.
    pub fn detach(&self, name: &NodeName) {
        self.change(|state| state.endpoints.remove(name));
    }

    /// Applies `fault` to a direction until [`heal`](Self::heal) is called with the same number.
    pub fn inject(&self, number: u64, direction: Direction, fault: LinkFault) {
        self.change(|state| state.faults.entry(direction).or_default().push((number, fault)));
    }

    /// Ends all faults with this number.
    pub fn heal(&self, number: u64) {
        self.change(|state| state.faults.values_mut().for_each(|faults| faults.retain(|(of, _)| *of != number)));
    }

    /// Ends all cuts and other link faults.
    pub fn heal_all(&self) {
        self.change(|state| state.faults.clear());
    }

    /// Drops all messages from `from` to `to`. This also closes their presence lane, which needs both directions.
    pub fn cut(&self, from: &NodeName, to: &NodeName) {
        self.inject(CUT, (from.clone(), to.clone()), LinkFault::CUT);
    }

    /// Drops all messages between `name` and the other attached nodes.
    pub fn isolate(&self, name: &NodeName) {
        self.change(|state| {
            for other in state.endpoints.keys().filter(|other| *other != name) {
                for direction in [(name.clone(), other.clone()), (other.clone(), name.clone())] {
                    state.faults.entry(direction).or_default().push((CUT, LinkFault::CUT));
                }
            }
        });
    }

    /// Opens and closes the presence lanes of a simulated network, each time after a random delay. Never returns.
    pub async fn maintain_lanes(self: Arc<Self>) {
        self.lanes.maintain().await;
    }

    /// Closes the presence lanes of `name`, as a full queue does. They open again by themselves.
    pub fn reset_lanes(&self, name: &NodeName) {
        self.lanes.reset(name);
    }

    /// Delays every request to a Raft group.
    pub fn delay(&self, delay: Duration) {
        self.medium.state.lock().raft_delay = delay;
    }

    /// Drops the Raft requests that `filter` selects by sender, receiver and group, until the next call. Other messages still arrive.
    pub fn drop_raft_requests(&self, filter: impl Fn(&NodeName, &NodeName, PartitionId) -> bool + Send + 'static) {
        self.medium.state.lock().dropped_raft_requests = Some(Box::new(filter));
    }

    /// Holds back every snapshot until the result is dropped.
    pub async fn hold_snapshots(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.medium.snapshots).lock_owned().await
    }

    /// Removes the vote promises from the responses of a node, as if it ran protocol version 4.
    pub fn strip_promises(&self, name: NodeName) {
        self.medium.state.lock().without_promises.insert(name);
    }

    /// Loses the next `count` notifications from `from` to `to`, although their presence lane stays open.
    pub fn lose_notifications(&self, from: &NodeName, to: &NodeName, count: u32) {
        self.medium.state.lock().notifications_to_lose.insert((from.clone(), to.clone()), count);
    }

    /// Loses all responses from `from` to `to`, although their presence lane stays open.
    pub fn lose_responses(&self, from: &NodeName, to: &NodeName) {
        self.medium.state.lock().losing_responses.insert((from.clone(), to.clone()));
    }

    /// The size of all log entries that were sent to a node, whether or not they arrived.
    #[must_use]
    pub fn entry_bytes_to(&self, name: &NodeName) -> usize {
        self.medium.state.lock().entry_bytes.get(name).copied().unwrap_or(0)
    }

    /// Whether at least one direction between two nodes is cut.
    #[must_use]
    pub fn is_cut_between(&self, one: &NodeName, other: &NodeName) -> bool {
        self.medium.is_cut_between(one, other)
    }

    /// Changes the nodes or the faults. The result is dropped after the lock is released.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) {
        let _result = change(&mut self.medium.state.lock());
        self.lanes.update_at_once();
    }
}
