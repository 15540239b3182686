//! Sends requests and messages to other nodes, with a limited number of requests in flight to each.
//!
//! Relies on [`PeerLinks`] for the connections. Guarantees that nothing was sent if the result is `Unreachable` or `Busy`.

mod error;
mod load;

pub use error::PeerError;

use crate::{
    base::limits::REPORT_DEADLINE_MS,
    wire::{
        message::{PeerMessage, encode_message},
        peer::{PeerRequest, decode_reply, encode_request},
    },
};
use futures::{
    StreamExt,
    future::BoxFuture,
    stream::{BoxStream, FuturesUnordered},
};
use load::PeerLoad;
use parking_lot::Mutex;
use rollcall_cluster::{HealthStats, LinkError, MemoryUsage, Pressure, ReplicationStats};
use rollcall_presence::{EventReport, EventSummary, NodeInstance, NodeName, PROTOCOL_VERSION, Placement, UserId};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::watch;

/// The links to other nodes, and what the cluster has committed about its members.
pub trait PeerLinks: Send + Sync + 'static {
    /// Sends a request on the presence lane, and waits for the response.
    fn request<'a>(
        &'a self,
        peer: &'a NodeName,
        request: Vec<u8>,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>>;

    /// Sends a message on the presence lane. Messages arrive in order. Returns `false` if it could not be sent.
    fn send(&self, peer: &NodeName, message: Vec<u8>) -> bool;

    /// The members and the placement, as far as this node knows what was committed.
    fn placement(&self) -> watch::Receiver<Arc<Placement>>;

    /// Whether this node reaches a majority of the members. Otherwise it is cut off.
    fn reaches_majority(&self) -> watch::Receiver<bool>;

    /// Whether a placement leader with a majority responds, so that the known state of the members is current. Clients are served without
    /// one, too.
    fn has_placement_leader(&self) -> bool {
        *self.reaches_majority().borrow()
    }

    /// Whether the cluster rejects clients until a restore is complete. `None` until this node has a placement.
    fn awaits_restore(&self) -> Option<bool> {
        Some(false)
    }

    /// Whether this node rejects clients, because it runs a cluster of its own while another one calls it as its member.
    fn is_suspended(&self) -> bool {
        false
    }

    /// Whether this node has learned that it is no longer a member.
    fn is_removed(&self) -> bool {
        false
    }

    /// Whether this node has had contact with the member `node` recently.
    fn reaches(&self, node: &NodeName) -> bool {
        self.placement().borrow().members.get(node).is_some_and(|member| !member.is_down())
    }

    /// How often this incarnation of the node was declared dead, or may have been.
    fn deaths(&self) -> u64 {
        0
    }

    /// The statistics of this node's replicas, and of their replication to other nodes.
    fn replication_stats(&self) -> ReplicationStats {
        ReplicationStats::default()
    }

    /// The pressure on the memory limit that socket buffers count against.
    fn socket_pressure(&self) -> Pressure {
        Pressure::Normal
    }

    /// The latencies of the nodes, and which of them are slow.
    fn health(&self) -> HealthStats {
        HealthStats::default()
    }

    /// The copy of an id that this node's replicas share, if there is one.
    fn interned_id(&self, _user: &UserId) -> Option<UserId> {
        None
    }

    fn memory(&self) -> MemoryUsage {
        MemoryUsage::default()
    }

    /// The time of the last backup, and since when members are down.
    fn event_summary(&self) -> Arc<EventSummary> {
        Arc::default()
    }

    /// Records a backup or a restore for the whole cluster, or gives up after a few seconds.
    fn report(&self, _report: EventReport) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// The other nodes.
pub struct PeerNodes {
    this: NodeInstance,
    links: Arc<dyn PeerLinks>,
    in_flight: Mutex<HashMap<NodeName, Arc<PeerLoad>>>,
}

impl PeerNodes {
    /// The other nodes, which `this` reaches over `links`.
    #[must_use]
    pub fn new(this: NodeInstance, links: Arc<dyn PeerLinks>) -> Arc<Self> {
        Arc::new(Self { this, links, in_flight: Mutex::default() })
    }

    pub fn this(&self) -> &NodeInstance {
        &self.this
    }

    /// The links to the other nodes.
    pub fn links(&self) -> &Arc<dyn PeerLinks> {
        &self.links
    }

    /// The placement as this node knows it now.
    pub fn placement(&self) -> Arc<Placement> {
        self.links.placement().borrow().clone()
    }

    /// Waits until the cluster is known to await no restore. It never awaits one afterward.
    pub(crate) async fn wait_for_restore(&self) {
        let mut placement = self.links.placement();
        while self.links.awaits_restore() != Some(false) && placement.changed().await.is_ok() {}
    }

    /// The protocol version that every member supports. Nothing that needs a newer one may be sent yet.
    pub fn protocol_version(&self) -> u16 {
        let links = self.links.placement();
        let placement = links.borrow();
        // Without a cluster there are no older nodes.
        if placement.members.is_empty() { PROTOCOL_VERSION } else { placement.protocol_version.min(PROTOCOL_VERSION) }
    }

    /// Sends `node` a request, and waits for the response. A subscribe may have to wait for its turn before `deadline` begins.
    ///
    /// # Errors
    /// [`PeerError`]. The request may have taken effect only after `NoResponse`.
    pub async fn request<R: PeerRequest>(
        &self,
        node: &NodeName,
        request: &R,
        deadline: Duration,
    ) -> Result<R::Reply, PeerError> {
        let reply = self.exchange(node, &|| encode_request(request), request.subscribed_users(), deadline).await?;
        decode_reply(&reply).ok_or(PeerError::NoResponse)
    }

    /// Encodes the request only once it is admitted, so that one that waits or is rejected costs no copy.
    async fn exchange(
        &self,
        node: &NodeName,
        encode: &(dyn Fn() -> Vec<u8> + Sync),
        subscribed_users: usize,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let load = Arc::clone(self.in_flight.lock().entry(node.clone()).or_default());
        let admitted = load.admit(subscribed_users, deadline).await?;
        match self.links.request(node, encode(), deadline).await {
            Ok(reply) => {
                admitted.responded();
                Ok(reply)
            }
            Err(LinkError::Unreachable(_)) => Err(PeerError::Unreachable),
            Err(LinkError::NoResponse(_)) => Err(PeerError::NoResponse),
        }
    }

    /// Sends `node` a message. Returns `false` if it could not be sent.
    pub fn send(&self, node: &NodeName, message: &PeerMessage) -> bool {
        self.links.send(node, encode_message(message))
    }

    /// The live nodes of the cluster, this one first.
    pub fn live(&self) -> Vec<NodeInstance> {
        let placement = self.placement();
        let others = placement.members.iter().filter(|(name, member)| !member.is_down() && **name != self.this.node);
        let others = others.map(|(name, member)| NodeInstance { node: name.clone(), generation: member.generation });
        std::iter::once(self.this.clone()).chain(others).collect()
    }

    /// Whether `instance` is a live node of the cluster. Only the placement group can declare a node dead.
    pub fn is_live(&self, instance: &NodeInstance) -> bool {
        if instance.node == self.this.node {
            return instance.generation >= self.this.generation;
        }
        self.placement().members.get(&instance.node).is_some_and(|member| {
            // A newer incarnation than this node knows counts as live: the placement update has not arrived yet.
            instance.generation > member.generation || (instance.generation == member.generation && !member.is_down())
        })
    }

    /// Whether the placement has this incarnation of this node.
    pub(crate) fn is_admitted(&self) -> bool {
        self.placement().members.get(&self.this.node).is_some_and(|member| member.generation >= self.this.generation)
    }

    /// Whether `instance` is a member of the cluster, even if it is down. An earlier incarnation of a member's node does not count.
    pub fn is_member(&self, instance: &NodeInstance) -> bool {
        let is = self.placement().members.get(&instance.node).is_some_and(|m| instance.generation >= m.generation);
        is || (instance.node == self.this.node && instance.generation >= self.this.generation)
    }

    /// Whether no later incarnation of the same node is known. The node may be down, or not admitted yet.
    pub fn is_current_incarnation(&self, instance: &NodeInstance) -> bool {
        if instance.node == self.this.node {
            return instance.generation >= self.this.generation;
        }
        self.placement().members.get(&instance.node).is_none_or(|member| instance.generation >= member.generation)
    }

    /// The live nodes that this node has had contact with recently, this one first.
    pub(crate) fn reachable(&self) -> Vec<NodeInstance> {
        self.live().into_iter().filter(|node| *node == self.this || self.links.reaches(&node.node)).collect()
    }

    /// Sends each node its request, and yields the responses that arrive within [`REPORT_DEADLINE_MS`].
    pub(crate) fn request_reports<'a, R: PeerRequest + 'a>(
        &'a self,
        requests: impl Iterator<Item = (NodeName, R)>,
    ) -> BoxStream<'a, (NodeName, R::Reply)> {
        let pending: FuturesUnordered<_> = requests.map(|(node, request)| self.request_report(node, request)).collect();
        pending.filter_map(std::future::ready).boxed()
    }

    async fn request_report<R: PeerRequest>(&self, node: NodeName, request: R) -> Option<(NodeName, R::Reply)> {
        let reply = self.request(&node, &request, Duration::from_millis(REPORT_DEADLINE_MS)).await.ok()?;
        Some((node, reply))
    }
}
