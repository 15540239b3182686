//! The WebSocket clients of a [`Workload`], spread evenly over the nodes. They read all frames, but parse as few as possible.
//!
//! They recognize frames by their first and last bytes, which relies on the server's field order. A lost connection is counted, and not
//! replaced.

use super::{
    super::{
        cluster::{ScaleCluster, time_until},
        pipeline::PROGRESS_INTERVAL,
        results::{Results, Target},
        sockets::{CONNECT_TIMEOUT, Opened, lock, upgrade},
    },
    workload::Workload,
};
use crate::comparison::scale::users::ids::id;
use futures::{SinkExt as _, StreamExt as _};
use rollcall_client::{Frame, Presence, command};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    sync::{Semaphore, mpsc},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_tungstenite::tungstenite::Message;

/// Connection attempts in flight.
const CONNECTS_IN_FLIGHT: usize = 128;
/// The delay before a failed attempt is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// What the clients take from their frames.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parsing {
    /// Every `stride`th client records the status texts, which are the numbers of changes.
    Changes { stride: usize },
    /// Every client records `online`.
    Count,
}

/// What one client has received, and when.
#[derive(Default)]
struct Received {
    welcome: Option<Instant>,
    changes: Vec<(usize, Instant)>,
    online: Option<(usize, Instant)>,
}

struct Shared {
    parsing: Parsing,
    /// Whether changes are parsed yet. The frames of the setup are far more.
    is_measuring: AtomicBool,
    received: Vec<Mutex<Received>>,
    permits: Semaphore,
    connected: AtomicUsize,
    failed_attempts: AtomicUsize,
    /// Lost connections and error frames, after the setup of a connection.
    failures: AtomicUsize,
    last_error: Mutex<String>,
}

impl Shared {
    fn is_sampled(&self, user: usize) -> bool {
        matches!(self.parsing, Parsing::Changes { stride } if user.is_multiple_of(stride))
    }

    fn receive(&self, user: usize, text: &str) {
        if self.parsing == Parsing::Count {
            let rest = text.rsplit_once(r#""online":"#).map(|(_, rest)| rest);
            let Some(online) = rest.and_then(|rest| rest.split([',', '}']).next()?.parse().ok()) else { return };
            let latest = &mut lock(&self.received[user]).online;
            *latest = latest.filter(|(before, _)| *before == online).or(Some((online, Instant::now())));
        } else if self.is_sampled(user) && self.is_measuring.load(Relaxed) {
            let (now, frame) = (Instant::now(), Frame::read(text).expect("a valid frame"));
            let presences = frame.presences.into_iter().map(|json| Presence::read(json).expect("a valid presence"));
            let changes = presences.filter_map(|presence| Some((presence.text?.parse().ok()?, now)));
            lock(&self.received[user]).changes.extend(changes);
        }
    }

    fn count_error(&self, counter: &AtomicUsize, error: &str) {
        counter.fetch_add(1, Relaxed);
        *lock(&self.last_error) = format!(", last error: {error}");
    }

    fn progress(&self) -> String {
        let Self { connected, failed_attempts, failures, last_error, .. } = self;
        format!(
            "{connected:?} connected, {failed_attempts:?} failed attempts, {failures:?} failures{}",
            lock(last_error)
        )
    }
}

/// All clients. They stop when this is dropped.
pub(super) struct Clients {
    shared: Arc<Shared>,
    /// The frames to send. The queues hold at most the changes of one measurement.
    outgoing: Vec<mpsc::UnboundedSender<String>>,
    _tasks: JoinSet<()>,
}

impl Clients {
    /// Connects the users, and waits until each has its roster or the snapshot of its contacts.
    pub(super) async fn connect(cluster: &ScaleCluster<'_>, workload: Workload, parsing: Parsing) -> Self {
        let users = workload.connected();
        let shared = Arc::new(Shared {
            parsing,
            is_measuring: false.into(),
            received: (0..users).map(|_| Mutex::default()).collect(),
            permits: Semaphore::new(CONNECTS_IN_FLIGHT),
            connected: 0.into(),
            failed_attempts: 0.into(),
            failures: 0.into(),
            last_error: Mutex::default(),
        });
        let (mut tasks, started, mut printed) = (JoinSet::new(), Instant::now(), Instant::now());
        let start = |user| {
            let (sender, frames) = mpsc::unbounded_channel();
            let bearer = format!("Bearer {}", cluster.running.token(&id(user), "user"));
            let (address, group) = (cluster.running.address(user), workload.group_of(user));
            tasks.spawn(Client { user, shared: shared.clone(), address, bearer, group }.run(frames));
            sender
        };
        let outgoing = (0..users).map(start).collect();
        let are_connected = async || {
            if printed.elapsed() >= PROGRESS_INTERVAL {
                printed = Instant::now();
                eprintln!("  {}", shared.progress());
            }
            shared.connected.load(Relaxed) == users
        };
        let time = time_until(started, cluster.deadline(), are_connected).await;
        let time = time.unwrap_or_else(|| panic!("not all clients connect: {}", shared.progress()));
        eprintln!("  after {time:.1?}: {}", shared.progress());
        Self { shared, outgoing, _tasks: tasks }
    }

    /// Sends a frame on a user's connection, unless it is lost.
    pub(super) fn send(&self, user: usize, frame: String) {
        let _ = self.outgoing[user].send(frame);
    }

    /// The users whose clients record changes.
    pub(super) fn sample(&self) -> Vec<usize> {
        (0..self.outgoing.len()).filter(|user| self.shared.is_sampled(*user)).collect()
    }

    pub(super) fn start_parsing(&self) {
        self.shared.is_measuring.store(true, Relaxed);
    }

    /// When the first matching change arrived at a sampled client.
    pub(super) fn first_arrival(&self, user: usize, matches: impl Fn(usize) -> bool) -> Option<Instant> {
        lock(&self.shared.received[user]).changes.iter().find(|(change, _)| matches(*change)).map(|(_, at)| *at)
    }

    /// When the last session was opened.
    pub(super) fn last_welcome(&self) -> Instant {
        self.shared.received.iter().filter_map(|received| lock(received).welcome).max().expect("a client")
    }

    /// If every client has this count: when the last one got it.
    pub(super) fn counted(&self, online: usize) -> Option<Instant> {
        let since =
            |received: &Mutex<Received>| lock(received).online.filter(|(count, _)| *count == online).map(|(_, at)| at);
        self.shared.received.iter().map(since).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    pub(super) fn report_failures(&self, name: &str, results: &mut Results) {
        eprintln!("  {}", self.shared.progress());
        let failures = self.shared.failures.load(Relaxed) as f64;
        results.add(format!("{name}: lost connections and rejected writes"), Some(failures), "", Target::AtMost(0.0));
    }
}

struct Client {
    user: usize,
    shared: Arc<Shared>,
    address: String,
    bearer: String,
    /// The group to follow. Without one, the client watches its contacts.
    group: Option<String>,
}

fn is_error(text: &str) -> bool {
    text.starts_with(r#"{"type":"error""#)
}

impl Client {
    async fn run(self, mut frames: mpsc::UnboundedReceiver<String>) {
        let shared = &*self.shared;
        let permit = shared.permits.acquire().await;
        let mut socket = loop {
            match timeout(CONNECT_TIMEOUT, self.open()).await.unwrap_or_else(|late| Err(late.into())) {
                Ok(socket) => break socket,
                Err(error) => shared.count_error(&shared.failed_attempts, &error.to_string()),
            }
            sleep(RETRY_DELAY).await;
        };
        drop(permit);
        shared.connected.fetch_add(1, Relaxed);
        loop {
            tokio::select! {
                // If the socket is broken, the next read finds out.
                Some(frame) = frames.recv() => drop(socket.send(Message::text(frame)).await),
                message = socket.next() => match message {
                    Some(Ok(Message::Text(text))) if is_error(&text) => shared.count_error(&shared.failures, &text),
                    Some(Ok(Message::Text(text))) => shared.receive(self.user, &text),
                    Some(Ok(Message::Close(_)) | Err(_)) | None => {
                        return shared.count_error(&shared.failures, &format!("connection lost: {message:?}"));
                    }
                    Some(Ok(_)) => {}
                },
            }
        }
    }

    /// Connects, and reads up to the end of the roster or snapshot. A rejected `follow` is repeated on the same connection.
    async fn open(&self) -> Opened {
        let query = if self.group.is_some() { "?watch=none" } else { "" };
        let mut socket = upgrade(&self.address, query, &self.bearer).await?;
        socket.get_ref().set_nodelay(true)?;
        loop {
            let Message::Text(text) = socket.next().await.ok_or("closed during the setup")?? else { continue };
            if text.starts_with(r#"{"type":"welcome""#) {
                lock(&self.shared.received[self.user]).welcome = Some(Instant::now());
            } else if is_error(&text) && self.group.is_none() {
                return Err(text.as_str().into());
            } else if is_error(&text) {
                self.shared.count_error(&self.shared.failed_attempts, &text);
                sleep(RETRY_DELAY).await;
            } else if text.ends_with(r#""more":false}"#) {
                self.shared.receive(self.user, &text);
                return Ok(socket);
            } else {
                continue;
            }
            if let Some(group) = &self.group {
                socket.send(Message::text(command::follow(1, group))).await?;
            }
        }
    }
}
