//! A user who always has a connection in a room, and records what it is shown there. After each connection the user resumes at the next
//! node and joins again, as clients should.

use super::{
    Absence, Micros, RoomList, RoomSighting, RoomView,
    watcher::{AGAIN, WELCOME_MAX},
};
use crate::{
    clients::socket::{Delivered, Socket},
    frames::room_checker::RoomChecker,
    servers::endpoints::Endpoints,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, interval_at, sleep, timeout},
};

/// The field of a state that says when it was made, in microseconds of the run.
pub(super) const MADE_AT: &str = "at";

/// The time since `begun` in microseconds.
pub(super) fn micros_since(begun: Instant) -> Micros {
    Micros::try_from(begun.elapsed().as_micros()).unwrap_or(Micros::MAX)
}

/// What a member has been shown so far.
#[derive(Debug, Default)]
pub(super) struct MemberRecord {
    view: RoomView,
    checker: RoomChecker,
    /// The users of all members that the client holds, by member, also while it is not connected.
    shown: BTreeMap<String, String>,
    away_since: Option<Micros>,
    /// Whether the present connection is in the room.
    is_in: bool,
    /// Whether the user is lost for good.
    is_dead: bool,
    /// How long each change of a state took to get here.
    delays: Vec<Micros>,
}

/// A record that the member's task and its owner share.
pub(super) type SharedRecord = Arc<Mutex<MemberRecord>>;

pub(super) fn lock(record: &SharedRecord) -> MutexGuard<'_, MemberRecord> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MemberRecord {
    pub(super) fn new(watcher: &str, room: &str) -> Self {
        let view = RoomView { watcher: watcher.into(), room: room.into(), ..RoomView::default() };
        Self { view, ..Self::default() }
    }

    pub(super) fn is_dead(&self) -> bool {
        self.is_dead
    }

    /// How many members the client holds; `None` while it is not in the room.
    pub(super) fn held(&self) -> Option<usize> {
        self.is_in.then_some(self.shown.len())
    }

    /// Whether the client has exactly this list.
    pub(super) fn holds(&self, list: &RoomList) -> bool {
        let held = self.checker.held(&self.view.room).filter(|_| self.is_in);
        held.is_some_and(|held| held.total == list.total && held.members == list.members)
    }

    /// Takes how long each change took since the last call.
    pub(super) fn take_delays(&mut self) -> Vec<Micros> {
        std::mem::take(&mut self.delays)
    }

    /// Ends the record.
    pub(super) fn take_view(&mut self) -> RoomView {
        let held = self.checker.take_out(&self.view.room).filter(|_| self.is_in);
        self.view.list = held.map(|held| RoomList { members: held.members, total: held.total });
        if let Some(from) = self.away_since.take() {
            self.view.absences.push(Absence { from, to: Micros::MAX });
        }
        self.is_dead = true;
        std::mem::take(&mut self.view)
    }

    /// The user is lost for good.
    pub(super) fn dies(&mut self, at: Micros) {
        self.loses_connection(at);
        self.is_dead = true;
    }

    fn loses_connection(&mut self, at: Micros) {
        if !self.is_dead {
            self.away_since.get_or_insert(at);
            (self.checker, self.is_in) = (RoomChecker::default(), false);
        }
    }

    fn take(&mut self, at: Micros, frame: &Value) {
        let kind = frame["type"].as_str().unwrap_or_default();
        if self.is_dead || !matches!(kind, "members" | "room" | "removed") {
            return;
        }
        self.view.frames += 1;
        if let Err(broken) = self.checker.take(frame) {
            self.view.broken.push(broken);
        }
        let entries = |name: &str| frame[name].as_array().into_iter().flatten();
        if kind == "room" {
            for member in entries("left").filter_map(Value::as_str) {
                if let Some(user) = self.shown.remove(member) {
                    self.sees(at, member, &user, false);
                }
            }
            for joined in entries("joined") {
                let [member, user] = ["member", "user"].map(|name| joined[name].as_str().unwrap_or_default());
                self.shown.insert(member.into(), user.into());
                self.sees(at, member, user, true);
            }
            let made = entries("changed").filter_map(|changed| changed["state"][MADE_AT].as_u64());
            self.delays.extend(made.map(|made| at.saturating_sub(made)));
        } else if frame["more"] == false {
            self.has_list(at);
        }
    }

    fn sees(&mut self, at: Micros, member: &str, user: &str, is_there: bool) {
        self.view.sightings.push(RoomSighting { at, member: member.into(), user: user.into(), is_there });
    }

    /// The client has a complete list. What differs from the one before came or went meanwhile.
    fn has_list(&mut self, at: Micros) {
        let members = self.checker.held(&self.view.room).into_iter().flat_map(|held| &held.members);
        let user = |shown: &Value| shown["user"].as_str().unwrap_or_default().to_owned();
        let now: BTreeMap<String, String> = members.map(|(member, shown)| (member.clone(), user(shown))).collect();
        let before = std::mem::take(&mut self.shown);
        for (member, user) in before.iter().filter(|(member, _)| !now.contains_key(*member)) {
            self.sees(at, member, user, false);
        }
        for (member, user) in now.iter().filter(|(member, _)| !before.contains_key(*member)) {
            self.sees(at, member, user, true);
        }
        (self.shown, self.is_in) = (now, true);
        if let Some(from) = self.away_since.take() {
            self.view.absences.push(Absence { from, to: at });
        }
    }
}

/// The task that keeps a member connected.
#[derive(Debug)]
pub(super) struct MemberTask {
    pub(super) begun: Instant,
    pub(super) endpoints: Endpoints,
    pub(super) user: String,
    pub(super) room: String,
    /// The node that the user connects to next.
    pub(super) place: usize,
    /// The address to use instead, such as that of a proxy.
    pub(super) via: Option<String>,
    pub(super) ping_every: Duration,
    pub(super) silence_max: Duration,
    /// The latest state of the member.
    pub(super) states: watch::Receiver<Value>,
    pub(super) record: SharedRecord,
}

impl MemberTask {
    /// Stays in the room, over as many connections as needed, until the task is ended.
    pub(super) async fn live(mut self) {
        let token = self.endpoints.room_token(&self.user);
        let mut resume = String::new();
        loop {
            let address = self.via.clone().unwrap_or_else(|| self.endpoints.address(self.place));
            let query = format!("watch=none&device=web{resume}");
            let mut pause = AGAIN;
            if let Ok(Ok(mut socket)) = timeout(WELCOME_MAX, Socket::try_connect(&address, &token, &query)).await {
                resume = socket.welcome["resume"].as_str().map_or_else(String::new, |token| format!("&resume={token}"));
                let lost_at = self.stay(&mut socket, &mut pause).await;
                lock(&self.record).loses_connection(lost_at);
            }
            self.place += 1;
            sleep(pause).await;
        }
    }

    /// Joins the room and reads until the connection ends. Returns when it was lost, and sets how long the server asks to stay away.
    async fn stay(&mut self, socket: &mut Socket, pause: &mut Duration) -> Micros {
        let mut heard = Instant::now();
        let mut ticks = interval_at(heard + self.ping_every, self.ping_every);
        let mut is_open = self.tell(socket).await;
        while is_open {
            tokio::select! {
                event = socket.next_patiently() => match event {
                    Delivered::Closed(_) => is_open = false,
                    Delivered::Frame(frame) => {
                        heard = Instant::now();
                        match frame["type"].as_str() {
                            Some("goodbye") => {
                                *pause = AGAIN.max(Duration::from_millis(frame["after_ms"].as_u64().unwrap_or(0)));
                            }
                            Some("error") => is_open = self.tries_again(socket, &frame).await,
                            _ => lock(&self.record).take(micros_since(self.begun), &frame),
                        }
                    }
                },
                changed = self.states.changed() => is_open = changed.is_ok() && self.tell(socket).await,
                _ = ticks.tick() => {
                    if heard.elapsed() > self.silence_max {
                        return micros_since(self.begun).saturating_sub(micros_since(heard));
                    }
                    is_open = socket.try_send(&json!({"type": "ping"})).await.is_ok();
                }
            }
        }
        micros_since(self.begun)
    }

    /// Sends the latest state, and joins with it if the connection is not in the room yet. Returns `false` if the connection is lost.
    async fn tell(&mut self, socket: &mut Socket) -> bool {
        let kind = if lock(&self.record).is_in { "state" } else { "join" };
        let state = self.states.borrow_and_update().clone();
        socket.try_send(&json!({"type": kind, "id": 1, "room": self.room, "state": state})).await.is_ok()
    }

    /// Repeats what the server could not do just now. Any other error breaks a guarantee.
    async fn tries_again(&mut self, socket: &mut Socket, error: &Value) -> bool {
        if error["code"] != "unavailable" {
            lock(&self.record).view.broken.push(error.to_string());
        }
        sleep(AGAIN).await;
        self.tell(socket).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(user: &str) -> Value {
        json!({"member": format!("m-{user}"), "user": user, "device": "web", "state": {}, "since": 1})
    }

    fn members(users: &[&str]) -> Value {
        let all: Vec<Value> = users.iter().map(|user| member(user)).collect();
        json!({"type": "members", "id": 1, "room": "r", "me": null, "members": all, "total": all.len(), "more": false})
    }

    #[test]
    fn joins_and_leaves_are_recorded_including_those_during_a_disconnect() {
        let mut record = MemberRecord::new("alice", "r");
        record.take(1, &members(&["alice", "bob"]));
        let (joined, changed) = (member("carol"), json!({"member": "m-alice", "state": {"at": 1}}));
        let mut change = json!({"type": "room", "room": "r", "left": ["m-bob"], "total": 2});
        (change["joined"], change["changed"]) = (json!([joined]), json!([changed]));
        record.take(3, &change);
        assert_eq!((record.held(), record.take_delays()), (Some(2), vec![2]));
        record.loses_connection(4);
        assert_eq!(record.held(), None);
        record.take(6, &members(&["alice", "dave"]));
        let view = record.take_view();
        let seen: Vec<(Micros, &str, bool)> =
            view.sightings.iter().map(|s| (s.at, s.user.as_str(), s.is_there)).collect();
        let before = [(1, "alice", true), (1, "bob", true), (3, "bob", false), (3, "carol", true)];
        assert_eq!(seen, [&before[..], &[(6, "carol", false), (6, "dave", true)]].concat());
        assert_eq!((view.absences, view.broken), (vec![Absence { from: 4, to: 6 }], Vec::new()));
        assert_eq!(view.list.map(|list| list.total), Some(2));
    }
}
