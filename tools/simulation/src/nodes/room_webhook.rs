//! The receiver of a room webhook, and the checks of what it is sent.
//!
//! Until the faults are over, it rejects requests, times out, responds slowly, or accepts a request and loses the response. Requests that
//! it does not accept are checked too: a false exit must never be sent.
//!
//! Deliveries are late, so an exit is false only if the user was provably in the room at every moment at which the home may have decided
//! on it. The latest such moment is the first request with the exit. The earliest is its `at`, or the first moment at which some clock
//! was ahead if that is earlier. A clock that is behind or paused only makes the period longer.

use super::{liveness::Liveness, views, workload::Workload};
use crate::{
    history::Violation,
    incarnation::Incarnation,
    lock,
    world::{EPOCH_MS, World},
};
use futures::FutureExt as _;
use rollcall_config::{Webhook, WebhookEvents};
use rollcall_node::webhooks::Webhooks;
use rollcall_presence::{RoomId, UserId, occupancy::Occupant};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::time::sleep;

/// The rooms that the webhook names. The workload has one more.
const NAMED_ROOMS: [&str; 2] = ["room0", "room1"];
/// How long a response takes, ms.
const RESPONSE_MS: Range<u64> = 1..20;
/// How long a slow response or a timeout takes, ms.
const SLOW_MS: Range<u64> = 500..5_000;
/// How long the receiver may take to catch up, apart from the senders' backoff: held exits, and a minute between probes.
const CATCH_UP_MAX: Duration = Duration::from_secs(100);

/// An element of `changes` in `room.changed`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Change {
    occupant: Occupant,
    is_present: bool,
    users: u64,
    at: u64,
    version: u64,
}

impl Change {
    fn parse(json: &Value) -> Option<Self> {
        let (room, user) = (RoomId::new(json["room"].as_str()?).ok()?, UserId::new(json["user"].as_str()?).ok()?);
        Some(Self {
            occupant: Occupant { room, user },
            is_present: json["present"].as_bool()?,
            users: json["users"].as_u64()?,
            at: json["at"].as_u64()?,
            version: json["version"].as_u64()?,
        })
    }
}

enum Event {
    Changed(Vec<Change>),
    Reset,
    Synced,
}

impl Event {
    fn parse(body: &str) -> Option<Self> {
        let json: Value = serde_json::from_str(body).ok()?;
        match json["type"].as_str()? {
            "room.changed" => {
                json["data"]["changes"].as_array()?.iter().map(Change::parse).collect::<Option<_>>().map(Self::Changed)
            }
            "room.reset" => Some(Self::Reset),
            "room.synced" => Some(Self::Synced),
            _ => None,
        }
    }
}

/// What the receiver has accepted after a `room.reset`.
struct Listing {
    reset_at: u64,
    named: BTreeSet<Occupant>,
}

/// The receiver that all nodes of a run post to. Times are in microseconds since the start of the run.
#[derive(Default)]
pub(crate) struct RoomReceiver {
    is_healthy: bool,
    /// Every change that was sent, by room and version, with the time of its first request.
    sent: BTreeMap<(RoomId, u64), (Change, u64)>,
    /// The accepted change with the highest version for each occupant.
    latest: BTreeMap<Occupant, Change>,
    /// The listing that awaits its `room.synced`.
    listing: Option<Listing>,
    /// The finished listings, each with the time of its `room.synced`.
    synced: Vec<(Listing, u64)>,
}

fn is_named(room: &RoomId) -> bool {
    NAMED_ROOMS.contains(&room.as_str())
}

impl RoomReceiver {
    /// Records the changes of a request, whether or not it is accepted. Returns what is wrong with them.
    fn observe(&mut self, changes: &[Change], now: u64) -> Option<String> {
        changes.iter().find_map(|change| {
            let key = (change.occupant.room.clone(), change.version);
            let (first, _) = self.sent.entry(key).or_insert_with(|| (change.clone(), now));
            if first != change {
                Some(format!("{change:?} has the version of {first:?}"))
            } else if !is_named(&change.occupant.room) {
                Some(format!("the webhook does not name the room of {change:?}"))
            } else {
                (change.is_present && change.users == 0).then(|| format!("{change:?} does not count its own user"))
            }
        })
    }

    /// Does what docs/reference/webhooks.md requires of a receiver.
    fn accept(&mut self, event: Event, now: u64) {
        match event {
            Event::Changed(changes) => {
                for change in changes {
                    if let Some(listing) = &mut self.listing {
                        listing.named.insert(change.occupant.clone());
                    }
                    if self.latest.get(&change.occupant).is_none_or(|known| known.version < change.version) {
                        self.latest.insert(change.occupant.clone(), change);
                    }
                }
            }
            Event::Reset => self.listing = Some(Listing { reset_at: now, named: BTreeSet::new() }),
            Event::Synced => {
                let Some(listing) = self.listing.take() else { return };
                for change in self.latest.values_mut() {
                    change.is_present &= listing.named.contains(&change.occupant);
                }
                self.synced.push((listing, now));
            }
        }
    }

    /// How the receiver's state differs from the `expected` occupants, if it does.
    fn difference(&self, expected: &BTreeSet<Occupant>) -> Option<String> {
        if self.listing.is_some() || self.synced.is_empty() {
            return Some("the receiver still awaits room.synced".into());
        }
        let present = self.latest.values().filter(|change| change.is_present);
        let present: BTreeSet<Occupant> = present.map(|change| change.occupant.clone()).collect();
        if let Some(occupant) = present.symmetric_difference(expected).next() {
            let truth = if expected.contains(occupant) { "present" } else { "absent" };
            return Some(format!("{occupant} is {truth}, but the receiver has {:?}", self.latest.get(occupant)));
        }
        NAMED_ROOMS.into_iter().find_map(|room| {
            let changes = self.latest.values().filter(|change| change.occupant.room.as_str() == room);
            let current = changes.max_by_key(|change| change.version)?;
            let users = expected.iter().filter(|occupant| occupant.room.as_str() == room).count() as u64;
            (current.users != users).then(|| format!("{room} has {users} users, but its last change is {current:?}"))
        })
    }

    /// The exits that were sent, each with the period in which its home decided on it.
    fn exits(&self, clock_ahead_at: u64) -> impl Iterator<Item = (&Change, RangeInclusive<u64>)> {
        self.sent.values().filter(|(change, _)| !change.is_present).map(move |(change, sent_at)| {
            let at = change.at.saturating_sub(EPOCH_MS) * 1_000;
            (change, at.min(clock_ahead_at).min(*sent_at)..=*sent_at)
        })
    }

    /// The exits, sent or implied by `room.synced`, of users who were in their room.
    fn false_exits(&self, liveness: &Liveness, all: &[Occupant], clock_ahead_at: u64) -> Vec<Violation> {
        let sent = self.exits(clock_ahead_at).filter(|(change, during)| liveness.stayed(&change.occupant, during));
        let mut reasons: Vec<String> =
            sent.map(|(change, during)| format!("{change:?} was sent, but the user stayed in {during:?} µs")).collect();
        for (Listing { reset_at, named }, synced_at) in &self.synced {
            let during = *reset_at..=*synced_at;
            let missing = all.iter().filter(|it| !named.contains(*it) && liveness.stayed(it, &during));
            reasons.extend(missing.map(|it| format!("the listing in {during:?} µs lacks {it}, who stayed")));
        }
        reasons.into_iter().map(|reason| ("no-false-exit", reason)).collect()
    }
}

/// The webhooks of one start of a node, in a seed with a room webhook.
pub(super) fn webhooks(world: &Arc<World>, incarnation: &Arc<Incarnation>) -> Option<Webhooks> {
    world.room_receiver.as_ref()?;
    let settings = Webhook {
        name: "rooms".into(),
        url: String::new(),
        secret_file: PathBuf::new(),
        ca_file: None,
        users: None,
        events: vec![WebhookEvents::Rooms],
        rooms: NAMED_ROOMS.map(str::to_owned).into(),
    };
    let (world, incarnation) = (Arc::clone(world), Arc::clone(incarnation));
    let receiver = move |body: String| post(Arc::clone(&world), Arc::clone(&incarnation), body).boxed();
    Some(Webhooks::in_process(&settings, Arc::new(receiver)))
}

/// Posts a request from a node. Returns the status, or `None` for a timeout.
async fn post(world: Arc<World>, node: Arc<Incarnation>, body: String) -> Option<u16> {
    // The tasks of a dead or paused node go on, but reach nothing.
    let is_running = node.is_alive() && !node.is_asleep();
    let (status, takes_ms) = if is_running { receive(&world, node.number, &body) } else { (None, SLOW_MS) };
    sleep(Duration::from_millis(world.rng.within(takes_ms))).await;
    node.awake().await;
    status
}

/// Handles a request from node `n`. Returns the status, and how long the response takes.
fn receive(world: &World, n: u64, body: &str) -> (Option<u16>, Range<u64>) {
    let (Some(receiver), Some(event)) = (&world.room_receiver, Event::parse(body)) else {
        world.record_violation("room-events", format!("n{n} posts {body}"));
        return (Some(400), RESPONSE_MS);
    };
    let (mut receiver, now) = (lock(receiver), world.now());
    let (is_accepted, status, takes_ms) = match (!receiver.is_healthy).then(|| world.rng.within(0..100)) {
        Some(0..8) => (false, Some(500), RESPONSE_MS),
        Some(8..16) => (false, Some(503), RESPONSE_MS),
        Some(16..20) => (false, None, SLOW_MS),
        Some(20..26) => (true, None, SLOW_MS),
        Some(26..36) => (true, Some(204), SLOW_MS),
        _ => (true, Some(204), RESPONSE_MS),
    };
    world.note(format_args!("n{n} posts {body}, accepted: {is_accepted}, status: {status:?}"));
    if let Event::Changed(changes) = &event
        && let Some(reason) = receiver.observe(changes, now)
    {
        world.record_violation("room-events", reason);
    }
    if is_accepted {
        receiver.accept(event, now);
    }
    (status, takes_ms)
}

/// Ends the faults of the receiver. Returns how long it may take to catch up from now on.
pub(super) fn heal(world: &World) -> Duration {
    if let Some(receiver) = &world.room_receiver {
        lock(receiver).is_healthy = true;
    }
    // Delays double, less a jitter of up to half. So a sender's next one is at most about twice as long as it has been failing.
    CATCH_UP_MAX + Duration::from_micros(2 * world.now())
}

/// How the receiver's state differs from the rooms that clients are in, if it does.
pub(super) fn wrong_occupants(workload: &Workload) -> Option<String> {
    let receiver = workload.world.room_receiver.as_ref()?;
    let mut expected = BTreeSet::new();
    for view in views(&lock(&workload.clients)) {
        let rooms = view.rooms.keys().filter(|room| is_named(room));
        expected.extend(rooms.map(|room| Occupant { room: room.clone(), user: view.user.clone() }));
    }
    lock(receiver).difference(&expected)
}

/// Checks that no exit was false.
pub(super) fn check_exits(workload: &Workload) {
    let world = &workload.world;
    let Some(receiver) = &world.room_receiver else { return };
    let mut all = Vec::new();
    for room in workload.rooms.iter().filter(|room| is_named(room)) {
        all.extend(workload.users.iter().map(|user| Occupant { room: room.clone(), user: user.clone() }));
    }
    let (receiver, clock_ahead_at) = (lock(receiver), world.clock_ahead_at());
    for (check, reason) in receiver.false_exits(&lock(&workload.liveness), &all, clock_ahead_at) {
        world.record_violation(check, reason);
    }
    let exits = receiver.exits(clock_ahead_at).count() as u64;
    lock(&workload.counts).extend([("room_events", receiver.sent.len() as u64), ("room_exits", exits)]);
}
