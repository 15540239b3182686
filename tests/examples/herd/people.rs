//! Users who are connected, are cut off together, and return as clients should; and the watchers of these users.

use futures::{StreamExt, stream};
use rand::Rng;
use rollcall_tests::{Delivered, ProcessCluster, Socket};
use serde_json::{Value, json};
use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, sleep},
};

/// How many sockets are opened at the same time in the beginning.
const OPENED_AT_ONCE: usize = 64;
/// How many users one watcher has, and how many of them one of its frames names.
const WATCHED: usize = 4_000;
const WATCHED_A_FRAME: usize = 500;
/// Each client returns at a random moment within this time, in milliseconds.
const BACK_WITHIN_MS: u64 = 1_000;
/// The pause that a client makes after an attempt that broke off without an answer.
const BROKEN_PAUSE: Duration = Duration::from_secs(1);

/// How one client returned.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Return {
    /// The time since the cut.
    pub(crate) after: Duration,
    /// How many attempts the server refused with a time to come back.
    pub(crate) refused: u32,
    /// The first such time.
    pub(crate) told: Duration,
    /// How much later than this time the connection was open.
    pub(crate) late: Duration,
    /// How many attempts ended without an answer.
    pub(crate) broken: u32,
    /// Whether the client resumed its earlier session.
    pub(crate) resumed: bool,
}

/// All users of the herd.
#[derive(Debug)]
pub(crate) struct Herd {
    cut: watch::Sender<Option<Instant>>,
    returns: Arc<Mutex<Vec<Return>>>,
    seen: Arc<Seen>,
}

/// What the watchers were shown.
#[derive(Debug, Default)]
struct Seen {
    frames: AtomicUsize,
    offline: Mutex<Vec<String>>,
}

/// The result of an attempt to connect.
enum Tried {
    Open(Box<Socket>),
    /// The client must wait this long before the next attempt.
    Refused(Duration),
    Broken,
}

impl Herd {
    /// Connects all users, and then watchers for them.
    pub(crate) async fn gather(cluster: &ProcessCluster, count: usize) -> Self {
        let (cut, _) = watch::channel(None);
        let herd = Self { cut, returns: Arc::default(), seen: Arc::default() };
        let people = (0..count).map(|number| {
            let client = cluster.client(number % cluster.len(), &format!("herd-{number}"), "user");
            let (address, token) = (client.address, client.token);
            let (cut, returns) = (herd.cut.subscribe(), herd.returns.clone());
            async move {
                let socket = loop {
                    match connect(&address, &token, None).await {
                        Tried::Open(socket) => break *socket,
                        Tried::Refused(after) => sleep(after).await,
                        Tried::Broken => sleep(BROKEN_PAUSE).await,
                    }
                };
                tokio::spawn(live(address, token, socket, cut, returns));
            }
        });
        stream::iter(people).buffer_unordered(OPENED_AT_ONCE).collect::<Vec<()>>().await;
        let everybody: Vec<String> = (0..count).map(|number| format!("herd-{number}")).collect();
        for (number, watched) in everybody.chunks(WATCHED).enumerate() {
            let watcher = cluster.client(number % cluster.len(), &format!("watcher-{number}"), "user");
            let mut socket = watcher.connect("session=false&watch=none").await;
            for some in watched.chunks(WATCHED_A_FRAME) {
                let shown = socket.watch(json!(some)).await;
                assert!(shown.iter().all(|p| p["status"] == "online"), "all users are connected");
            }
            tokio::spawn(look(socket, herd.seen.clone()));
        }
        herd
    }

    /// Resets the connections of all users.
    pub(crate) fn cut(&self) {
        self.cut.send_replace(Some(Instant::now()));
    }

    /// The clients that are back so far.
    pub(crate) fn returns(&self) -> Vec<Return> {
        self.returns.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// How many frames the watchers have received so far.
    pub(crate) fn sightings(&self) -> usize {
        self.seen.frames.load(Ordering::Relaxed)
    }

    /// All offline presences that watchers were shown, and all watchers that were disconnected.
    pub(crate) fn shown_offline(&self) -> Vec<String> {
        self.seen.offline.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Stays connected until the cut, returns, and then stays.
async fn live(
    address: String,
    token: String,
    socket: Socket,
    mut cut: watch::Receiver<Option<Instant>>,
    returns: Arc<Mutex<Vec<Return>>>,
) {
    let (session, resume) = (socket.session().to_owned(), socket.resume());
    let at = stay(socket, &mut cut).await;
    let wait = rand::rng().random_range(0..BACK_WITHIN_MS);
    sleep(Duration::from_millis(wait)).await;
    let (mut refused, mut broken, mut told) = (0, 0, None);
    let socket = loop {
        match connect(&address, &token, Some(&resume)).await {
            Tried::Open(socket) => break *socket,
            Tried::Refused(after) => {
                refused += 1;
                told.get_or_insert((after, Instant::now() + after));
                sleep(after).await;
            }
            Tried::Broken => {
                broken += 1;
                sleep(BROKEN_PAUSE).await;
            }
        }
    };
    let now = Instant::now();
    let back = Return {
        after: now - at,
        refused,
        told: told.map(|(after, _)| after).unwrap_or_default(),
        late: told.map(|(_, turn)| now.saturating_duration_since(turn)).unwrap_or_default(),
        broken,
        resumed: socket.session() == session,
    };
    returns.lock().unwrap_or_else(PoisonError::into_inner).push(back);
    let mut socket = socket;
    while !matches!(socket.next_patiently().await, Delivered::Closed(_)) {}
}

/// Reads until the cut, or until the connection ends. Returns that moment. Dropping the socket resets the connection.
async fn stay(mut socket: Socket, cut: &mut watch::Receiver<Option<Instant>>) -> Instant {
    loop {
        tokio::select! {
            at = cut.wait_for(Option::is_some) => {
                return at.ok().and_then(|at| *at).unwrap_or_else(Instant::now);
            }
            event = socket.next_patiently() => if matches!(event, Delivered::Closed(_)) {
                return Instant::now();
            }
        }
    }
}

/// Tries to connect once. Dropping the socket resets the connection.
async fn connect(address: &str, token: &str, resume: Option<&str>) -> Tried {
    let Ok(stream) = TcpStream::connect(address).await else { return Tried::Broken };
    if stream.set_zero_linger().is_err() {
        return Tried::Broken;
    }
    let bearer = format!("Bearer {token}");
    let query = resume.map_or_else(|| "watch=none".to_owned(), |resume| format!("watch=none&resume={resume}"));
    let after = |problem: &Value| problem["after_ms"].as_u64().map(Duration::from_millis);
    let mut socket = match Socket::try_open_on(stream, &query, &[("authorization", &bearer)]).await {
        Ok(Ok(socket)) => socket,
        Ok(Err(refused)) => return after(&refused.problem).map_or(Tried::Broken, Tried::Refused),
        Err(_) => return Tried::Broken,
    };
    match socket.next_patiently().await {
        Delivered::Frame(frame) if frame["type"] == "welcome" => {
            socket.welcome = frame;
            Tried::Open(Box::new(socket))
        }
        Delivered::Frame(frame) => after(&frame).map_or(Tried::Broken, Tried::Refused),
        Delivered::Closed(_) => Tried::Broken,
    }
}

/// Records the users who are shown offline.
async fn look(mut socket: Socket, seen: Arc<Seen>) {
    loop {
        let told = match socket.next_patiently().await {
            Delivered::Closed(code) => vec![format!("a watcher was closed with {code:?}")],
            Delivered::Frame(frame) => {
                seen.frames.fetch_add(1, Ordering::Relaxed);
                let shown = frame["presences"].as_array().into_iter().flatten();
                shown.filter(|p| p["status"] == "offline").map(ToString::to_string).collect()
            }
        };
        let ended = told.iter().any(|line| line.starts_with("a watcher"));
        seen.offline.lock().unwrap_or_else(PoisonError::into_inner).extend(told);
        if ended {
            return;
        }
    }
}
