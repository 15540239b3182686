//! What all lanes of a node share: its identity, the members that it knows, and the open lanes.
//!
//! No task runs after the links have ended.

use super::{
    failure_log::FailureLog,
    handshake::Lane,
    interface::{Peer, PeerAddress, PeerHandler},
    keys::ClusterKeys,
    limits::{SNAPSHOTS_INCOMING_MAX, SNAPSHOTS_PER_PEER_MAX},
    options::Dial,
    outbox::LaneOutbox,
    pairing::LanePair,
    requests::PendingRequests,
    tls::Tls,
};
use futures::FutureExt as _;
use parking_lot::{Mutex, RwLock};
use rollcall_presence::NodeName;
use std::{
    collections::BTreeMap,
    future::Future,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore},
    task::{AbortHandle, JoinSet},
};

/// An open lane to a peer.
pub(crate) struct LiveLane {
    /// The peer at its other end.
    pub(crate) peer: Peer,
    /// The messages that wait to be sent.
    pub(crate) outbox: Arc<LaneOutbox>,
    /// The requests that wait for a response.
    pub(crate) requests: PendingRequests,
}

/// The slot for the lane to a peer, filled while the lane is open.
#[derive(Default)]
pub(crate) struct LaneSlot(Mutex<Option<Arc<LiveLane>>>);

impl LaneSlot {
    /// The lane, if it is open.
    pub(crate) fn lane(&self) -> Option<Arc<LiveLane>> {
        self.0.lock().clone()
    }

    pub(crate) fn fill(&self, lane: &Arc<LiveLane>) {
        *self.0.lock() = Some(Arc::clone(lane));
    }

    /// Ends `lane`, and removes it unless another one has replaced it.
    pub(crate) fn clear(&self, lane: &Arc<LiveLane>) {
        let mut slot = self.0.lock();
        if slot.as_ref().is_some_and(|current| Arc::ptr_eq(current, lane)) {
            *slot = None;
        }
        drop(slot);
        lane.outbox.abort();
        lane.requests.close();
    }
}

/// An authenticated connection from a peer.
pub(crate) struct Accepted {
    pub(super) serial: u64,
    /// The peer that opened it.
    pub(crate) peer: NodeName,
    pub(super) lane: Lane,
    /// The messages that wait to be sent.
    pub(crate) outbox: Arc<LaneOutbox>,
}

pub(crate) struct DialedMember {
    /// Its name and address.
    pub(crate) at: PeerAddress,
    pub(crate) raft: LaneSlot,
    pub(crate) presence: LaneSlot,
    /// Limits the snapshots that are sent to it at once.
    pub(crate) snapshots: Semaphore,
    /// Notified when the member has just contacted this node, so a lane to it is worth trying.
    pub(crate) contacted: Notify,
    /// Whether it responded to the last attempt as a release with another link protocol.
    pub(crate) is_earlier_release: AtomicBool,
    /// The tasks that keep its lanes open.
    pub(crate) tasks: Mutex<Vec<AbortHandle>>,
}

impl DialedMember {
    /// A member without a lane yet.
    #[must_use]
    pub(crate) fn new(at: PeerAddress) -> Arc<Self> {
        Arc::new(Self {
            at,
            raft: LaneSlot::default(),
            presence: LaneSlot::default(),
            snapshots: Semaphore::new(SNAPSHOTS_PER_PEER_MAX),
            contacted: Notify::new(),
            is_earlier_release: AtomicBool::new(false),
            tasks: Mutex::default(),
        })
    }

    /// Ends its lanes.
    pub(crate) fn abort(&self) {
        self.tasks.lock().drain(..).for_each(|task| task.abort());
    }
}

/// The cluster and the members that this node knows.
#[derive(Default)]
pub(crate) struct KnownPeers {
    /// The cluster id; empty while there is no cluster.
    pub(crate) cluster_id: String,
    /// The other members.
    pub(crate) members: BTreeMap<NodeName, Arc<DialedMember>>,
}

/// The tasks of the links.
pub(crate) struct Tasks {
    handle: Handle,
    set: Mutex<Option<JoinSet<()>>>,
}

impl Tasks {
    /// Starts `task`; `None` after the links have ended.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Option<AbortHandle> {
        let mut set = self.set.lock();
        let set = set.as_mut()?;
        while set.try_join_next().is_some() {}
        Some(set.spawn_on(task.boxed(), &self.handle))
    }

    /// Takes all tasks. No more can be started.
    pub(crate) fn take(&self) -> Option<JoinSet<()>> {
        self.set.lock().take()
    }
}

/// What all lanes of a node share.
pub(crate) struct LinkContext {
    /// This node instance.
    pub(crate) me: Peer,
    /// Where this node listens for peers.
    pub(crate) address: SocketAddr,
    /// The cluster key, and the previous one while the key is being changed.
    pub(crate) keys: ClusterKeys,
    pub(crate) tls: Tls,
    /// Where to dial a peer. By default that is its address.
    pub(crate) dial: Option<Dial>,
    /// The handler for requests from peers.
    pub(crate) handler: Arc<dyn PeerHandler>,
    /// The cluster and the members that this node knows.
    pub(crate) known: RwLock<KnownPeers>,
    pub(crate) tasks: Tasks,
    /// Whether the links are ending.
    pub(crate) stopping: AtomicBool,
    /// The accepted connections that are authenticated.
    pub(crate) accepted: Mutex<Vec<Accepted>>,
    /// Limits the snapshots that are received at once.
    pub(crate) receiving: Semaphore,
    /// The two directions are separate, so that strangers cannot displace the failures with members.
    pub(crate) incoming_failures: FailureLog,
    pub(crate) outgoing_failures: FailureLog,
    pairs: Mutex<BTreeMap<NodeName, Arc<LanePair>>>,
    serial: AtomicU64,
}

impl LinkContext {
    /// Creates the context of a node that knows no members yet. Its tasks run on the current runtime.
    #[must_use]
    pub(crate) fn new(
        me: Peer,
        address: SocketAddr,
        keys: ClusterKeys,
        tls: Tls,
        dial: Option<Dial>,
        handler: Arc<dyn PeerHandler>,
    ) -> Arc<Self> {
        Arc::new(Self {
            me,
            address,
            keys,
            tls,
            dial,
            handler,
            known: RwLock::default(),
            tasks: Tasks { handle: Handle::current(), set: Mutex::new(Some(JoinSet::new())) },
            stopping: AtomicBool::new(false),
            accepted: Mutex::default(),
            receiving: Semaphore::new(SNAPSHOTS_INCOMING_MAX),
            incoming_failures: FailureLog::default(),
            outgoing_failures: FailureLog::default(),
            pairs: Mutex::default(),
            serial: AtomicU64::new(0),
        })
    }

    /// The address to dial for a peer.
    pub(crate) fn dial_address(&self, at: &PeerAddress) -> String {
        self.dial.as_ref().map_or_else(|| at.address.clone(), |dial| dial(&at.name, &at.address))
    }

    pub(crate) fn member(&self, name: &NodeName) -> Option<Arc<DialedMember>> {
        self.known.read().members.get(name).map(Arc::clone)
    }

    /// The cluster id; empty while there is no cluster.
    pub(crate) fn cluster_id(&self) -> String {
        self.known.read().cluster_id.clone()
    }

    /// The pair of presence lanes with a peer.
    pub(crate) fn pair(&self, name: &NodeName) -> Arc<LanePair> {
        let mut pairs = self.pairs.lock();
        Arc::clone(pairs.entry(name.clone()).or_insert_with(|| LanePair::new(Arc::clone(self.handler.presence()))))
    }

    /// Drops the pairs for which `keep` is `false`.
    pub(crate) fn retain_pairs(&self, keep: impl Fn(&NodeName) -> bool) {
        self.pairs.lock().retain(|name, _| keep(name));
    }

    /// A serial number for a lane. Each is used once.
    pub(crate) fn next_serial(&self) -> u64 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    /// Closes all lanes after their queued messages.
    pub(crate) fn finish_lanes(&self) {
        for member in self.known.read().members.values() {
            let lanes = [&member.raft, &member.presence].into_iter().filter_map(LaneSlot::lane);
            lanes.for_each(|lane| lane.outbox.finish());
        }
        self.accepted.lock().iter().for_each(|accepted| accepted.outbox.finish());
    }
}
