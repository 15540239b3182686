//! The links of a staged node. Messages cross the in-memory network, and the test decides what the node knows about the cluster.

use futures::future::BoxFuture;
use rollcall_cluster::{LinkError, PeerLink};
use rollcall_node::{
    requests::table::AnyHomeRequest,
    routing::{
        peers::PeerLinks,
        to_home::{Target, ToHome},
        watch_requests::Announce,
    },
    wire::{
        message::{PeerMessage, decode_message},
        peer::{PeerRequest, decode_request},
    },
};
use rollcall_presence::{NodeName, Placement};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::watch;

/// What a node has sent another one.
#[derive(Debug, Clone)]
pub enum Sent {
    Request(Vec<u8>),
    Message(Box<PeerMessage>),
}

impl Sent {
    /// The request, if it is an `R`.
    pub fn request<R: PeerRequest>(&self) -> Option<R> {
        if let Self::Request(bytes) = self { decode_request(bytes) } else { None }
    }

    /// The request, if it was sent straight to a home.
    pub fn home_request(&self) -> Option<AnyHomeRequest> {
        self.request::<ToHome>().filter(|sent| sent.target == Target::Home).map(|sent| sent.call.request)
    }
}

/// The links of one node.
pub struct StagedLinks {
    pub link: Arc<dyn PeerLink>,
    pub placement: watch::Sender<Arc<Placement>>,
    pub confirmed: watch::Sender<bool>,
    /// How often the placement has declared this node dead.
    pub deaths: AtomicU64,
    /// Everything that the node has sent, in order.
    pub sent: Mutex<Vec<(NodeName, Sent)>>,
    /// A live node whose link this one knows to be down.
    pub unreachable: Mutex<Option<NodeName>>,
    /// How long its messages take, but not its requests. They keep their order only on a runtime with one thread.
    pub lag: Mutex<Option<std::time::Duration>>,
    /// Whether its announcements get no response.
    pub stalls_announcements: AtomicBool,
}

impl PeerLinks for StagedLinks {
    fn request<'a>(
        &'a self,
        to: &'a NodeName,
        request: Vec<u8>,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, LinkError>> {
        let sent = Sent::Request(request.clone());
        if self.stalls_announcements.load(Ordering::SeqCst) && sent.request::<Announce>().is_some() {
            return Box::pin(std::future::pending());
        }
        self.sent.lock().unwrap().push((to.clone(), sent));
        self.link.request_presence(to, request, wait)
    }

    fn send(&self, to: &NodeName, message: Vec<u8>) -> bool {
        let sent = Sent::Message(Box::new(decode_message(&message).unwrap()));
        self.sent.lock().unwrap().push((to.clone(), sent));
        let Some(lag) = *self.lag.lock().unwrap() else { return self.link.notify_presence(to, message) };
        let (link, to) = (self.link.clone(), to.clone());
        tokio::spawn(async move {
            tokio::time::sleep(lag).await;
            link.notify_presence(&to, message)
        });
        true
    }

    fn placement(&self) -> watch::Receiver<Arc<Placement>> {
        self.placement.subscribe()
    }

    fn reaches(&self, node: &NodeName) -> bool {
        self.unreachable.lock().unwrap().as_ref() != Some(node)
            && self.placement.borrow().members.get(node).is_some_and(|member| !member.is_down())
    }

    fn reaches_majority(&self) -> watch::Receiver<bool> {
        self.confirmed.subscribe()
    }

    fn deaths(&self) -> u64 {
        self.deaths.load(Ordering::SeqCst)
    }
}
