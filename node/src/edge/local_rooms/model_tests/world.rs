//! Nodes with the real state machine, the real pure half of a room's home, and a network that the test controls.
//!
//! A request can be lost, lose its response, arrive after its sender has given up, or arrive twice. Responses and pushed updates arrive in
//! any order. The users' home is a table.

use crate::{
    base::limits::HOME_DEADLINE_MS,
    edge::{
        local_rooms::{
            events::{
                Call, Client, Effect, Event, KnownUser, MemberKey, Operation, Outcome, Place, Purpose, Request, Review,
                Suspicion,
            },
            partition::PartitionMembers,
        },
        outboxes::outbox::Outbox,
    },
    home::rooms::{Moment, PartitionRooms, RoomUpdates},
    wire::{
        announcement::HeldSession,
        error::HomeError,
        leader_term::LeaderTerm,
        room::{RoomMember, RoomReply, RoomRequest},
        user_state::{ShownSession, UserSnapshot},
    },
};
use rollcall_presence::{
    Device, MemberId, Meta, NodeInstance, NodeName, RoomId, SessionId, UserId, Viewer, room_removals::RoomRemovals,
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::oneshot;

pub(super) const NODES: usize = 3;
pub(super) const USERS: usize = 3;
pub(super) const GRACE_MS: u64 = 15_000;

pub(super) fn room() -> RoomId {
    RoomId::new("r").unwrap()
}

pub(super) fn user_id(user: usize) -> UserId {
    UserId::new(&format!("u{user}")).unwrap()
}

pub(super) fn instance(node: usize) -> NodeInstance {
    NodeInstance { node: NodeName::new(&format!("n{node}")).unwrap(), generation: 1 }
}

/// What happens to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Arrives,
    Lost,
    LosesResponse,
    Late,
    Repeated,
}

pub(super) enum Message {
    Call(Call),
    Event(Event<'static>),
    /// A push from a home. Its node notices a loss, and announces again.
    Push(Event<'static>),
    /// A request whose response nobody waits for anymore, and the time by which it arrives.
    Stray(RoomRequest, u64),
}

#[derive(Debug, Default)]
pub(super) struct User {
    pub(super) session: Option<HeldSession>,
    pub(super) is_invisible: bool,
    /// The number of the stored removal.
    pub(super) removal: Option<u64>,
    /// Counts what may change or end the user's membership.
    pub(super) changes: u64,
}

pub(super) struct Connection {
    pub(super) node: usize,
    pub(super) user: usize,
    pub(super) client: Client,
    pub(super) is_open: bool,
    /// What the client shows, while it believes that it is in the room.
    pub(super) view: Option<View>,
    pub(super) is_marked: bool,
    /// The requests without a response, each with the user's `changes` when it was made.
    pub(super) waiting: Vec<(Request, u64, oneshot::Receiver<Outcome>)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct View {
    pub(super) members: BTreeMap<MemberId, Meta>,
    pub(super) total: u64,
}

pub(super) struct Node {
    pub(super) members: PartitionMembers,
    pub(super) places: BTreeMap<u64, Place>,
    pub(super) announcing: Option<oneshot::Receiver<Outcome>>,
    pub(super) must_announce: bool,
    /// It was declared dead, and does nothing.
    pub(super) is_paused: bool,
    /// It has returned, and has not announced since.
    pub(super) was_absent: bool,
    reports_in_flight: usize,
}

pub(super) struct World {
    pub(super) now: u64,
    pub(super) nodes: Vec<Node>,
    pub(super) users: Vec<User>,
    pub(super) revision: u64,
    /// By their number.
    pub(super) connections: Vec<Connection>,
    pub(super) home: PartitionRooms,
    pub(super) leader_term: LeaderTerm,
    /// Each with the node that has sent the call, or that the event is for.
    pub(super) network: Vec<(usize, Message)>,
}

impl World {
    pub(super) fn new() -> Self {
        let node = |at| Node {
            members: PartitionMembers::new(instance(at)),
            places: BTreeMap::new(),
            announcing: None,
            must_announce: true,
            is_paused: false,
            was_absent: false,
            reports_in_flight: 0,
        };
        let leader_term = LeaderTerm { instance: instance(0), term: 1, number: 1 };
        let mut world = Self {
            now: 1,
            nodes: (0..NODES).map(node).collect(),
            users: (0..USERS).map(|_| User::default()).collect(),
            revision: 1,
            connections: Vec::new(),
            home: PartitionRooms::begin(leader_term.clone(), u64::MAX),
            leader_term,
            network: Vec::new(),
        };
        (0..NODES).for_each(|node| world.announce(node));
        world.flush();
        world
    }

    /// Opens a connection that starts or resumes the session of a user, and returns its number.
    pub(super) fn connect(&mut self, node: usize, user: usize) -> usize {
        let number = self.connections.len();
        let new = || HeldSession { id: SessionId::new(&format!("s{number}")).unwrap(), attachment: 0 };
        let session = self.users[user].session.get_or_insert_with(new);
        session.attachment += 1;
        let outbox = Outbox::new(Viewer { user: user_id(user), service: false });
        let client = Client { user: user_id(user), session: Some(session.clone()), outbox };
        let (view, is_marked, waiting) = Default::default();
        self.connections.push(Connection { node, user, client, is_open: true, view, is_marked, waiting });
        self.commit(user);
        number
    }

    pub(super) fn request(&mut self, number: usize, request: Request) {
        let connection = &mut self.connections[number];
        let (responder, response) = oneshot::channel();
        let was_absent = self.nodes[connection.node].was_absent && !matches!(request, Request::Exit(_));
        let suspicion = if was_absent { Suspicion::Absence } else { Suspicion::Nothing };
        let client = matches!(request, Request::Join { .. } | Request::Leave).then(|| connection.client.clone());
        connection.waiting.push((request.clone(), self.users[connection.user].changes, response));
        let (node, operation) = (connection.node, Operation { request, suspicion, responder: Some(responder) });
        self.on(node, Event::Request(MemberKey(room(), number as u64), client, operation));
    }

    pub(super) fn on(&mut self, at: usize, event: Event<'_>) {
        let node = &mut self.nodes[at];
        node.reports_in_flight -= usize::from(matches!(event, Event::Response(Purpose::Report(_), _)));
        for effect in node.members.on(event, self.now) {
            let mut connection = |outbox: &Arc<Outbox>, change: fn(&mut Connection)| {
                self.connections.iter_mut().filter(|it| Arc::ptr_eq(&it.client.outbox, outbox)).for_each(change);
            };
            match effect {
                Effect::Call(call) => {
                    node.reports_in_flight += usize::from(matches!(call, Call::Home(Purpose::Report(_), _)));
                    if matches!(call, Call::Prepare(_) | Call::Home(Purpose::Announcement(_), _)) {
                        assert_eq!(node.reports_in_flight, 0, "an announcement overlaps with a report");
                    }
                    self.network.push((at, Message::Call(call)));
                }
                Effect::Respond(responder, outcome) => drop(responder.send(outcome)),
                Effect::Mark(_, outboxes) => outboxes.iter().for_each(|it| connection(it, |it| it.is_marked = true)),
                Effect::NotifyRemoved(_, outbox) => connection(&outbox, |it| it.view = None),
                Effect::CancelRemoved(..) => {}
                Effect::Index(key, Place::Gone) => drop(node.places.remove(&key.1)),
                Effect::Index(key, place @ Place::Joining(_)) => drop(node.places.entry(key.1).or_insert(place)),
                Effect::Index(key, place) => drop(node.places.entry(key.1).and_modify(|it| *it = place)),
            }
        }
        if let Some(outcome) = node.announcing.as_mut().and_then(|response| response.try_recv().ok()) {
            (node.announcing, node.was_absent) = (None, node.was_absent && outcome.is_err());
            node.must_announce |= outcome.is_err();
            (0..USERS).for_each(|user| self.push_user(at, user));
        }
    }

    pub(super) fn announce(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.announcing.is_none() && !node.is_paused {
            let (responder, response) = oneshot::channel();
            (node.announcing, node.must_announce) = (Some(response), false);
            self.on(at, Event::Announce(self.leader_term.clone(), responder));
        }
    }

    pub(super) fn known(&self, user: usize) -> KnownUser {
        let User { session, is_invisible, removal, .. } = &self.users[user];
        let shown = |it: &HeldSession| ShownSession { id: it.id.clone(), device: Device::new("web").unwrap() };
        let removals = session.iter().zip(*removal).map(|(session, number)| {
            let mut stored = RoomRemovals::default();
            (0..number).for_each(|_| stored.add(&room()));
            (session.id.clone(), stored)
        });
        let (sessions, removals) = (session.iter().map(shown).collect(), removals.collect());
        let snapshot = Arc::new(UserSnapshot { is_invisible: *is_invisible, sessions, removals });
        KnownUser { revision: self.revision, snapshot }
    }

    /// The users' home has committed a change of `user`.
    pub(super) fn commit(&mut self, user: usize) {
        self.revision += 1;
        self.users[user].changes += 1;
        (0..NODES).for_each(|node| self.push_user(node, user));
    }

    fn push_user(&mut self, node: usize, user: usize) {
        for &number in self.nodes[node].places.keys().filter(|it| self.connections[**it as usize].user == user) {
            self.network.push((node, Message::Push(Event::UserChanged(MemberKey(room(), number), self.known(user)))));
        }
    }

    fn read(&self, id: &UserId) -> (usize, KnownUser) {
        let user = (0..USERS).find(|user| user_id(*user) == *id).unwrap();
        (user, self.known(user))
    }

    fn is_superseded(&self, user: &UserId, held: &HeldSession) -> bool {
        self.users[self.read(user).0].session.as_ref() != Some(held)
    }

    /// Lets the room's home act, and pushes its updates.
    pub(super) fn at_home<R>(
        &mut self,
        act: impl FnOnce(&mut PartitionRooms, Moment, &[NodeInstance], &mut RoomUpdates) -> R,
    ) -> R {
        let live = Vec::from_iter((0..NODES).filter(|node| !self.nodes[*node].is_paused).map(instance));
        let (now, mut updates) = (Moment { unix_ms: 1_000_000 + self.now, monotonic_ms: self.now }, RoomUpdates::new());
        let result = act(&mut self.home, now, &live, &mut updates);
        let elapsed = |since, _: crate::time::grace_clock::Holder<'_>| now.monotonic_ms.saturating_sub(since);
        self.home.check_nodes(now, GRACE_MS, || live.clone(), |node| live.contains(node), &elapsed, &mut updates);
        self.home.send_totals(now, &mut updates);
        for (targets, update) in updates {
            let nodes = (0..NODES).filter(|node| targets.contains(&instance(*node)));
            self.network.extend(nodes.map(|node| (node, Message::Push(Event::Update(update.clone())))));
        }
        result
    }

    pub(super) fn serve(&mut self, request: RoomRequest) -> RoomReply {
        self.at_home(|home, now, live, updates| home.serve(request, now, 100, |node| !live.contains(node), updates))
    }

    /// The total and the members that a backend reads. `None` while the home is not ready.
    pub(super) fn listed(&mut self) -> Option<(u64, Vec<RoomMember>)> {
        self.at_home(|home, _, _, _| home.is_ready().then(|| (home.total(&room()), home.page(&room(), None, 100))))
    }

    /// Handles the message at this position, unless its node is paused. A request that has left that node still arrives.
    pub(super) fn deliver(&mut self, position: usize, fate: Fate) {
        let (node, message) = self.network.remove(position);
        match message {
            Message::Stray(request, _) => drop(self.serve(request)),
            Message::Push(_) if fate == Fate::Lost || self.nodes[node].is_paused => {
                self.nodes[node].must_announce = true
            }
            message if self.nodes[node].is_paused => self.network.push((node, message)),
            Message::Push(Event::Update(update)) if fate == Fate::Repeated => {
                self.network.push((node, Message::Push(Event::Update(update.clone()))));
                self.on(node, Event::Update(update));
            }
            Message::Push(event) | Message::Event(event) => self.on(node, event),
            Message::Call(call) => {
                let response = self.execute(node, call, fate);
                self.network.extend(response.map(|event| (node, Message::Event(event))));
            }
        }
    }

    /// Delivers all messages of the nodes that run, and those that follow from them, as far as no time has to pass.
    pub(super) fn flush(&mut self) {
        let is_due = |world: &Self, (node, message): &(usize, Message)| match message {
            Message::Call(Call::ResendAfter(..)) | Message::Stray(..) => false,
            Message::Call(_) | Message::Event(_) => !world.nodes[*node].is_paused,
            Message::Push(_) => true,
        };
        for _ in 0..10_000 {
            let Some(position) = self.network.iter().position(|it| is_due(self, it)) else { return };
            self.deliver(position, Fate::Arrives);
        }
        panic!("messages keep causing messages");
    }

    fn execute(&mut self, node: usize, call: Call, fate: Fate) -> Option<Event<'static>> {
        let responds = matches!(fate, Fate::Arrives | Fate::Repeated);
        Some(match call {
            Call::Home(purpose, request) => {
                // `Forget` has no order. It relies on the link, which delivers requests once and in order.
                if matches!(fate, Fate::Late | Fate::Repeated) && !matches!(purpose, Purpose::Forget) {
                    self.network.push((node, Message::Stray(request.clone(), self.now + HOME_DEADLINE_MS)));
                }
                let reply = (!matches!(fate, Fate::Lost | Fate::Late)).then(|| self.serve(request));
                Event::Response(purpose, reply.filter(|_| responds).ok_or(HomeError::OutcomeUnknown))
            }
            Call::Prepare(number) => Event::Response(Purpose::Announcement(number), Ok(RoomReply::Done)),
            Call::ResendAfter(_, report) => Event::Resend(report),
            Call::CheckSession(key, user, held) => {
                Event::SessionChecked(key, responds && self.is_superseded(&user, &held))
            }
            Call::ReadUser(key, user) => {
                Event::UserRead(key, responds.then(|| self.read(&user).1).ok_or(HomeError::NoHome))
            }
            Call::ClearRemoval(key, id, _, number) => {
                let (user, _) = self.read(&id);
                if fate != Fate::Lost && self.users[user].removal.take_if(|stored| *stored == number).is_some() {
                    self.commit(user);
                }
                Event::UserRead(key, responds.then(|| self.known(user)).ok_or(HomeError::OutcomeUnknown))
            }
            Call::Review(reviewer, _, _) if !responds => Event::Reviewed(reviewer, Review::default()),
            Call::Review(reviewer, users, sessions) => {
                users.iter().for_each(|user| self.push_user(node, self.read(user).0));
                let superseded = sessions.into_iter().filter(|(user, held)| self.is_superseded(user, held));
                let superseded = superseded.map(|(_, held)| held).collect();
                let users = users.into_iter().map(|user| (user.clone(), self.read(&user).1)).collect();
                Event::Reviewed(reviewer, Review { users, superseded })
            }
            Call::BroadcastMoved(id, session) => {
                let moved = || Message::Event(Event::SessionMoved(id.clone(), session.clone(), instance(node)));
                self.network
                    .extend((0..NODES).filter(|other| responds && *other != node).map(|other| (other, moved())));
                return None;
            }
            Call::AnnounceSoon => {
                self.nodes[node].must_announce = true;
                return None;
            }
        })
    }

    /// Lets time pass. The home reads the users of its orphans.
    pub(super) fn pass(&mut self, ms: u64) {
        while let Some(at) =
            self.network.iter().position(|it| matches!(it.1, Message::Stray(_, by) if by < self.now + ms))
        {
            self.deliver(at, Fate::Arrives);
        }
        self.now += ms;
        let now = self.now;
        for node in 0..NODES {
            if !self.nodes[node].is_paused {
                self.on(node, Event::Tick(&|since| now >= since + GRACE_MS));
            }
        }
        for orphan in self.at_home(|home, _, live, _| home.orphans(live, |_| true)) {
            let user = self.read(&orphan.user).1.snapshot.for_room(&room());
            self.at_home(|home, now, _, updates| home.update_orphan(&orphan, &user, now, 100, updates));
        }
    }
}
