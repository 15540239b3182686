//! A client while it has a connection: it restores its watches, rooms and rosters, takes deliveries, and performs random operations.

mod groups;

use super::{
    gateway,
    socket_client::SocketClient,
    view::{RoomView, View, members_of},
    watch::Watch,
    workload::{ClientState, Server, Workload},
};
use crate::lock;
use rollcall_api::{
    rooms::RoomEntry,
    service::{Connection, Delivery, GoodbyeReason, ServiceError},
    wire::EncodedPresence,
};
use rollcall_presence::{MemberId, Meta, RoomId, SessionId, UserId, occupancy::Occupant};
use std::{
    collections::BTreeSet,
    future::poll_fn,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::{Instant, sleep_until, timeout};

/// The pause between two operations, ms.
const OPERATION_MS: Range<u64> = 100..1_200;
/// How long a client waits for a node that is silent, as the WebSocket reference recommends.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The percentage of clients that disappear together with their node.
const DISAPPEAR_PERCENT: u64 = 30;
/// The percentage of operations that concern a group, in a seed with groups.
const GROUP_PERCENT: u64 = 12;

/// Why a connection ends.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ending {
    /// The client closes its session.
    Closed,
    /// The connection breaks, and the client resumes.
    Lost,
    /// The connection breaks, and the client never resumes.
    Disappeared,
    Goodbye(GoodbyeReason),
}

pub(super) struct OpenConnection<'a> {
    client: &'a mut SocketClient,
    workload: Arc<Workload>,
    server: &'a Server,
    session: &'a SessionId,
    connection: &'a mut dyn Connection,
    opened_at: u64,
    /// The users that it has yet to watch.
    unwatched: BTreeSet<UserId>,
    /// The rooms that it has yet to join, or in which its state is uncertain.
    unjoined: BTreeSet<RoomId>,
    /// When it begins to join them, µs.
    joins_at: u64,
}

impl<'a> OpenConnection<'a> {
    pub(super) fn new(
        client: &'a mut SocketClient,
        server: &'a Server,
        session: &'a SessionId,
        connection: &'a mut dyn Connection,
    ) -> Self {
        let workload = Arc::clone(&client.workload);
        let unwatched = workload.users.iter().filter(|user| !client.follows_contacts && **user != client.user);
        let (unwatched, unjoined) = (unwatched.cloned().collect(), client.rooms.keys().cloned().collect());
        let has_resumed = client.gateway.as_ref().map_or(client.rejoins, |gateway| gateway.resumed);
        let joins_at = if has_resumed { gateway::draw_rejoin(&workload, client.gateway.is_some()) } else { 0 };
        Self {
            opened_at: workload.world.now(),
            joins_at,
            client,
            workload,
            server,
            session,
            connection,
            unwatched,
            unjoined,
        }
    }

    /// Uses the connection until it ends.
    pub(super) async fn serve(mut self) -> Ending {
        let (workload, incarnation) = (Arc::clone(&self.workload), Arc::clone(&self.server.incarnation));
        if self.client.follows_contacts {
            let Some(Ok(snapshot)) = self.server.call(self.connection.contacts_snapshot()).await else {
                return Ending::Lost;
            };
            self.show(snapshot);
        }
        let mut next_operation = Instant::now();
        loop {
            if timeout(SILENCE_MAX, incarnation.awake()).await.is_err() || !incarnation.is_alive() {
                return if workload.world.rng.percent(DISAPPEAR_PERCENT) { Ending::Disappeared } else { Ending::Lost };
            }
            let ending = tokio::select! {
                biased;
                () = incarnation.ended() => None,
                delivery = poll_fn(|cx| self.poll_delivery(cx)) => self.take(delivery),
                () = sleep_until(next_operation) => {
                    let ending = if self.restore().await && !workload.is_quiet() { self.operate().await } else { None };
                    next_operation = Instant::now() + Duration::from_millis(workload.world.rng.within(OPERATION_MS));
                    ending
                }
            };
            if let Some(ending) = ending {
                return ending;
            }
        }
    }

    fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Delivery> {
        match self.client.gateway.as_mut().map(|gateway| gateway.lease.poll_goodbye(cx)) {
            Some(Poll::Ready((reason, after_ms))) => Poll::Ready(Delivery::Goodbye { reason, after_ms }),
            _ => self.connection.poll_delivery(cx),
        }
    }

    fn view<T>(&self, change: impl FnOnce(&mut View) -> T) -> T {
        match lock(&self.workload.clients).get_mut(&self.client.number) {
            Some(ClientState::Connected(view)) => change(view),
            _ => unreachable!("the client is connected"),
        }
    }

    fn note(&self, what: std::fmt::Arguments<'_>) {
        self.workload.world.note(format_args!("c{} {what}", self.client.number));
    }

    fn take(&self, delivery: Delivery) -> Option<Ending> {
        let (world, user) = (&self.workload.world, &self.client.user);
        match delivery {
            Delivery::Presences(presences) => self.show(presences),
            Delivery::Unwatched(users) => {
                self.note(format_args!("no longer watches {users:?}"));
                self.view(|view| view.watches.retain(|user, _| !users.contains(user)));
            }
            Delivery::RoomList(list) => {
                self.note(format_args!("gets the list of {}: {:?}", list.room, members_of(&list.members)));
                match self.view(|view| view.rooms.get_mut(&list.room).map(|room| room.replace(&list))) {
                    Some(gone) => self.departed(gone),
                    None => world.record_violation("room-lists", format!("{user} is not in {}", list.room)),
                }
            }
            Delivery::RoomChanges(changes) => {
                let (room, joined, changed) =
                    (&changes.room, members_of(&changes.joined), members_of(&changes.changed));
                let text = format!("{room}: joined {joined:?}, changed {changed:?}, left {:?}", changes.left);
                self.note(format_args!("gets changes of {text}"));
                self.workload.count("room_changes");
                if !self.view(|view| view.rooms.get_mut(room).is_some_and(|room| room.apply(&changes))) {
                    world.record_violation("room-lists", format!("changes do not fit the list of {user} in {text}"));
                }
                self.departed(changes.left.clone());
            }
            Delivery::RoomRemoved(room) => {
                world.record_violation("members-stay", format!("{user} was removed from {room}"))
            }
            Delivery::Roster(list) => self.take_roster(&list),
            Delivery::RosterChanges(changes) => self.take_roster_changes(&changes),
            Delivery::Unfollowed(group) => self.take_unfollowed(&group),
            Delivery::ManualStatus(_) | Delivery::Dnd(_) | Delivery::Contacts(_) => {}
            Delivery::Goodbye { reason, .. } => return Some(Ending::Goodbye(reason)),
        }
        None
    }

    fn show(&self, presences: Vec<Arc<EncodedPresence>>) {
        for presence in presences {
            self.note(format_args!("is shown {}", presence.json));
            self.workload.count("presences");
            self.view(|view| {
                if view.follows_contacts {
                    view.watches.entry(presence.user.clone()).or_insert_with(|| Watch::new(self.opened_at, None));
                }
                self.workload.check(&view.user, |sighting| match view.watches.get_mut(&presence.user) {
                    Some(watch) => watch.show(sighting, presence),
                    None => {
                        Some(("watchers-converge", format!("{} does not watch {}", sighting.viewer, presence.user)))
                    }
                });
            });
        }
    }

    fn departed(&self, members: Vec<MemberId>) {
        let (mut liveness, now) = (lock(&self.workload.liveness), self.workload.world.now());
        members.into_iter().for_each(|member| liveness.departed(member, &self.client.user, now));
    }

    /// Requests the watches, rooms and rosters that are missing. Returns whether the connection has all watches and rooms now.
    async fn restore(&mut self) -> bool {
        if !self.unwatched.is_empty() {
            self.watch().await;
        }
        let is_waiting = self.workload.world.now() < self.joins_at;
        for room in self.unjoined.clone().into_iter().filter(|_| !is_waiting) {
            self.join(room).await;
        }
        self.follow_groups().await;
        let is_complete = self.unwatched.is_empty() && self.unjoined.is_empty();
        if let Some(gateway) =
            self.client.gateway.as_mut().filter(|gateway| is_complete && gateway.unsynced_for.is_some())
            && self.server.call(gateway.streams.mark_synced()).await == Some(Ok(()))
        {
            gateway.unsynced_for = None;
        }
        self.view(|view| view.is_complete = is_complete || (is_waiting && self.unwatched.is_empty()));
        is_complete
    }

    async fn watch(&mut self) {
        let (began, known) = (self.workload.world.now(), std::mem::take(&mut self.client.known));
        let with_version = |user: &UserId| (user.clone(), known.get(user).map(|presence| presence.version));
        let users: Vec<_> = self.unwatched.iter().map(with_version).collect();
        self.note(format_args!("watches {users:?}"));
        let Some(Ok(snapshot)) = self.server.call(self.connection.watch(users)).await else { return };
        for user in std::mem::take(&mut self.unwatched) {
            let watch = Watch::new(began, known.get(&user).cloned());
            self.view(|view| view.watches.insert(user, watch));
        }
        self.show(snapshot);
    }

    async fn join(&mut self, id: RoomId) {
        let Some(state) = self.client.rooms.get(&id).cloned() else { return };
        let (sent, entry) = (self.workload.world.now(), RoomEntry { state: state.clone(), is_listed: true });
        let resumes = self.client.rejoins && self.client.gateway.is_none();
        let joining = async {
            if resumes {
                match self.connection.rejoin_room(id.clone(), Some(entry.clone())).await {
                    Err(ServiceError::Conflict(_)) => {}
                    result => return result.inspect(|_| self.workload.count("rejoins")),
                }
            }
            self.connection.join_room(id.clone(), Some(entry)).await
        };
        let list = match self.server.call(joining).await {
            Some(Ok(list)) => list,
            failure => return self.note(format_args!("cannot join {id}: {failure:?}")),
        };
        let members = members_of(&list.members);
        self.note(format_args!("joins {id} as {:?}: {members:?}", list.me));
        let Some(me) = list.me.clone() else {
            return self
                .workload
                .world
                .record_violation("room-lists", format!("{} is not listed in {id}", self.client.user));
        };
        let occupant = Occupant { room: id.clone(), user: self.client.user.clone() };
        lock(&self.workload.liveness).joined(&me, occupant, self.session, sent, self.workload.world.now());
        self.unjoined.remove(&id);
        let room = RoomView { me, state, members, total: list.total };
        if let Some(mut before) = self.view(|view| view.rooms.insert(id, room)) {
            self.departed(before.replace(&list));
        }
    }

    /// Performs a random operation.
    async fn operate(&mut self) -> Option<Ending> {
        let (workload, user) = (Arc::clone(&self.workload), self.client.user.clone());
        let world = Arc::clone(&workload.world);
        if workload.is_overloaded.load(Ordering::SeqCst) {
            return Some(Ending::Lost);
        }
        if world.has_groups && world.rng.percent(GROUP_PERCENT) {
            self.use_group().await;
            return None;
        }
        let (subject, room) = (world.rng.one(&workload.changing_subjects(&user))?, world.rng.one(&workload.rooms)?);
        match world.rng.within(0..100) {
            0..2 => return Some(Ending::Lost),
            2 => return Some(if world.rng.percent(50) { Ending::Closed } else { Ending::Disappeared }),
            3..25 if !self.client.follows_contacts => self.watch_during_revocation(subject).await,
            3..35 => {
                let is_allowed = world.rng.percent(50);
                tokio::spawn(async move { workload.set_permission(&user, &subject, is_allowed).await });
            }
            35..52 => self.use_room(room).await,
            52..65 => {
                let others: Vec<UserId> = workload.users.iter().filter(|other| **other != user).cloned().collect();
                let (server, subject) = (self.server.clone(), world.rng.one(&others)?);
                tokio::spawn(async move { workload.read(&server, &user, &subject).await });
            }
            _ => drop(tokio::spawn(async move { workload.write_status(&user).await })),
        }
        None
    }

    /// Watches `subject` anew while the permission is revoked, so that the revocation may overtake the response.
    async fn watch_during_revocation(&mut self, subject: UserId) {
        let (workload, user) = (Arc::clone(&self.workload), self.client.user.clone());
        self.server.call(self.connection.unwatch(vec![subject.clone()])).await;
        self.view(|view| {
            view.watches.remove(&subject);
            view.is_complete = false;
        });
        self.unwatched.insert(subject.clone());
        workload.set_permission(&user, &subject, true).await;
        tokio::spawn(async move { workload.set_permission(&user, &subject, false).await });
        self.watch().await;
    }

    /// Joins the room, leaves it, or changes the member's state.
    async fn use_room(&mut self, id: RoomId) {
        let workload = Arc::clone(&self.workload);
        let state =
            Meta::from_compact_json(format!("{{\"n\":{}}}", workload.unique()), 100).unwrap_or_else(Meta::empty);
        self.view(|view| view.is_complete = false);
        if self.client.rooms.insert(id.clone(), state.clone()).is_none() {
            self.unjoined.insert(id.clone());
            self.join(id).await;
        } else if workload.world.rng.percent(25) {
            self.note(format_args!("leaves {id}"));
            self.client.rooms.remove(&id);
            if let Some(room) = self.view(|view| view.rooms.remove(&id)) {
                lock(&workload.liveness).release_member(&room.me, workload.world.now());
            }
            self.server.call(self.connection.leave_room(&id)).await;
        } else if self.server.call(self.connection.set_room_state(&id, state.clone())).await == Some(Ok(())) {
            self.view(|view| view.rooms.get_mut(&id).map(|room| room.state = state));
        } else {
            self.unjoined.insert(id);
        }
    }
}
