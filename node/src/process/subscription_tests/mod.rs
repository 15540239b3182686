//! A property test of both halves of a subscription, with messages that are lost, late or repeated, and with changing homes.
//!
//! Alice is watched by three viewers on one node. The rules, the home's views and the node's subjects are the real ones.

mod store;

use self::store::Store;
use crate::{
    edge::outboxes::group_lease::Times,
    edge::{
        outboxes::{
            outbox::Outbox,
            outbox_tests::{Watch, add, user},
            slot_state::WatchReason,
            subject::{Answered, Asked, Subject},
            subjects::AddedWatch,
        },
        registry::connections::{ConnectionLimits, ConnectionRegistry},
    },
    home::subscriptions::{
        rows::UserRows as _,
        views::{ResponseBudget, answer, view_with_blocks},
    },
    time::clock::Clock,
    wire::{
        subscription::{Answer, Question, Source},
        user_view::UserUpdate,
    },
};
use proptest::{collection::vec, prelude::*, sample::Index};
use rollcall_api::{service::Delivery, wire::EncodedPresence};
use rollcall_presence::{
    GroupId, Intent, ListChanges, ListKind, ManualStatus, Meta, NodeInstance, NodeName, PartitionId, StatusWrite,
    UserId, Viewer,
};
use std::sync::Arc;

const PARTITION: PartitionId = PartitionId(0);
const VIEWERS: [&str; 3] = ["bob", "carol", "dave"];

fn alice() -> UserId {
    user("alice")
}

/// It stands still, so that the group lease stays valid.
struct StoppedClock;

impl Clock for StoppedClock {
    fn unix_ms(&self) -> u64 {
        0
    }

    fn monotonic_ms(&self) -> u64 {
        0
    }
}

#[derive(Debug, Clone)]
enum Step {
    Commit(Vec<(UserId, Intent)>),
    /// The new home knows no subscriptions. What the old one has sent is still in flight.
    ChangeHome,
    Watch {
        viewer: usize,
        wants_lists: bool,
    },
    Unwatch(usize),
    Announce,
    /// Delivers any message in flight. A question is served by the home, or by a replica with an earlier state.
    Deliver {
        message: Index,
        is_repeated: bool,
        replica: Option<Index>,
    },
    Lose(Index),
    Poll(usize),
}

fn command() -> impl Strategy<Value = (UserId, Intent)> {
    let viewer = || (0..VIEWERS.len()).prop_map(|at| user(VIEWERS[at]));
    let edit = |list, other, is_added| {
        let (add, remove) = if is_added { (vec![other], vec![]) } else { (vec![], vec![other]) };
        Intent::ChangeList(ListChanges { list, add, remove })
    };
    let membership = any::<bool>().prop_map(|joins| {
        let acme = vec![GroupId::new("acme").unwrap()];
        let (add, remove) = if joins { (acme, vec![]) } else { (vec![], acme) };
        Intent::ChangeGroups { add, remove, max: 9 }
    });
    let status = (0..1_000_u32).prop_map(|text| {
        let write = StatusWrite::new(ManualStatus::Away, Some(text.to_string().into()), Meta::empty(), None);
        Intent::PutStatus(StatusWrite { show_offline: true, ..write })
    });
    prop_oneof![
        6 => status.prop_map(|intent| (alice(), intent)),
        5 => (viewer(), prop::bool::weighted(0.7)).prop_map(move |(other, adds)| (alice(), edit(ListKind::Contacts, other, adds))),
        3 => (viewer(), any::<bool>()).prop_map(move |(other, adds)| (alice(), edit(ListKind::Blocks, other, adds))),
        1 => (viewer(), any::<bool>()).prop_map(move |(viewer, adds)| (viewer, edit(ListKind::Blocks, alice(), adds))),
        3 => (prop_oneof![Just(alice()), viewer()], membership),
        1 => Just((alice(), Intent::DeleteUser)),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let viewer = || 0..VIEWERS.len();
    let delivery = (any::<Index>(), prop::bool::weighted(0.2), prop::option::weighted(0.2, any::<Index>()));
    prop_oneof![
        8 => vec(command(), 1..3).prop_map(Step::Commit),
        1 => Just(Step::ChangeHome),
        4 => (viewer(), any::<bool>()).prop_map(|(viewer, wants_lists)| Step::Watch { viewer, wants_lists }),
        1 => viewer().prop_map(Step::Unwatch),
        2 => Just(Step::Announce),
        20 => delivery.prop_map(|(message, is_repeated, replica)| Step::Deliver { message, is_repeated, replica }),
        1 => any::<Index>().prop_map(Step::Lose),
        6 => viewer().prop_map(Step::Poll),
    ]
}

/// Who has asked a question.
#[derive(Clone)]
struct Asker {
    subject: Arc<Subject>,
    asked: Asked,
    /// The viewer and the slot; `None` for an announcement.
    watcher: Option<(usize, u32)>,
}

#[derive(Clone)]
enum Message {
    Update(UserUpdate),
    Question(Asker, Question),
    Answer { asker: Asker, answer: Answer, revision: u64, source: Source },
}

struct Client {
    watch: Watch,
    /// The version that it shows, and whether that is stale.
    shown: (u64, bool),
    highest_version: u64,
}

struct World {
    /// The state after each log entry.
    log: Vec<Store>,
    is_subscribed: bool,
    in_flight: Vec<Message>,
    registry: Arc<ConnectionRegistry>,
    clients: [Client; 3],
}

impl World {
    fn new() -> Self {
        let instance = NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 };
        let limits = ConnectionLimits { node: 9, user: 9, watches_of_user: 9 };
        let registry = ConnectionRegistry::new(instance, limits, 1, Arc::new(StoppedClock));
        registry.subjects().lease(PARTITION).renew(Times::default());
        let clients = VIEWERS.map(|name| {
            let outbox = Outbox::new(Viewer { user: user(name), service: false });
            registry.admit(&outbox, 0).unwrap();
            Client { watch: Watch::with(outbox), shown: (0, false), highest_version: 0 }
        });
        let world =
            Self { log: vec![Store::default()], is_subscribed: false, in_flight: Vec::new(), registry, clients };
        world.read_viewers();
        world
    }

    fn store(&self) -> &Store {
        self.log.last().unwrap()
    }

    fn outbox(&self, viewer: usize) -> &Arc<Outbox> {
        &self.clients[viewer].watch.outbox
    }

    fn read_viewers(&self) {
        for Client { watch: Watch { outbox, .. }, .. } in &self.clients {
            let (store, user) = (self.store(), &outbox.viewer().user);
            let read = view_with_blocks(store, user, store.record(user).unwrap().as_deref()).unwrap();
            outbox.set_viewer_lists(&read.view, &read.blocks, self.registry.subjects().lease(PARTITION));
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Commit(commands) => {
                let mut store = self.store().clone();
                let updates = store.commit(commands).into_iter();
                let sent = updates.filter(|update| self.is_subscribed || *update.view.user() != alice());
                self.in_flight.extend(sent.map(Message::Update));
                self.log.push(store);
            }
            Step::ChangeHome => self.is_subscribed = false,
            Step::Watch { viewer, wants_lists } => {
                let AddedWatch { subject, slot, .. } =
                    add(self.outbox(viewer), self.registry.subjects(), &alice(), WatchReason::Explicit);
                let (question, asked) = subject.question(wants_lists);
                self.in_flight
                    .push(Message::Question(Asker { subject, asked, watcher: Some((viewer, slot)) }, question));
            }
            Step::Unwatch(viewer) => self.unwatch(viewer),
            Step::Announce => {
                self.read_viewers();
                if let Some(subject) = self.registry.subjects().get(&alice()) {
                    let (question, asked) = subject.question_again();
                    self.in_flight.push(Message::Question(Asker { subject, asked, watcher: None }, question));
                }
            }
            Step::Deliver { .. } | Step::Lose(_) if self.in_flight.is_empty() => {}
            Step::Deliver { message, is_repeated, replica } => {
                let message = self.in_flight.remove(message.index(self.in_flight.len()));
                self.in_flight.extend(is_repeated.then(|| message.clone()));
                self.deliver(message, replica.map(|at| at.index(self.log.len())));
            }
            Step::Lose(message) => {
                if let Message::Question(asker, _) | Message::Answer { asker, .. } =
                    self.in_flight.remove(message.index(self.in_flight.len()))
                {
                    self.give_up(&asker);
                }
            }
            Step::Poll(viewer) => {
                if let Some(Delivery::Presences(presences)) = self.clients[viewer].watch.poll() {
                    self.show(viewer, &presences[0]);
                }
            }
        }
    }

    /// A connection waits for no answer of a watch that it has ended.
    fn unwatch(&mut self, viewer: usize) {
        let mut is_forgotten = false;
        self.outbox(viewer).remove(self.registry.subjects(), &alice(), WatchReason::Both, |_| is_forgotten = true);
        self.is_subscribed &= !is_forgotten;
        self.in_flight.retain(|message| match message {
            Message::Update(_) => true,
            Message::Question(asker, _) | Message::Answer { asker, .. } => {
                asker.watcher.is_none_or(|(of, _)| of != viewer)
            }
        });
    }

    fn deliver(&mut self, message: Message, replica: Option<usize>) {
        match message {
            Message::Update(update) => drop(self.registry.apply_user_update(PARTITION, update)),
            Message::Question(asker, question) => {
                self.is_subscribed |= replica.is_none() && !question.is_subscribed;
                let (store, source) =
                    replica.map_or((self.store(), Source::Home), |at| (&self.log[at], Source::Replica));
                let viewer = asker.watcher.map(|(viewer, _)| user(VIEWERS[viewer]));
                let answer =
                    answer(store, viewer.as_ref(), &[question], &mut ResponseBudget::default()).unwrap().remove(0);
                self.in_flight.push(Message::Answer { asker, answer, revision: store.revision(), source });
            }
            Message::Answer { asker, answer, revision, source } => {
                let answered = Answered { asked: asker.asked, answer: &answer, revision, source };
                let Some((viewer, slot)) = asker.watcher else {
                    let _repeated_by_the_next_announcement = asker.subject.apply_answer_for_all(&answered);
                    return;
                };
                match asker.subject.apply_answer(&answered, (self.outbox(viewer), slot)) {
                    Ok(()) => self.take_snapshot(viewer),
                    Err(_) => self.give_up(&asker),
                }
            }
        }
    }

    /// Leaves a watch to the next announcement.
    fn give_up(&mut self, Asker { subject, watcher, .. }: &Asker) {
        if let Some((viewer, slot)) = *watcher {
            subject.doubt((self.outbox(viewer), slot));
            self.take_snapshot(viewer);
        }
    }

    fn take_snapshot(&mut self, viewer: usize) {
        for presence in self.outbox(viewer).snapshot(&[(alice(), None)]) {
            self.show(viewer, &presence);
        }
    }

    /// Checks a presence that a client is sent.
    fn show(&mut self, viewer: usize, presence: &EncodedPresence) {
        let (name, version) = (user(VIEWERS[viewer]), presence.version);
        if version > 0 {
            let known = self.outbox(viewer).viewer_lists(|lists| lists.lists_revision());
            let of_viewer = self.log.iter().find(|store| Some(store.lists_revision(&name)) == known).unwrap();
            let mut states = self.log.iter().filter(|store| store.version(&alice()) == version);
            assert!(states.any(|store| store.permits(&alice(), &name, of_viewer)), "{name} was sent version {version}");
            assert!(version >= self.clients[viewer].highest_version, "{name} was sent the older version {version}");
            self.clients[viewer].highest_version = version;
        }
        self.clients[viewer].shown = (version, presence.stale);
    }

    /// Delivers everything that is in flight, in order.
    fn drain(&mut self) {
        while !self.in_flight.is_empty() {
            let message = self.in_flight.remove(0);
            self.deliver(message, None);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn viewers_get_only_permitted_presences_in_rising_versions_and_converge(
        steps in vec(step(), 0..120),
        last_commands in vec(command(), 1..3),
    ) {
        let mut world = World::new();
        for step in steps {
            let ends_watch = if let Step::Unwatch(viewer) = step { Some(viewer) } else { None };
            world.take(step);
            // The last watcher takes the view with it, so a new watch may begin with the older state of a replica.
            ends_watch.into_iter().for_each(|viewer| world.clients[viewer].highest_version = 0);
        }
        // One announcement repairs everything, and the updates alone keep it so.
        for step in [Step::Announce, Step::Commit(last_commands)] {
            world.drain();
            world.take(step);
            world.drain();
            for (viewer, name) in VIEWERS.map(user).iter().enumerate() {
                world.take(Step::Poll(viewer));
                let store = world.store();
                let version = if store.permits(&alice(), name, store) { store.version(&alice()) } else { 0 };
                if world.outbox(viewer).is_watched(&alice()) {
                    prop_assert_eq!(world.clients[viewer].shown, (version, false), "of {}", name);
                }
            }
        }
    }
}

#[test]
fn whole_lists_count_toward_the_size_of_a_response() {
    let (mut store, add) = (Store::default(), Vec::from_iter((0..100).map(|n| user(&format!("contact{n}")))));
    store.commit(vec![(alice(), Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove: vec![] }))]);
    let answered = |wants_lists| {
        let questions = vec![Question { user: alice(), known: None, is_subscribed: true, wants_lists }; 3];
        answer(&store, None, &questions, &mut ResponseBudget(1_000)).unwrap().len()
    };
    assert_eq!([answered(false), answered(true)], [3, 1]);
}
