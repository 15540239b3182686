//! Gathers the connections that open in one partition at the same time into a round, which is one request to their home.
//!
//! Admission starts queued connections partition by partition, so a round needs no timer. A request for a whole node would wait for its
//! slowest partition.

use super::{
    peers::{PeerError, PeerNodes},
    to_home::{EncodedReply, HomeCall, Opens, Target, ToHome},
};
use crate::{
    base::limits::OPENS_PER_REQUEST,
    requests::{connections::Open, table::AnyHomeRequest},
    wire::error::NotLeader,
};
use parking_lot::Mutex;
use rollcall_presence::{GatewayId, Intent, NodeName, PartitionId};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    time::Duration,
};
use tokio::{sync::oneshot, task::yield_now};

type Response = Result<Result<EncodedReply, NotLeader>, PeerError>;
type Member = (HomeCall, oneshot::Sender<Response>);

/// What the members of a round have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RoundKey {
    partition: PartitionId,
    node: NodeName,
    /// The gateway and its epoch; `None` for sockets. A connection that was replaced must be able to withdraw a request that is still queued.
    gateway: Option<(GatewayId, u32)>,
}

impl RoundKey {
    /// `None` unless `request` opens a socket or a stream.
    pub(super) fn of(node: &NodeName, partition: PartitionId, request: &AnyHomeRequest) -> Option<Self> {
        let AnyHomeRequest::Open(open) = request else { return None };
        let gateway = match open {
            Open { intent: None, .. } => None,
            Open { intent: Some(Intent::Stream(stream, _)), .. } => Some((stream.gateway, stream.epoch)),
            Open { intent: Some(_), .. } => return None,
        };
        Some(Self { partition, node: node.clone(), gateway })
    }
}

/// The rounds that are gathering, each with the members that have joined its first one.
#[derive(Default)]
pub(super) struct OpenRounds(Mutex<BTreeMap<RoundKey, Vec<Member>>>);

/// Ends a round whose first member is canceled.
struct Gathering<'a>(&'a OpenRounds, Option<&'a RoundKey>);

impl Gathering<'_> {
    fn take(&mut self) -> Vec<Member> {
        self.1.take().and_then(|key| self.0.0.lock().remove(key)).unwrap_or_default()
    }
}

impl Drop for Gathering<'_> {
    fn drop(&mut self) {
        self.take();
    }
}

enum Place {
    First(HomeCall),
    Joined(oneshot::Receiver<Response>),
    Alone(HomeCall),
}

impl OpenRounds {
    /// Like [`PeerNodes::request`] with a [`ToHome`]. The first member of a round sends its request, and if that member is
    /// canceled, the others get `NoResponse`.
    pub(super) async fn request(
        &self,
        peers: &PeerNodes,
        key: RoundKey,
        call: HomeCall,
        deadline: Duration,
    ) -> Response {
        let (call, mut others) = match self.join(&key, call) {
            Place::Joined(response) => return response.await.unwrap_or(Err(PeerError::NoResponse)),
            Place::Alone(call) => (call, Vec::new()),
            Place::First(call) => {
                let mut gathering = Gathering(self, Some(&key));
                yield_now().await;
                (call, gathering.take())
            }
        };
        others.retain(|(_, reply)| !reply.is_closed());
        let RoundKey { partition, node, .. } = key;
        if others.is_empty() {
            return peers.request(&node, &ToHome { partition, target: Target::Home, call }, deadline).await;
        }
        let (mut calls, replies): (Vec<_>, Vec<_>) = others.into_iter().unzip();
        calls.insert(0, call);
        let response = peers.request(&node, &Opens { partition, calls }, deadline).await;
        let mut response = response.map(|reply| reply.map(Vec::into_iter));
        let mut next = || match &mut response {
            Ok(Ok(rest)) => rest.next().map(Ok).ok_or(PeerError::NoResponse),
            Ok(Err(not_leader)) => Ok(Err(not_leader.clone())),
            Err(error) => Err(*error),
        };
        let own = next();
        replies.into_iter().for_each(|reply| drop(reply.send(next())));
        own
    }

    fn join(&self, key: &RoundKey, call: HomeCall) -> Place {
        match self.0.lock().entry(key.clone()) {
            Entry::Vacant(free) => {
                free.insert(Vec::new());
                Place::First(call)
            }
            Entry::Occupied(round) if 1 + round.get().len() == OPENS_PER_REQUEST => Place::Alone(call),
            Entry::Occupied(round) => {
                let (reply, response) = oneshot::channel();
                round.into_mut().push((call, reply));
                Place::Joined(response)
            }
        }
    }
}
