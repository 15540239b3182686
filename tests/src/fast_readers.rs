//! Fast readers that record when they learn of each change, for programs that measure how quickly friends are told.
//!
//! A *star* is a user whose status changes; each star has its own readers, and each reader is told of each change once. Changes are made at
//! a steady rate, whether or not earlier ones were answered. Every socket has its own task that reads all the time and records how the
//! connection ended. Stars write on sockets that stay open, so no session expires and no measurement includes the opening of a connection.

use crate::{
    clients::client::Client,
    servers::{endpoints::server_at, server::Server},
};
use futures::{StreamExt, stream};
use rollcall_client::{Frame, Presence, Socket, SocketEvent, SocketOptions, command};
use serde_json::{Value, json};
use std::{
    collections::HashSet,
    fmt, fs,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, interval, sleep},
};

/// How many sockets are opened at the same time.
const OPENED_AT_ONCE: usize = 64;
/// A change that is not seen within this time counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// How often a round checks whether all sightings have arrived.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// One reader learned of one change.
#[derive(Debug, Clone, Copy)]
struct Learned {
    reader: usize,
    change: usize,
    at: Instant,
}

#[derive(Debug, Default)]
struct ReadersRecord {
    sightings: Vec<Learned>,
    /// Changes that were answered with `ok`.
    acknowledged: usize,
    ends: Vec<String>,
}

/// Stars and their readers, all connected.
#[derive(Debug)]
pub struct ReaderGroup {
    stars: Vec<Client>,
    /// For each star, the channel to the task that owns its socket.
    wishes: Vec<mpsc::UnboundedSender<String>>,
    readers_per_star: usize,
    seen: Arc<Mutex<ReadersRecord>>,
    /// How many changes were made so far, which is also the number of the next one.
    changes: usize,
}

/// The results of one round of changes.
#[derive(Debug, Clone, Copy)]
pub struct ChangeRound {
    /// The median time from a change to its sighting.
    pub half: Duration,
    /// The 99th percentile of that time.
    pub p99: Duration,
    /// The longest of these times.
    pub longest: Duration,
    /// How many sightings were expected.
    pub due: usize,
    /// How many expected sightings did not arrive.
    pub lost: usize,
    /// Sightings of changes from an earlier round, where they counted as lost.
    pub late: usize,
    /// Changes that the server did not acknowledge.
    pub refused: usize,
}

impl fmt::Display for ChangeRound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { half, p99, longest, due, lost, late, refused } = self;
        write!(f, "half {half:.1?}, p99 {p99:.1?}, longest {longest:.1?}; of {due} events {lost} lost, {late} late; ")?;
        write!(f, "{refused} changes refused")
    }
}

impl ReaderGroup {
    /// Connects `stars` users and `readers_per_star` readers for each. `server` must let every user see every other.
    pub async fn gather(server: &Server, stars: usize, readers_per_star: usize) -> Self {
        let stars: Vec<Client> = (0..stars).map(|n| server.client(&format!("star-{n}"), "user")).collect();
        let seen = Arc::<Mutex<ReadersRecord>>::default();
        let on_stage = stars.iter().map(|star| connect(star, true));
        let sockets: Vec<Socket> = stream::iter(on_stage).buffered(OPENED_AT_ONCE).collect().await;
        let mut wishes = Vec::new();
        for (star, socket) in stars.iter().zip(sockets) {
            // The channel needs no bound: it never holds more than one round's changes.
            let (wish, wished) = mpsc::unbounded_channel();
            wishes.push(wish);
            tokio::spawn(shine(socket, star.id.clone(), wished, seen.clone()));
        }
        let readers = (0..stars.len() * readers_per_star).map(|reader| {
            let star = stars[reader / readers_per_star].id.clone();
            let (client, seen) = (server.client(&format!("reader-{reader}"), "user"), seen.clone());
            async move {
                let mut socket = connect(&client, false).await;
                watch(&mut socket, &star).await;
                tokio::spawn(async move { while listen(&mut socket, &client.id, reader, &seen).await {} });
            }
        });
        stream::iter(readers).buffer_unordered(OPENED_AT_ONCE).collect::<Vec<()>>().await;
        Self { stars, wishes, readers_per_star, seen, changes: 0 }
    }

    /// The users whose status changes.
    #[must_use]
    pub fn stars(&self) -> &[Client] {
        &self.stars
    }

    /// Makes `changes` changes, one per `pause` and one star after the other, and waits until all are seen or count as lost.
    pub async fn round(&mut self, changes: usize, pause: Duration, meta: &Value) -> ChangeRound {
        let first = self.changes;
        self.changes += changes;
        {
            let mut seen = self.seen();
            seen.sightings.clear();
            seen.acknowledged = 0;
        }
        let mut ticks = interval(pause);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut made = Vec::new();
        for change in first..first + changes {
            ticks.tick().await;
            made.push(Instant::now());
            let text = change.to_string();
            let frame = json!({"type": "status", "id": change, "status": "dnd", "text": text, "meta": meta});
            // If a star's connection has ended, its sightings are missing, and the round reports them as lost.
            let _ = self.wishes[change % self.wishes.len()].send(frame.to_string());
        }
        let due = changes * self.readers_per_star;
        let until = Instant::now() + LOST_AFTER;
        while self.seen().sightings.iter().filter(|s| s.change >= first).count() < due && Instant::now() < until {
            sleep(LOOK_EVERY).await;
        }
        let (sightings, acknowledged) = {
            let seen = self.seen();
            (seen.sightings.clone(), seen.acknowledged)
        };
        let refused = changes.saturating_sub(acknowledged);
        let late = sightings.iter().filter(|s| s.change < first).count();
        let mut once = HashSet::new();
        let mut delays: Vec<Duration> = sightings
            .iter()
            .filter(|s| s.change >= first && once.insert((s.reader, s.change)))
            .filter_map(|s| Some(s.at.saturating_duration_since(*made.get(s.change - first)?)))
            .collect();
        delays.sort();
        let at = |percent: usize| delays.get((delays.len() * percent / 100).min(delays.len().saturating_sub(1)));
        let [half, p99, longest] = [50, 99, 100].map(|percent| at(percent).copied().unwrap_or(LOST_AFTER));
        ChangeRound { half, p99, longest, due, lost: due - delays.len().min(due), late, refused }
    }

    /// Takes what the sockets received since the last call apart from presences and acknowledgements: goodbyes, errors, and close codes.
    #[must_use]
    pub fn ends(&self) -> Vec<String> {
        std::mem::take(&mut self.seen().ends)
    }

    fn seen(&self) -> std::sync::MutexGuard<'_, ReadersRecord> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Connects a client that watches nobody yet.
async fn connect(client: &Client, session: bool) -> Socket {
    let (server, token) = (&server_at(&client.address), client.token.as_str());
    let mut options = SocketOptions::new(server, token);
    (options.contacts, options.session) = (false, session);
    Socket::open(&options).await.expect("a connection").0
}

/// Watches a star, and waits for the snapshot.
async fn watch(socket: &mut Socket, star: &str) {
    socket.send(command::watch(1, &[star])).await.expect("an open connection");
    loop {
        match socket.recv().await {
            SocketEvent::Text(text) if Frame::read(&text).expect("a valid frame").kind == "snapshot" => {
                return;
            }
            SocketEvent::Over(code) => panic!("closed with {code:?} instead of a snapshot"),
            _ => {}
        }
    }
}

/// Sends the frames from the channel on a star's socket, and reads the socket meanwhile, until either of them ends.
async fn shine(
    mut socket: Socket,
    owner: String,
    mut wished: mpsc::UnboundedReceiver<String>,
    seen: Arc<Mutex<ReadersRecord>>,
) {
    loop {
        tokio::select! {
            wish = wished.recv() => match wish {
                Some(frame) => drop(socket.send(frame).await),
                None => return,
            },
            goes_on = listen(&mut socket, &owner, usize::MAX, &seen) => if !goes_on { return },
        }
    }
}

/// Reads one frame and records it. Returns `false` once the connection has ended.
async fn listen(socket: &mut Socket, owner: &str, reader: usize, seen: &Mutex<ReadersRecord>) -> bool {
    let next = socket.recv().await;
    let at = Instant::now();
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    match next {
        SocketEvent::Over(code) => {
            seen.ends.push(format!("{owner}: closed with {code:?}"));
            return false;
        }
        SocketEvent::Text(text) => {
            let frame = Frame::read(&text).expect("a valid frame");
            match &*frame.kind {
                "ok" => seen.acknowledged += 1,
                "presence" => {
                    let shown = frame.presences.iter().map(|json| Presence::read(json).expect("a presence"));
                    let changes = shown.filter_map(|presence| presence.text?.parse().ok());
                    seen.sightings.extend(changes.map(|change| Learned { reader, change, at }));
                }
                _ => seen.ends.push(format!("{owner}: {}", &*text)),
            }
        }
        _ => {}
    }
    true
}

/// The resident memory of a process in KiB.
///
/// # Panics
/// If the process does not run.
#[must_use]
pub fn resident_kib(process: u32) -> u64 {
    status_kib(process, "VmRSS:")
}

/// The anonymous resident memory of a process in KiB. It excludes file-backed pages, which the kernel can evict and reload at any time.
///
/// # Panics
/// If the process does not run.
#[must_use]
pub fn anonymous_kib(process: u32) -> u64 {
    status_kib(process, "RssAnon:")
}

fn status_kib(process: u32, label: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("a running process");
    let line = status.lines().find_map(|l| l.strip_prefix(label)).expect("its memory");
    line.trim().trim_end_matches("kB").trim().parse().expect("a number")
}
