//! The connection of a group member. It keeps the member online, watches the other members, follows every group that it may, and records
//! what it is shown.

use super::{
    GroupRecord, HeldViews, Presence, Presences, Record, Recorder, RosterFrame, RosterFrameKind,
    watcher::{AGAIN, PING_EVERY, SILENCE_MAX, WELCOME_MAX},
};
use crate::{
    clients::socket::{Delivered, Socket},
    servers::endpoints::Endpoints,
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};

/// The ids of requests. Each group's `follow` has its index plus `FOLLOW_ID`.
const WATCH_ID: usize = 0;
const PING_ID: usize = 1;
const FOLLOW_ID: usize = 2;

/// The presences in a JSON array.
pub(super) fn presences_in(array: &Value) -> Presences {
    let all = array.as_array().into_iter().flatten();
    all.filter_map(|presence| Some((presence["user"].as_str()?.to_owned(), Presence::of(presence)?))).collect()
}

/// One member's connections, one after the other.
#[derive(Debug)]
pub(super) struct GroupFollower {
    pub(super) recorder: Recorder,
    pub(super) endpoints: Endpoints,
    pub(super) user: String,
    /// The other members.
    pub(super) others: Vec<String>,
    pub(super) groups: &'static [&'static str],
    /// What the current connection holds.
    pub(super) held: watch::Sender<HeldViews>,
}

impl GroupFollower {
    /// Connects to the node at `place`, and resumes at the next one after each connection. Never returns.
    pub(super) async fn run(self, place: usize) {
        let (token, mut resume) = (self.endpoints.token(&self.user, "user"), String::new());
        for (connection, place) in (0..).zip(place..) {
            let (address, query) = (self.endpoints.address(place), format!("watch=none&device=web{resume}"));
            let mut pause = AGAIN;
            if let Ok(Ok(mut socket)) =
                timeout(WELCOME_MAX, self.endpoints.connect(&self.user, &address, &token, &query)).await
            {
                resume = socket.welcome["resume"].as_str().map_or_else(String::new, |token| format!("&resume={token}"));
                pause += self.serve(&mut socket, connection).await.unwrap_or_default();
                self.held.send_replace(HeldViews::default());
            }
            sleep(pause).await;
        }
    }

    /// Uses a connection until it ends. Returns how long the server asks the client to stay away, if it does.
    async fn serve(&self, socket: &mut Socket, connection: u32) -> Option<Duration> {
        socket.try_send(&json!({"type": "watch", "id": WATCH_ID, "users": self.others})).await.ok()?;
        let (mut heard, mut ticks, mut is_pinging) = (Instant::now(), interval(PING_EVERY), false);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while heard.elapsed() < SILENCE_MAX {
            tokio::select! {
                event = socket.next_patiently() => {
                    let Delivered::Frame(frame) = event else { return None };
                    heard = Instant::now();
                    match frame["type"].as_str() {
                        Some("goodbye") => return frame["after_ms"].as_u64().map(Duration::from_millis),
                        Some("error") if frame["id"] == WATCH_ID => return None,
                        Some("pong") => is_pinging = false,
                        _ => self.take(&frame, connection),
                    }
                }
                // The server responds in order, so no `follow` is pending after the pong.
                _ = ticks.tick() => if !std::mem::replace(&mut is_pinging, true) {
                    self.follow_and_ping(socket).await?;
                }
            }
        }
        None
    }

    /// Tries to follow each group that the connection does not follow. `None` if the connection is lost.
    async fn follow_and_ping(&self, socket: &mut Socket) -> Option<()> {
        for (id, group) in (FOLLOW_ID..).zip(self.groups) {
            let is_followed = self.held.borrow().rosters.contains_key(*group);
            if !is_followed {
                socket.try_send(&json!({"type": "follow", "id": id, "group": group})).await.ok()?;
            }
        }
        socket.try_send(&json!({"type": "ping", "id": PING_ID})).await.ok()
    }

    fn take(&self, frame: &Value, connection: u32) {
        let (viewer, at, presences) = (self.user.clone(), self.recorder.now(), presences_in(&frame["presences"]));
        let kind = match frame["type"].as_str() {
            Some("roster") if frame["id"].is_null() => RosterFrameKind::Roster,
            Some("roster") => RosterFrameKind::Followed,
            Some("group") => RosterFrameKind::Changes,
            Some("unfollowed") => RosterFrameKind::Unfollowed,
            Some("snapshot" | "presence") => {
                self.held.send_modify(|held| held.watches.extend(presences.clone()));
                return self.recorder.push(Record::Group(GroupRecord::Seen { viewer, at, presences }));
            }
            Some("error") if frame["code"] != "forbidden" && frame["code"] != "unavailable" => {
                return self.recorder.push(Record::Finding { what: format!("{viewer} received {frame}") });
            }
            _ => return,
        };
        let group = frame["group"].as_str().unwrap_or_default().to_owned();
        let gone = serde_json::from_value(frame["gone"].clone()).unwrap_or_default();
        let online = serde_json::from_value(frame["online"].clone()).unwrap_or_default();
        let frame = RosterFrame { viewer, connection, at, kind, group, presences, gone, online };
        self.held.send_modify(|held| {
            let mut roster = held.rosters.remove(&frame.group).unwrap_or_default();
            roster.retain(|user, _| kind == RosterFrameKind::Changes && !frame.gone.contains(user));
            roster.extend(frame.presences.clone());
            held.rosters.extend((kind != RosterFrameKind::Unfollowed).then(|| (frame.group.clone(), roster)));
        });
        self.recorder.push(Record::Group(GroupRecord::Frame(frame)));
    }
}
