//! Links that a test can cut or slow down. There is a small TCP proxy for each ordered pair of nodes.
//!
//! A node connects to the proxy instead of its peer. Each connection carries both directions, and each direction is cut on all connections
//! between the two nodes. [`Cut`] says what happens to bytes and to new connections meanwhile.
#![allow(clippy::expect_used, reason = "a test that cannot go on may panic")]

use crate::bottleneck::Bottleneck;
use std::{
    collections::{HashMap, HashSet},
    net::TcpListener as StdListener,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// The most bytes that one read takes.
const PIECE_BYTES: usize = 16 * 1_024;
/// The most pieces that are in transit in one direction of a connection. Beyond that the sender has to wait.
const IN_TRANSIT_MAX: usize = 1_024;

/// The latency and the bandwidth of a link. The default adds no delay.
#[derive(Debug, Clone, Copy, Default)]
pub struct Shape {
    /// The delay in each direction.
    pub delay: Duration,
    /// The bandwidth of each direction, which all its connections share.
    pub bytes_per_s: Option<u64>,
}

/// What happens to bytes and to new connections during a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// Bytes wait and arrive after the cut. New connections are accepted but get no data. This resembles a network that drops packets.
    Silent,
    /// Bytes are lost, and the connection ends with the cut at the latest. New connections are closed at once.
    Broken,
}

/// One direction between two nodes.
#[derive(Debug, Default)]
struct Way {
    /// `None` while the direction is not cut.
    cut: watch::Sender<Option<Cut>>,
    /// How many bytes were forwarded.
    bytes: AtomicU64,
    shape: parking_lot::Mutex<Shape>,
    bottleneck: Bottleneck,
}

type Direction = Arc<Way>;

#[derive(Debug, Default)]
struct Inner {
    directions: HashMap<(String, String), Direction>,
    /// The address of each proxy, by the connecting node, its peer, and the peer's real address.
    proxies: HashMap<(String, String, String), String>,
    disturbed: HashSet<String>,
    tasks: JoinSet<()>,
}

/// All links of a cluster. Clones share the same links. Dropping the last one ends them.
#[derive(Debug, Clone, Default)]
pub struct Links(Arc<Mutex<Inner>>);

impl Links {
    /// The address of the proxy through which the node `from` reaches `to` at `address`.
    ///
    /// # Panics
    /// If no port is free, or outside a runtime.
    #[must_use]
    pub fn dial(&self, from: &str, to: &str, address: &str) -> String {
        let key = (from.to_owned(), to.to_owned(), address.to_owned());
        if let Some(known) = self.lock().proxies.get(&key) {
            return known.clone();
        }
        let listener = StdListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a socket for the runtime");
        let proxy = listener.local_addr().expect("an address").to_string();
        let (there, back) = (self.direction(from, to), self.direction(to, from));
        let listener = TcpListener::from_std(listener).expect("a socket for the runtime");
        let mut inner = self.lock();
        inner.tasks.spawn(serve(listener, key.2.clone(), there, back));
        inner.proxies.entry(key).or_insert(proxy).clone()
    }

    /// Cuts the direction from `from` to `to`.
    pub fn cut_one_way(&self, from: &str, to: &str, cut: Cut) {
        self.lock().disturbed.extend([from.into(), to.into()]);
        self.direction(from, to).cut.send_replace(Some(cut));
    }

    /// Cuts both directions between two nodes.
    pub fn cut(&self, one: &str, other: &str, cut: Cut) {
        self.cut_one_way(one, other, cut);
        self.cut_one_way(other, one, cut);
    }

    /// Cuts both directions between `alone` and each of `others`.
    pub fn cut_off(&self, alone: &str, others: &[&str], cut: Cut) {
        others.iter().for_each(|other| self.cut(alone, other, cut));
    }

    /// Shapes both directions between two nodes, also on open connections.
    pub fn shape(&self, one: &str, other: &str, shape: Shape) {
        self.lock().disturbed.extend([one.into(), other.into()]);
        *self.direction(one, other).shape.lock() = shape;
        *self.direction(other, one).shape.lock() = shape;
    }

    /// Whether a link of this node has ever been cut or shaped.
    #[must_use]
    pub fn has_disturbed(&self, node: &str) -> bool {
        self.lock().disturbed.contains(node)
    }

    /// Restores all links.
    pub fn heal(&self) {
        self.lock().directions.values().for_each(|direction| {
            direction.cut.send_replace(None);
            *direction.shape.lock() = Shape::default();
        });
    }

    /// How many bytes `from` has sent to `to`, over all connections.
    #[must_use]
    pub fn bytes(&self, from: &str, to: &str) -> u64 {
        self.direction(from, to).bytes.load(Ordering::Relaxed)
    }

    fn direction(&self, from: &str, to: &str) -> Direction {
        let mut inner = self.lock();
        inner.directions.entry((from.into(), to.into())).or_default().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Accepts connections. Dropping this future ends them all.
async fn serve(listener: TcpListener, address: String, there: Direction, back: Direction) {
    let mut connections = JoinSet::new();
    while let Ok((near, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        connections.spawn(connect(near, address.clone(), there.clone(), back.clone()));
    }
}

/// Forwards one connection. A handshake needs both directions, so a cut of either one delays or refuses it.
async fn connect(near: TcpStream, address: String, there: Direction, back: Direction) {
    let (mut cut_there, mut cut_back) = (there.cut.subscribe(), back.cut.subscribe());
    if [&cut_there, &cut_back].iter().any(|cut| *cut.borrow() == Some(Cut::Broken)) {
        return;
    }
    // During a silent cut, nothing is forwarded until both directions are restored.
    if cut_there.wait_for(Option::is_none).await.is_err() || cut_back.wait_for(Option::is_none).await.is_err() {
        return;
    }
    let Ok(far) = TcpStream::connect(&address).await else { return };
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let (near_in, near_out) = near.into_split();
    let (far_in, far_out) = far.into_split();
    // If one end closes, the whole connection ends. No protocol between nodes uses half-closed connections.
    tokio::select! {
        () = carry(near_in, far_out, &there) => {}
        () = carry(far_in, near_out, &back) => {}
    }
}

/// Forwards one direction until it ends, or until the end of a cut that lost bytes.
async fn carry(from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, way: &Way) {
    let (in_transit, mut arriving) = mpsc::channel::<(Instant, Vec<u8>)>(IN_TRANSIT_MAX);
    let writing = async move {
        while let Some((due, piece)) = arriving.recv().await {
            if due > Instant::now() {
                sleep_until(due).await;
            }
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read_pieces(from, in_transit, way), writing);
}

/// Reads one direction, and passes on each piece with the time of its arrival.
async fn read_pieces(mut from: impl AsyncRead + Unpin, in_transit: mpsc::Sender<(Instant, Vec<u8>)>, way: &Way) {
    let mut cuts = way.cut.subscribe();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let cut = *cuts.borrow_and_update();
        tokio::select! {
            () = in_transit.closed() => return,
            changed = cuts.changed() => {
                let healed = changed.is_ok() && cuts.borrow().is_none();
                if changed.is_err() || (cut == Some(Cut::Broken) && healed) {
                    return;
                }
            }
            read = from.read(&mut piece), if cut != Some(Cut::Silent) => match read {
                Ok(count) if count > 0 => {
                    if cut.is_none() {
                        way.bytes.fetch_add(count as u64, Ordering::Relaxed);
                        let shape = *way.shape.lock();
                        let due = way.bottleneck.enqueue(count, shape.bytes_per_s) + shape.delay;
                        if in_transit.send((due, piece[..count].to_vec())).await.is_err() {
                            return;
                        }
                    }
                }
                _ => return,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    /// The most that anything may take on a busy machine.
    const DEADLINE: Duration = Duration::from_secs(30);
    /// How long to wait to see that nothing arrives. If this is too short, a test may miss a fault, but it never fails without one.
    const NOTHING: Duration = Duration::from_millis(150);

    /// A connection from `a` to `b` through a proxy, and its other end.
    async fn pair(links: &Links) -> (TcpStream, TcpStream, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let near = TcpStream::connect(links.dial("a", "b", &address)).await.expect("the proxy");
        let (far, _) = timeout(DEADLINE, listener.accept()).await.expect("in time").expect("a connection");
        (near, far, listener)
    }

    async fn passes(from: &mut TcpStream, to: &mut TcpStream) {
        from.write_all(b"x").await.expect("a write");
        let byte = timeout(DEADLINE, to.read_u8()).await.expect("in time");
        assert_eq!(byte.expect("a byte"), b'x');
    }

    #[tokio::test]
    async fn a_one_way_cut_buffers_one_direction_and_passes_the_other() {
        let links = Links::default();
        let (mut near, mut far, _listener) = pair(&links).await;
        passes(&mut near, &mut far).await;
        links.cut_one_way("a", "b", Cut::Silent);
        near.write_all(b"y").await.expect("a write");
        assert!(timeout(NOTHING, far.read_u8()).await.is_err(), "nothing passes the cut");
        passes(&mut far, &mut near).await;
        links.heal();
        assert_eq!(timeout(DEADLINE, far.read_u8()).await.expect("in time").expect("the held byte"), b'y');
        passes(&mut near, &mut far).await;
        assert_eq!([links.bytes("a", "b"), links.bytes("b", "a")], [3, 1]);
    }

    #[tokio::test]
    async fn the_direction_from_the_dialed_node_is_cut_independently() {
        let links = Links::default();
        let (mut near, mut far, _listener) = pair(&links).await;
        links.cut_one_way("b", "a", Cut::Silent);
        passes(&mut near, &mut far).await;
        far.write_all(b"y").await.expect("a write");
        assert!(timeout(NOTHING, near.read_u8()).await.is_err());
    }

    #[tokio::test]
    async fn a_broken_link_drops_bytes_and_closes_existing_and_new_connections() {
        let links = Links::default();
        let (mut near, mut far, listener) = pair(&links).await;
        links.cut("a", "b", Cut::Broken);
        near.write_all(b"y").await.expect("a write");
        assert!(timeout(NOTHING, far.read_u8()).await.is_err());
        let address = listener.local_addr().expect("an address").to_string();
        let mut refused = TcpStream::connect(links.dial("a", "b", &address)).await.expect("the proxy");
        let end = timeout(DEADLINE, refused.read(&mut [0])).await.expect("in time");
        assert!(matches!(end, Ok(0) | Err(_)), "a new connection is ended at once");
        links.heal();
        let end = timeout(DEADLINE, far.read(&mut [0])).await.expect("in time");
        assert!(matches!(end, Ok(0) | Err(_)), "the byte is lost, and so is the connection");
    }

    #[tokio::test]
    async fn a_silent_cut_accepts_a_new_connection_and_forwards_it_after_healing() {
        let links = Links::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        links.cut("a", "b", Cut::Silent);
        let mut near = TcpStream::connect(links.dial("a", "b", &address)).await.expect("the proxy");
        assert!(timeout(NOTHING, listener.accept()).await.is_err());
        links.heal();
        let (mut far, _) = timeout(DEADLINE, listener.accept()).await.expect("in time").expect("a connection");
        passes(&mut near, &mut far).await;
    }
}
