//! Drives the node's state machine and the room's home through random requests and faults, and checks the guarantees for rooms.

mod checks;
mod examples;
mod world;

use self::{
    checks::Checker,
    world::{Fate, GRACE_MS, Message, NODES, USERS, World, room, user_id},
};
use super::events::{Call, Event, ExitCause, JoinKind, Loss, MemberKey, Request};
use crate::home::rooms::PartitionRooms;
use proptest::prelude::*;
use rollcall_api::rooms::RoomEntry;
use rollcall_presence::Meta;

#[derive(Debug, Clone)]
enum Action {
    /// Starts or resumes the session of a user on a node. An earlier connection may not have noticed yet.
    Connect {
        user: usize,
        node: usize,
    },
    /// Without `is_listed`, the connection observes.
    Join {
        connection: usize,
        is_listed: Option<bool>,
        kind: JoinKind,
    },
    SetState(usize, u8),
    Leave(usize),
    Disconnect(usize),
    EndSession(usize),
    ToggleInvisible(usize),
    Remove(usize),
    /// A client reads what its outbox has.
    Read(usize),
    Deliver(usize, Fate),
    Flush,
    Announce(usize),
    NewHome,
    TogglePause(usize),
    Pass(u64),
}

fn action() -> impl Strategy<Value = Action> {
    let (user, node, pick) = (0..USERS, 0..NODES, 0..64usize);
    let is_listed = prop_oneof![4 => Just(Some(true)), 1 => Just(Some(false)), 1 => Just(None)];
    let kind = prop_oneof![3 => Just(JoinKind::Plain), 1 => Just(JoinKind::Resume), 2 => Just(JoinKind::Recreate)];
    let fault = prop::sample::select(vec![Fate::Lost, Fate::LosesResponse, Fate::Late, Fate::Repeated]);
    prop_oneof![
        4 => (user.clone(), node.clone()).prop_map(|(user, node)| Action::Connect { user, node }),
        10 => (pick.clone(), is_listed, kind).prop_map(|(connection, is_listed, kind)| Action::Join { connection, is_listed, kind }),
        5 => (pick.clone(), any::<u8>()).prop_map(|(connection, state)| Action::SetState(connection, state)),
        2 => pick.clone().prop_map(Action::Leave),
        1 => pick.clone().prop_map(Action::Disconnect),
        1 => user.clone().prop_map(Action::EndSession),
        2 => user.clone().prop_map(Action::ToggleInvisible),
        2 => user.prop_map(Action::Remove),
        4 => pick.clone().prop_map(Action::Read),
        50 => pick.clone().prop_map(|position| Action::Deliver(position, Fate::Arrives)),
        8 => (pick, fault).prop_map(|(position, fate)| Action::Deliver(position, fate)),
        4 => Just(Action::Flush),
        5 => node.clone().prop_map(Action::Announce),
        1 => Just(Action::NewHome),
        1 => node.prop_map(Action::TogglePause),
        3 => prop_oneof![6 => Just(1), 6 => Just(1_000), 1 => Just(GRACE_MS)].prop_map(Action::Pass),
    ]
}

fn join(is_listed: Option<bool>, kind: JoinKind) -> Request {
    Request::Join { entry: is_listed.map(|is_listed| RoomEntry { state: Meta::empty(), is_listed }), kind, at: 1 }
}

fn set_state(value: u8) -> Request {
    Request::SetState(Meta::from_compact_json(format!(r#"{{"v":{value}}}"#), 100).unwrap())
}

impl World {
    /// One of the open connections on running nodes. A client waits for its joins and leaves.
    fn pick(&self, pick: usize) -> Option<usize> {
        let open = Vec::from_iter((0..self.connections.len()).filter(|number| {
            let it = &self.connections[*number];
            let is_busy = it.waiting.iter().any(|it| matches!(it.0, Request::Join { .. } | Request::Leave));
            it.is_open && !self.nodes[it.node].is_paused && !is_busy
        }));
        open.get(pick % open.len().max(1)).copied()
    }

    fn change(&mut self, pick: usize, request: Request) {
        if let Some(number) = self.pick(pick) {
            self.users[self.connections[number].user].changes += u64::from(!matches!(request, Request::SetState(_)));
            self.request(number, request);
        }
    }

    fn disconnect(&mut self, number: usize) {
        let connection = &mut self.connections[number];
        (connection.is_open, connection.view) = (false, None);
        self.users[connection.user].changes += 1;
        let node = connection.node;
        self.on(node, Event::ConnectionLost(MemberKey(room(), number as u64), Loss::Since(self.now)));
    }

    /// Stores a removal, and passes it to the room's home and to the nodes that run. Returns the connections that it waits for.
    fn remove(&mut self, user: usize) -> Option<Vec<usize>> {
        self.users[user].session.as_ref()?;
        self.users[user].removal = Some(self.revision);
        self.commit(user);
        self.at_home(|home, now, live, updates| {
            home.evict(room(), user_id(user), |node| !live.contains(node), now, updates)
        })?;
        let running = self.nodes.iter().filter(|node| !node.is_paused);
        let numbers = running.flat_map(|node| node.members.connections_of(&room(), &user_id(user)));
        let mut numbers = Vec::from_iter(numbers.map(|number| number as usize));
        numbers.sort_unstable();
        numbers.iter().for_each(|number| self.request(*number, Request::Exit(ExitCause::Removed)));
        Some(numbers)
    }

    fn new_home(&mut self) {
        self.leader_term.term += 1;
        self.home = PartitionRooms::begin(self.leader_term.clone(), u64::MAX);
        self.nodes.iter_mut().for_each(|node| node.must_announce = true);
        // A request is addressed to one leader.
        self.network.retain(|(_, message)| !matches!(message, Message::Stray(..)));
    }

    fn toggle_pause(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.is_paused = !node.is_paused;
        (node.was_absent, node.must_announce) = (true, true);
        self.users.iter_mut().for_each(|user| user.changes += 1);
        if !self.nodes[at].is_paused {
            self.on(at, Event::DeclaredDead);
        }
    }

    fn act(&mut self, action: Action, checker: &mut Checker) {
        match action {
            Action::Connect { user, node } if !self.nodes[node].is_paused => drop(self.connect(node, user)),
            Action::Join { connection, is_listed, kind } => self.change(connection, join(is_listed, kind)),
            Action::SetState(connection, value) => self.change(connection, set_state(value)),
            Action::Leave(connection) => self.change(connection, Request::Leave),
            Action::Disconnect(connection) => self.pick(connection).into_iter().for_each(|it| self.disconnect(it)),
            Action::EndSession(user) => {
                (self.users[user].session, self.users[user].removal) = (None, None);
                self.commit(user);
            }
            Action::ToggleInvisible(user) => {
                self.users[user].is_invisible ^= true;
                self.commit(user);
            }
            Action::Remove(user) => checker.remove(self, user),
            Action::Read(connection) => self.pick(connection).into_iter().for_each(|it| checks::read(self, it)),
            Action::Deliver(position, fate) if !self.network.is_empty() => {
                self.deliver(position % self.network.len(), fate)
            }
            Action::Flush => self.flush(),
            Action::Announce(node) if self.nodes[node].must_announce => self.announce(node),
            Action::NewHome => self.new_home(),
            Action::TogglePause(node) => self.toggle_pause(node),
            Action::Pass(ms) => self.pass(ms),
            Action::Connect { .. } | Action::Deliver(..) | Action::Announce(_) => {}
        }
    }

    /// Ends all faults, closes the connections that have lost their sessions, and lets every timer expire.
    fn settle(&mut self, checker: &mut Checker) {
        (0..NODES)
            .filter(|node| self.nodes[*node].is_paused)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|it| self.toggle_pause(it));
        for number in 0..self.connections.len() {
            let connection = &self.connections[number];
            if connection.is_open && connection.client.session != self.users[connection.user].session {
                self.disconnect(number);
            }
        }
        for ms in [1, 1, 1, 1_000, GRACE_MS, 1_000, GRACE_MS, 1_000, 1_000] {
            for node in 0..NODES {
                self.act(Action::Announce(node), checker);
            }
            self.flush();
            while let Some(at) = self.network.iter().position(|it| matches!(it.1, Message::Call(Call::ResendAfter(..))))
            {
                self.deliver(at, Fate::Arrives);
            }
            self.pass(ms);
            self.flush();
            checker.check(self);
        }
    }
}

fn run(actions: Vec<Action>) {
    let (mut world, mut checker) = (World::new(), Checker::default());
    for user in 0..USERS {
        world.connect(user % NODES, user);
    }
    for action in actions {
        world.act(action, &mut checker);
        checker.check(&mut world);
    }
    world.settle(&mut checker);
    checks::converged(&mut world);
    (0..world.connections.len()).for_each(|number| world.disconnect(number));
    world.settle(&mut checker);
    assert_eq!(world.listed(), Some((0, Vec::new())), "the room outlives its clients");
    for node in &world.nodes {
        assert!(node.members.rooms.is_empty() && node.places.is_empty(), "a node keeps a room without clients");
    }
}

proptest! {
    #[test]
    fn rooms_keep_their_guarantees_when_messages_are_lost_late_or_repeated(actions in prop::collection::vec(action(), 1..400)) {
        run(actions);
    }
}
