//! Links between nodes in one process. They keep messages in order, can be cut in each direction, and can lose messages.

use futures::future::BoxFuture;
use rollcall_cluster::{LinkError, Peer, PresenceLane};
use rollcall_node::{lane::LaneServer, peers::PeerLinks};
use rollcall_presence::{NodeInstance, NodeName, Placement};
use std::{
    collections::{HashMap, HashSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{mpsc, oneshot, watch};

enum Item {
    Notification(Vec<u8>),
    Request(Vec<u8>, oneshot::Sender<Vec<u8>>),
}

type Direction = (NodeName, NodeName);

#[derive(Default)]
pub struct Net {
    lanes: Mutex<HashMap<NodeName, (NodeInstance, Arc<LaneServer>)>>,
    ways: Mutex<HashMap<Direction, mpsc::UnboundedSender<Item>>>,
    cuts: Mutex<HashSet<Direction>>,
    losing: Mutex<HashMap<Direction, u32>>,
    pub placement: watch::Sender<Arc<Placement>>,
}

fn peer(instance: &NodeInstance) -> Peer {
    Peer { name: instance.node.clone(), raft_id: 0, generation: instance.generation }
}

impl Net {
    /// Adds a node whose presence lane is `lane`.
    pub fn add(&self, instance: NodeInstance, lane: Arc<LaneServer>) {
        self.lanes.lock().unwrap().insert(instance.node.clone(), (instance, lane));
    }

    fn is_cut(&self, from: &NodeName, to: &NodeName) -> bool {
        self.cuts.lock().unwrap().contains(&(from.clone(), to.clone()))
    }

    /// Cuts the link from one node to another, in this direction only.
    pub fn cut(&self, from: &NodeName, to: &NodeName) {
        self.cuts.lock().unwrap().insert((from.clone(), to.clone()));
        self.linked(from, to, false);
    }

    /// Repairs all links.
    pub fn heal(&self) {
        let healed = std::mem::take(&mut *self.cuts.lock().unwrap());
        for (from, to) in healed {
            self.linked(&from, &to, true);
        }
    }

    fn linked(&self, one: &NodeName, other: &NodeName, is: bool) {
        let lanes = self.lanes.lock().unwrap();
        for (at, of) in [(one, other), (other, one)] {
            let ((_, lane), (of, _)) = (&lanes[at], &lanes[of]);
            if is { lane.on_linked(&peer(of)) } else { lane.on_unlinked(&peer(of)) }
        }
    }

    /// Loses the next `count` messages from one node to another. Requests are not affected.
    pub fn lose(&self, from: &NodeName, to: &NodeName, count: u32) {
        self.losing.lock().unwrap().insert((from.clone(), to.clone()), count);
    }

    fn way(self: &Arc<Self>, from: &NodeInstance, to: &NodeName) -> Option<mpsc::UnboundedSender<Item>> {
        let mut ways = self.ways.lock().unwrap();
        let way = (from.node.clone(), to.clone());
        if let Some(known) = ways.get(&way) {
            return Some(known.clone());
        }
        let lane = self.lanes.lock().unwrap().get(to)?.1.clone();
        let (send, mut items) = mpsc::unbounded_channel();
        let (net, from) = (self.clone(), peer(from));
        let to = to.clone();
        tokio::spawn(async move {
            while let Some(item) = items.recv().await {
                match item {
                    Item::Notification(message) => lane.on_notification(&from, message),
                    Item::Request(request, response) => {
                        let (lane, net, from, to) = (lane.clone(), net.clone(), from.clone(), to.clone());
                        tokio::spawn(async move {
                            if let Some(reply) = lane.on_request(&from, request).await
                                && !net.is_cut(&to, &from.name)
                            {
                                let _ = response.send(reply);
                            }
                        });
                    }
                }
            }
        });
        ways.insert(way, send.clone());
        Some(send)
    }
}

/// The links of one node.
pub struct NetLinks {
    pub net: Arc<Net>,
    pub this: NodeInstance,
    pub confirmed: watch::Sender<bool>,
    /// How often the placement has declared this node dead, and how many of these deaths the node knows of.
    pub deaths: [AtomicU64; 2],
}

impl PeerLinks for NetLinks {
    fn request<'a>(
        &'a self,
        to: &'a NodeName,
        request: Vec<u8>,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        Box::pin(async move {
            let way = self.net.way(&self.this, to).filter(|_| !self.net.is_cut(&self.this.node, to));
            let (response, responded) = oneshot::channel();
            let sent = way.is_some_and(|way| way.send(Item::Request(request, response)).is_ok());
            if !sent {
                return Err(LinkError::Unreachable(to.clone()));
            }
            match tokio::time::timeout(wait, responded).await {
                Ok(Ok(reply)) => Ok(reply),
                _ => Err(LinkError::NoResponse(to.clone())),
            }
        })
    }

    fn send(&self, to: &NodeName, message: Vec<u8>) -> bool {
        if self.net.is_cut(&self.this.node, to) {
            return false;
        }
        if let Some(left) = self.net.losing.lock().unwrap().get_mut(&(self.this.node.clone(), to.clone()))
            && *left > 0
        {
            *left -= 1;
            return true;
        }
        self.net.way(&self.this, to).is_some_and(|way| way.send(Item::Notification(message)).is_ok())
    }

    fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.net.placement.subscribe()
    }

    fn reaches_majority(&self) -> watch::Receiver<bool> {
        self.confirmed.subscribe()
    }

    fn deaths(&self) -> u64 {
        self.deaths[1].load(Ordering::SeqCst)
    }

    fn catch_up(&self) -> BoxFuture<'_, bool> {
        self.deaths[1].store(self.deaths[0].load(Ordering::SeqCst), Ordering::SeqCst);
        Box::pin(std::future::ready(true))
    }
}
