//! Test nodes that record what they receive, and a proxy that cuts their links.

use crate::{
    base::tasks::OnFatal,
    protocol::{
        messages::{AppendResponse, RaftRequest, RaftResponse},
        types::{TypeConfig, Vote},
    },
    state::stream::ChunkSource,
    transport::{
        Dial, Peers, PeersOptions, TlsPem,
        interface::{
            GroupSnapshot, GroupSnapshotResponse, LeaderVote, LinkError, Peer, PeerAddress, PeerHandler, PeerLink,
            PresenceLane,
        },
    },
};
use futures::future::BoxFuture;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use rollcall_presence::{NodeName, PartitionId};
use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    task::JoinHandle,
};

/// The most that anything may take on a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);

/// Waits until `condition` holds.
pub(crate) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let waited = tokio::time::timeout(DEADLINE, async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    assert!(waited.await.is_ok(), "{what}");
}

pub(crate) fn name(name: &str) -> NodeName {
    NodeName::new(name).unwrap()
}

/// What a node has received, in order.
pub(crate) struct ReceivedFrames {
    pub(crate) events: Mutex<Vec<String>>,
    pub(crate) told: Mutex<Vec<Vec<u8>>>,
    pub(crate) joins: Mutex<Vec<Vec<u8>>>,
    pub(crate) snapshots: Mutex<Vec<Result<Vec<u8>, String>>>,
    pub(crate) admits: AtomicBool,
    /// Each chunk of a snapshot waits for a permit.
    pub(crate) taking: Semaphore,
    /// Responses to votes wait for a permit.
    pub(crate) voting: Semaphore,
    /// Held while a message is delivered.
    pub(crate) delivery_lock: Mutex<()>,
    /// If set, every new link is greeted at once over this.
    pub(crate) greeting: OnceLock<Arc<dyn PeerLink>>,
}

impl ReceivedFrames {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            events: Mutex::default(),
            told: Mutex::default(),
            joins: Mutex::default(),
            snapshots: Mutex::default(),
            admits: AtomicBool::new(true),
            taking: Semaphore::new(Semaphore::MAX_PERMITS),
            voting: Semaphore::new(Semaphore::MAX_PERMITS),
            delivery_lock: Mutex::default(),
            greeting: OnceLock::new(),
        })
    }

    pub(crate) fn count(&self, event: &str) -> usize {
        self.events.lock().iter().filter(|received| *received == event).count()
    }
}

impl PresenceLane for ReceivedFrames {
    fn on_request<'a>(&'a self, from: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move {
            match request.as_slice() {
                b"never" => std::future::pending().await,
                b"nonsense" => None,
                b"too much" => Some(vec![0; crate::transport::limits::MESSAGE_MAX_BYTES + 1]),
                b"much" => Some(vec![0; 1_000_000]),
                b"how many" => Some(self.told.lock().len().to_string().into_bytes()),
                _ => Some([from.name.as_str().as_bytes(), b" asked ", &request].concat()),
            }
        })
    }

    fn on_notification(&self, _: &Peer, message: Vec<u8>) {
        let _deaf = self.delivery_lock.lock();
        if message == b"hi" {
            self.events.lock().push("hi".into());
        }
        self.told.lock().push(message);
    }

    fn on_linked(&self, peer: &Peer) {
        self.events.lock().push(format!("+{}", peer.name));
        if let Some(link) = self.greeting.get() {
            assert!(link.notify_presence(&peer.name, b"hi".to_vec()), "who is linked can be told");
        }
    }

    fn on_unlinked(&self, peer: &Peer) {
        self.events.lock().push(format!("-{}", peer.name));
    }
}

struct TestHandler(Arc<ReceivedFrames>, Arc<dyn PresenceLane>);

impl PeerHandler for TestHandler {
    fn admits(&self, _: &Peer) -> bool {
        self.0.admits.load(Ordering::SeqCst)
    }

    fn raft<'a>(
        &'a self,
        _: &'a Peer,
        partition: PartitionId,
        ask: RaftRequest,
    ) -> BoxFuture<'a, Option<RaftResponse>> {
        Box::pin(async move {
            match ask {
                _ if partition == PartitionId(99) => None,
                RaftRequest::Append(_) => Some(RaftResponse::Append(AppendResponse::Success)),
                RaftRequest::Vote(request) => {
                    self.0.voting.acquire().await.unwrap().forget();
                    Some(RaftResponse::Vote(VoteResponse::new(request.vote, None, true)))
                }
                RaftRequest::PreVote(_) | RaftRequest::TransferLeader(_) | RaftRequest::At(..) => None,
            }
        })
    }

    fn snapshot<'a>(
        &'a self,
        _: &'a Peer,
        _: PartitionId,
        vote: LeaderVote,
        mut snapshot: GroupSnapshot,
    ) -> BoxFuture<'a, Option<GroupSnapshotResponse>> {
        Box::pin(async move {
            let received = Arc::clone(&self.0);
            // In a task of its own, which keeps running when the link is lost, as a state machine does.
            let taken = tokio::spawn(async move {
                let mut whole = Vec::new();
                let taken = loop {
                    received.taking.acquire().await.unwrap().forget();
                    match snapshot.snapshot.next().await {
                        Ok(Some(chunk)) => whole.extend(chunk),
                        Ok(None) => break Ok(whole),
                        Err(error) => break Err(error.to_string()),
                    }
                };
                let good = taken.is_ok();
                received.snapshots.lock().push(taken);
                good
            });
            taken.await.unwrap().then(|| SnapshotResponse::new(vote))
        })
    }

    fn control<'a>(&'a self, _: &'a Peer, request: Vec<u8>) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(async move {
            if request == b"never" {
                std::future::pending::<()>().await;
            }
            Some([b"control: ", request.as_slice()].concat())
        })
    }

    fn join(&self, request: Vec<u8>) -> BoxFuture<'_, Option<Vec<u8>>> {
        self.0.joins.lock().push(request.clone());
        Box::pin(std::future::ready((request != b"nonsense").then(|| [b"join: ", request.as_slice()].concat())))
    }

    fn presence(&self) -> &Arc<dyn PresenceLane> {
        &self.1
    }
}

pub(crate) struct TestNode {
    pub(crate) name: NodeName,
    pub(crate) address: SocketAddr,
    pub(crate) link: Arc<dyn PeerLink>,
    pub(crate) received: Arc<ReceivedFrames>,
}

/// The settings of a test node that differ from the default.
#[derive(Default)]
pub(crate) struct NodeOptions {
    pub(crate) key: Option<&'static [u8]>,
    pub(crate) dial: Option<Dial>,
    pub(crate) tls: Option<TlsPem>,
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) generation: u64,
}

impl TestNode {
    pub(crate) async fn start(called: &str, with: NodeOptions) -> Self {
        super::clock::pace();
        let listen = with.listen.unwrap_or_else(|| "127.0.0.1:0".parse().unwrap());
        let mut options = PeersOptions::new(listen, vec![with.key.unwrap_or(b"the key").to_vec()]);
        (options.dial, options.tls) = (with.dial, with.tls);
        let peers = Peers::bind(options).await.unwrap();
        let address = peers.local_addr();
        let received = ReceivedFrames::new();
        let presence: Arc<dyn PresenceLane> = Arc::clone(&received) as _;
        let name = name(called);
        let raft_id = u64::from(called.as_bytes()[0]);
        let me = Peer { name: name.clone(), raft_id, generation: with.generation };
        let on_fatal: OnFatal = Arc::new(|reason| panic!("{reason}"));
        let link = peers.serve(me, Arc::new(TestHandler(Arc::clone(&received), presence)), &on_fatal);
        Self { name, address, link, received }
    }

    pub(crate) fn at(&self) -> PeerAddress {
        PeerAddress { name: self.name.clone(), address: self.address.to_string() }
    }

    pub(crate) async fn control(&self, to: &TestNode, request: &[u8]) -> Result<Vec<u8>, LinkError> {
        self.link.control(&to.name, request.to_vec(), Duration::from_secs(5)).await
    }

    pub(crate) async fn request(&self, to: &TestNode, request: &[u8]) -> Result<Vec<u8>, LinkError> {
        self.link.request_presence(&to.name, request.to_vec(), Duration::from_secs(5)).await
    }
}

/// Makes the nodes know each other.
pub(crate) fn introduce(nodes: &[&TestNode]) {
    for node in nodes {
        node.link.set_members("c1", nodes.iter().map(|node| node.at()).collect());
    }
}

/// Waits until two nodes are linked, both ways, on both lanes.
pub(crate) async fn linked(one: &TestNode, other: &TestNode) {
    let both = || {
        let there = |a: &TestNode, b: &TestNode| a.link.reaches(&b.name, u64::from(b.name.as_str().as_bytes()[0]));
        let events = |a: &TestNode, b: &TestNode| {
            let (up, down) = (format!("+{}", b.name), format!("-{}", b.name));
            a.received.count(&up) > a.received.count(&down)
        };
        there(one, other) && there(other, one) && events(one, other) && events(other, one)
    };
    until("both are linked", both).await;
}

/// Two linked nodes.
pub(crate) async fn two() -> (TestNode, TestNode) {
    let (a, b) =
        (TestNode::start("a", NodeOptions::default()).await, TestNode::start("b", NodeOptions::default()).await);
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    (a, b)
}

pub(crate) fn vote() -> RaftRequest {
    RaftRequest::Vote(VoteRequest::new(Vote::new(1, 97), None))
}

pub(crate) fn heartbeat() -> RaftRequest {
    let vote = Vote::new_committed(1, 97);
    RaftRequest::Append(AppendEntriesRequest::<TypeConfig> {
        vote,
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    })
}

/// A snapshot with `left` chunks. If it is `broken`, an error follows them.
pub(crate) struct Chunks {
    pub(crate) left: u8,
    pub(crate) bytes: usize,
    pub(crate) broken: bool,
    pub(crate) pulled: Arc<AtomicUsize>,
}

impl ChunkSource for Chunks {
    fn next(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        let chunk = match (self.left, self.broken) {
            (0, true) => Err(io::Error::other("the state changed")),
            (0, false) => Ok(None),
            (left, _) => Ok(Some(vec![left; self.bytes])),
        };
        self.left = self.left.saturating_sub(1);
        self.pulled.fetch_add(1, Ordering::SeqCst);
        Box::pin(std::future::ready(chunk))
    }
}

/// What a proxy does with bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyMode {
    Open,
    /// Connections stay open, but no bytes pass.
    Silent,
    /// A direction of a connection falls silent for good once it has carried this many bytes.
    StallsAfter(usize),
    /// Connections are closed.
    Closed,
}

/// A proxy in front of one node.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    way: watch::Sender<ProxyMode>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy that leads to the address in `to`, once that is known.
    pub(crate) async fn start(to: watch::Receiver<Option<SocketAddr>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (way, watched) = watch::channel(ProxyMode::Open);
        let task = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (to, watched) = (*to.borrow(), watched.clone());
                connections.spawn(async move {
                    let there = to.filter(|_| *watched.borrow() != ProxyMode::Closed);
                    let Some(to) = there else { return };
                    let Ok(onward) = TcpStream::connect(to).await else { return };
                    let (from, back) = (stream.into_split(), onward.into_split());
                    tokio::select! {
                        () = pump(from.0, back.1, watched.clone()) => {}
                        () = pump(back.0, from.1, watched.clone()) => {}
                        () = closed(watched.clone()) => {}
                    }
                });
            }
        });
        Self { address, way, task }
    }

    pub(crate) fn set(&self, way: ProxyMode) {
        self.way.send_replace(way);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn closed(mut way: watch::Receiver<ProxyMode>) {
    let _ = way.wait_for(|way| *way == ProxyMode::Closed).await;
}

async fn pump(
    from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    mut way: watch::Receiver<ProxyMode>,
) {
    let (mut bytes, mut carried) = (vec![0; 64 * 1_024], 0);
    loop {
        if matches!(*way.borrow(), ProxyMode::StallsAfter(limit) if carried >= limit) {
            return std::future::pending().await;
        }
        if from.readable().await.is_err() {
            return;
        }
        let read = match from.try_read(&mut bytes) {
            Ok(0) => {
                let _ = way.wait_for(|way| *way == ProxyMode::Open).await; // the end of a stream does not pass either
                return;
            }
            Ok(read) => read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(_) => return,
        };
        carried += read;
        let passes = |way: &ProxyMode| matches!(way, ProxyMode::Open | ProxyMode::StallsAfter(_));
        if way.wait_for(passes).await.is_err() || to.write_all(&bytes[..read]).await.is_err() {
            return;
        }
    }
}

/// Two linked nodes. What `a` dials goes through the first proxy, and what `b` dials through the second.
pub(crate) async fn two_through_proxies() -> (TestNode, TestNode, Proxy, Proxy) {
    let (to_b, b_is) = watch::channel(None);
    let (to_a, a_is) = watch::channel(None);
    let (first, second) = (Proxy::start(b_is).await, Proxy::start(a_is).await);
    let through = |proxy: &Proxy| -> Option<Dial> {
        let address = proxy.address.to_string();
        Some(Arc::new(move |_: &NodeName, _: &str| address.clone()))
    };
    let a = TestNode::start("a", NodeOptions { dial: through(&first), ..NodeOptions::default() }).await;
    let b = TestNode::start("b", NodeOptions { dial: through(&second), ..NodeOptions::default() }).await;
    to_b.send_replace(Some(b.address));
    to_a.send_replace(Some(a.address));
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    (a, b, first, second)
}
