//! The WebSocket clients of a [`Graph`]. Each watches its contacts, and after a lost connection resumes its session with backoff.
//!
//! Only sampled clients parse their frames. The others recognize the end of the snapshot by its first and last bytes, which relies on the
//! server's field order.

use super::{
    cluster::{NODES, ScaleCluster, time_until},
    pipeline::PROGRESS_INTERVAL,
    probe::probe_user,
    users::graph::Graph,
    view::View,
};
use futures::StreamExt as _;
use rollcall_client::{Backoff, Frame, fraction};
use std::{
    error::Error,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    net::TcpStream,
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Message, client::IntoClientRequest as _, protocol::WebSocketConfig},
};

/// Stands for no node.
const NONE: usize = usize::MAX;
/// Moves in flight. Reconnects after a lost connection are not limited.
const MOVES_IN_FLIGHT: usize = 128;
/// The time limit from the start of a connection attempt to the end of the snapshot.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// Large enough that a snapshot takes few system calls.
const READ_BUFFER_BYTES: usize = 16 * 1_024;

/// Tells a client to drop its connection, if it has one, and to connect to a node. The permit is held during the attempt.
type Move = (usize, OwnedSemaphorePermit);

/// What the clients share with the scenario.
pub(super) struct Shared {
    addresses: Vec<String>,
    /// The node that was killed.
    down: AtomicUsize,
    /// Whether its clients wait for a move instead of reconnecting.
    stay_away: bool,
    /// For each client, the node that has sent it a complete snapshot.
    connected_to: Vec<AtomicUsize>,
    views: Vec<Mutex<View>>,
    pub(super) connects: AtomicUsize,
    pub(super) failed_attempts: AtomicUsize,
    /// Connections that a running node closed.
    pub(super) dropped: AtomicUsize,
    last_error: Mutex<String>,
}

/// All clients. They stop when this is dropped.
pub(super) struct Sockets {
    pub(super) shared: Arc<Shared>,
    graph: Graph,
    moves: Vec<mpsc::Sender<Move>>,
    permits: Arc<Semaphore>,
    tasks: JoinSet<()>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a client failed")
}

/// The result of a connection attempt.
pub(super) type Opened = Result<WebSocketStream<TcpStream>, Box<dyn Error + Send + Sync>>;

/// Opens a WebSocket without reading a frame. `query` is empty or begins with `?`.
pub(super) async fn upgrade(address: &str, query: &str, bearer: &str) -> Opened {
    let stream = TcpStream::connect(address).await?;
    let mut request = format!("ws://{}/v1/connect{query}", stream.peer_addr()?).into_client_request()?;
    request.headers_mut().insert("authorization", bearer.parse()?);
    let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
    Ok(client_async_with_config(request, stream, Some(config)).await?.0)
}

impl Sockets {
    /// Connects all viewers, spread evenly. The first `sampled` of them parse their frames.
    pub(super) async fn connect(cluster: &ScaleCluster<'_>, graph: Graph, sampled: usize, stay_away: bool) -> Self {
        let view = |viewer| View::new(graph.probes_of(viewer).map(|at| probe_user(at, graph.probes)), graph.online);
        let shared = Arc::new(Shared {
            addresses: cluster.nodes.addresses(),
            down: NONE.into(),
            stay_away,
            connected_to: (0..graph.viewers).map(|_| NONE.into()).collect(),
            views: (0..sampled).map(view).map(Mutex::new).collect(),
            connects: 0.into(),
            failed_attempts: 0.into(),
            dropped: 0.into(),
            last_error: Mutex::default(),
        });
        let mut tasks = JoinSet::new();
        let start = |index| {
            let (sender, moves) = mpsc::channel(1);
            let bearer = format!("Bearer {}", cluster.running.token(&graph.viewer_id(index), "user"));
            tasks.spawn(Client { index, shared: shared.clone(), bearer, resume: None, moves }.run());
            sender
        };
        let moves = (0..graph.viewers).map(start).collect();
        let mut sockets = Self { shared, graph, moves, permits: Arc::new(Semaphore::new(MOVES_IN_FLIGHT)), tasks };
        sockets.spread(cluster).await;
        for viewer in 0..sampled {
            let contacts = graph.watches_each + graph.probes_of(viewer).count();
            assert_eq!(sockets.view(viewer).snapshot_size, contacts, "the snapshot of viewer {viewer}");
        }
        sockets
    }

    /// Moves each client to node `index % NODES`, and waits until the nodes report exactly the watches of the graph.
    pub(super) async fn spread(&mut self, cluster: &ScaleCluster<'_>) {
        self.shared.down.store(NONE, Relaxed);
        let is_placed = |sockets: &Self, client: usize| sockets.node_of(client) == Some(client % NODES);
        let (started, mut printed) = (Instant::now(), Instant::now());
        for client in 0..self.graph.viewers {
            if !is_placed(self, client) {
                self.move_to(client, client % NODES).await;
            }
            if printed.elapsed() >= PROGRESS_INTERVAL {
                printed = Instant::now();
                assert!(self.connected() > 0, "no socket connects; {}", self.errors());
                eprintln!("  placing sockets: {client} of {}; {}", self.graph.viewers, self.errors());
            }
        }
        let are_placed = async || (0..self.graph.viewers).all(|client| is_placed(self, client));
        let placed = time_until(Instant::now(), cluster.deadline(), are_placed).await;
        self.check();
        assert!(placed.is_some(), "only {} sockets are connected; {}", self.connected(), self.errors());
        eprintln!(
            "  {} sockets are spread evenly after {:.1?}; {}",
            self.graph.viewers,
            started.elapsed(),
            self.errors()
        );
        self.check_watches(cluster).await;
    }

    /// Fails unless the nodes come to report exactly the watches of the graph.
    pub(super) async fn check_watches(&self, cluster: &ScaleCluster<'_>) {
        let (expected, mut watches) = (self.graph.watches(), None);
        let are_watching = async || {
            watches = cluster.metric("rollcall_watches").await;
            watches == Some(expected)
        };
        time_until(Instant::now(), cluster.deadline(), are_watching).await;
        assert_eq!(watches, Some(expected), "the watches that the nodes report");
    }

    /// Starts a move. Waits while too many are in flight.
    pub(super) async fn move_to(&self, client: usize, node: usize) {
        let permit = self.permits.clone().acquire_owned().await.expect("an open semaphore");
        self.moves[client].send((node, permit)).await.expect("a client failed");
    }

    /// Keeps the clients away from a node until the next [`spread`](Self::spread), as a load balancer would.
    pub(super) fn avoid(&self, node: usize) {
        self.shared.down.store(node, Relaxed);
    }

    pub(super) fn node_of(&self, client: usize) -> Option<usize> {
        Some(self.shared.connected_to[client].load(Relaxed)).filter(|node| *node != NONE)
    }

    /// How many clients have a snapshot from a running node.
    pub(super) fn connected(&self) -> usize {
        let down = self.shared.down.load(Relaxed);
        (0..self.graph.viewers).filter(|client| self.node_of(*client).is_some_and(|node| node != down)).count()
    }

    pub(super) fn view(&self, client: usize) -> MutexGuard<'_, View> {
        lock(&self.shared.views[client])
    }

    /// Fails if a client has failed.
    pub(super) fn check(&mut self) {
        if let Some(ended) = self.tasks.try_join_next() {
            panic!("a client failed: {ended:?}");
        }
    }

    /// The failures so far, for a progress line.
    pub(super) fn errors(&self) -> String {
        let Shared { failed_attempts, dropped, last_error, .. } = &*self.shared;
        format!("{failed_attempts:?} failed attempts, {dropped:?} dropped{}", lock(last_error))
    }
}

struct Client {
    index: usize,
    shared: Arc<Shared>,
    bearer: String,
    resume: Option<String>,
    moves: mpsc::Receiver<Move>,
}

impl Client {
    async fn run(mut self) {
        let (mut backoff, mut node) = (Backoff::default(), NONE);
        let mut next = self.moves.recv().await;
        loop {
            node = next.as_ref().map_or(node, |(node, _)| *node);
            let opened = timeout(CONNECT_TIMEOUT, self.open(node)).await.unwrap_or_else(|late| Err(late.into()));
            drop(next.take());
            match opened {
                Ok(socket) => {
                    backoff.reset();
                    next = self.read(socket, node).await;
                }
                Err(error) => {
                    self.shared.failed_attempts.fetch_add(1, Relaxed);
                    *lock(&self.shared.last_error) = format!(", last error: {error}");
                }
            }
            if next.is_none() {
                let is_down = self.shared.down.load(Relaxed) == node;
                next = tokio::select! {
                    next = self.moves.recv() => next,
                    () = sleep(backoff.next(fraction())), if !(is_down && self.shared.stay_away) => None,
                };
                if self.shared.down.load(Relaxed) == node {
                    node = (node + 1 + self.index / NODES % (NODES - 1)) % NODES;
                }
            }
        }
    }

    /// Connects, and reads up to the end of the snapshot.
    async fn open(&mut self, node: usize) -> Opened {
        let query = self.resume.as_ref().map(|token| format!("?resume={token}")).unwrap_or_default();
        let mut socket = upgrade(&self.shared.addresses[node], &query, &self.bearer).await?;
        loop {
            let Message::Text(text) = socket.next().await.ok_or("closed before the snapshot")?? else { continue };
            self.receive(&text);
            if text.starts_with(r#"{"type":"welcome""#) {
                self.resume = Frame::read(&text)?.resume;
            } else if text.starts_with(r#"{"type":"error""#) {
                return Err(text.as_str().into());
            } else if text.starts_with(r#"{"type":"snapshot""#) && text.ends_with(r#""more":false}"#) {
                return Ok(socket);
            }
        }
    }

    /// Reads until the next move, or until the connection is lost. The socket is dropped without a close frame, which keeps the session.
    async fn read(&mut self, mut socket: WebSocketStream<TcpStream>, node: usize) -> Option<Move> {
        self.shared.connects.fetch_add(1, Relaxed);
        self.shared.connected_to[self.index].store(node, Relaxed);
        let next = loop {
            tokio::select! {
                next = self.moves.recv() => break next,
                message = socket.next() => match message {
                    Some(Ok(Message::Text(text))) => self.receive(&text),
                    Some(Ok(Message::Close(Some(close)))) => {
                        *lock(&self.shared.last_error) = format!(", last error: closed with {close}");
                    }
                    Some(Ok(_)) => {}
                    Some(Err(_)) | None => {
                        self.shared.dropped.fetch_add(usize::from(self.shared.down.load(Relaxed) != node), Relaxed);
                        break None;
                    }
                },
            }
        };
        self.shared.connected_to[self.index].store(NONE, Relaxed);
        next
    }

    fn receive(&self, text: &str) {
        if let Some(view) = self.shared.views.get(self.index) {
            lock(view).receive(text);
        }
    }
}
