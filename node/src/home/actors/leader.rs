//! One leader term inside the partition's actor. It feeds the [`TermState`] with the time and with reads of the store, and executes its
//! effects.

use super::{
    messages::{Condition, Envelope, Heartbeat, LeaderMsg, PartitionMsg, UserMsg},
    responder::Responder,
    user_actors::UserActors,
};
use crate::{
    home::{
        background::drop_in_background,
        nodes::Nodes,
        partition::HomePartition,
        reads::list_changes,
        rooms::Moment,
        term::{Context, TermEffect, TermEvent, TermState},
    },
    messages::{
        announcement::HeldSession,
        request::{HomeError, HomeReply},
    },
};
use ractor::{ActorId, ActorRef};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{ConnectionRef, NodeInstance, SessionKind, UserId, UserRecord};
use std::sync::Arc;

/// Users read in one step when a home takes over or sweeps: a millisecond or two if none is cached, during which no entry can be applied.
const SCAN_STEP_USERS: usize = 64;
/// A state with this many entries takes too long to free on a worker.
const LARGE_STATE: usize = 1_000;

/// A pass over all users with live sessions. Other messages are handled between its steps.
struct Scan {
    /// Whether it takes the users over from the previous home. Later passes only look for sessions that no node will end.
    is_recovery: bool,
    after: Option<UserId>,
    /// The live nodes when it began.
    live: Vec<NodeInstance>,
    /// Whether a sweep was requested in the meantime, and follows it.
    is_repeated: bool,
}

/// This node as the home of a partition, for one leader term.
pub(super) struct Leader {
    home: Arc<HomePartition>,
    nodes: Arc<dyn Nodes>,
    state: TermState,
    users: UserActors,
    scan: Option<Scan>,
}

/// The next users with live sessions, and the last one that was looked at unless there are no others.
type ScanStep = (Vec<(UserId, UserRecord)>, Option<UserId>);

fn read_live_users(view: &View<'_>, after: Option<&UserId>) -> Result<ScanStep, ReadError> {
    let users = view.live_users(after, SCAN_STEP_USERS)?;
    let last = users.last().cloned();
    let with_record = |user| {
        let record = view.record(&user).inspect_err(|error| tracing::error!(%error, "failed to read a user"));
        Some((user, record.ok()??))
    };
    Ok((users.into_iter().filter_map(with_record).collect(), last))
}

impl Leader {
    /// Begins a leader term, and notifies all nodes. `None` if this node does not lead the partition.
    pub(super) fn begin(
        home: &Arc<HomePartition>,
        nodes: &Arc<dyn Nodes>,
        actor: &ActorRef<PartitionMsg>,
    ) -> Option<Self> {
        let leader_term = home.next_leader_term(nodes.this())?;
        // Before the store is read: an entry is either in the store by then, or is sent to this term.
        home.mailbox.set_leader_term(Some(leader_term.clone()));
        let Ok(revision) = home.revision() else {
            home.mailbox.set_leader_term(None);
            return None;
        };
        tracing::debug!(partition = %home.id(), term = leader_term.term, "became the partition leader");
        let now = home.now();
        let mut leader = Self {
            home: home.clone(),
            nodes: nodes.clone(),
            state: TermState::new(home.id(), leader_term.clone(), home.config, revision, now),
            users: UserActors::new(home.clone(), leader_term.clone(), actor.get_cell(), now.monotonic_ms),
            scan: None,
        };
        nodes.term_started(home.id(), &leader_term);
        leader.begin_scan(true);
        Some(leader)
    }

    /// Stops all users' actors and drops the state.
    pub(super) fn end(mut self) {
        self.users.stop_all();
        let is_large = self.state.size() >= LARGE_STATE;
        self.state.sessions.hand_over(&mut self.home.reported.lock());
        if is_large {
            drop_in_background(self.state);
        }
    }

    /// Whether this node still leads in the Raft term of this leader term.
    pub(super) fn is_current(&self) -> bool {
        self.home.term() == Some(self.state.leader_term().term)
    }

    pub(super) fn handle(&mut self, Envelope { condition, message }: Envelope) {
        match condition {
            Condition::InTerm(number) if number != self.state.leader_term().number => return,
            Condition::Leading { .. } if !self.is_current() => return,
            _ => {}
        }
        match message {
            LeaderMsg::Event(event) => self.on(event),
            LeaderMsg::Query(query) => {
                let (effects, reply) = self.with_state(query);
                self.execute(effects);
                reply();
            }
            LeaderMsg::Watch { instance, subjects, reply, .. } => {
                let has_place = self.with_state(|state, cx| state.watch(&instance, subjects, cx));
                if let Some(reply) = reply {
                    self.home.mailbox.set_watching_nodes(self.state.watching_nodes());
                    let _ = reply.send(has_place); // the request may have been abandoned
                }
            }
            LeaderMsg::Forward { user, message } => self.forward(&user, *message),
            LeaderMsg::Heartbeat { user, heartbeat, reply } => self.heartbeat(&user, *heartbeat, *reply),
            LeaderMsg::Follow { user, at, reply } => {
                self.on(TermEvent::FollowsContacts { user: user.clone(), at });
                // A new connection requests its contacts last. In a storm of connections, actors that stayed would take as much memory as
                // the sockets.
                self.users.notify(&user, UserMsg::Passivate);
                reply.send(self.home.contacts(&user));
            }
            LeaderMsg::Connected { user, at, held, reply } => self.connected(user, at, held, *reply),
            LeaderMsg::Respond(reply) => {
                reply.finish();
            }
            LeaderMsg::Refresh(user) => self.users.notify(&user, UserMsg::Refresh),
            LeaderMsg::Idle { user, actor, handled } => self.users.stop_if_idle(&user, actor, handled),
            LeaderMsg::Sweep => match &mut self.scan {
                Some(scan) => scan.is_repeated = true,
                None => self.begin_scan(false),
            },
            LeaderMsg::ContinueScan => self.continue_scan(),
        }
    }

    /// Calls `work` with the state, the current time and the members.
    fn with_state<R>(&mut self, work: impl FnOnce(&mut TermState, Context<'_>) -> R) -> R {
        work(&mut self.state, Context { now: self.home.now(), nodes: &*self.nodes })
    }

    /// Handles an event, and executes its effects.
    fn on(&mut self, event: TermEvent) {
        let effects = self.with_state(|state, cx| state.on(event, cx));
        self.execute(effects);
    }

    fn execute(&mut self, effects: Vec<TermEffect>) {
        for effect in effects {
            match effect {
                TermEffect::Send { to, batch } => self.nodes.send(&to, batch),
                TermEffect::ReadLists(outcome) => match self.home.group.read(|view| list_changes(view, &outcome)) {
                    Ok(Ok(changes)) => self.on(TermEvent::ListsRead { user: outcome.user.clone(), changes }),
                    // The user's connections would miss a block. The next leader term checks all of them.
                    Ok(Err(error)) => self.home.fail(format!("reading changed lists failed: {error}")),
                    Err(_) => {} // the replica was dropped, and the home with it
                },
                TermEffect::ReadRecord { user, timer } => match self.home.record(&user) {
                    Ok(record) => self.on(TermEvent::TimerFired { user, timer, record }),
                    Err(_) => self.on(TermEvent::TimerFailed { user, timer }),
                },
                TermEffect::Propose { user, timer, intent } => {
                    if self.users.is_full(&user) {
                        self.on(TermEvent::TimerFailed { user, timer });
                    } else {
                        self.send_to_user(&user, UserMsg::Expire { timer, intent: *intent });
                    }
                }
            }
        }
    }

    pub(super) fn tick(&mut self, is_clock_trusted: bool, now: Moment) {
        for user in self.users.passivate_idle(now.monotonic_ms) {
            self.restart_user(user);
        }
        let effects = self.state.on(TermEvent::Tick { is_clock_trusted }, Context { now, nodes: &*self.nodes });
        self.execute(effects);
    }

    /// Passes a request on to the user's actor, unless its mailbox is full.
    fn forward(&mut self, user: &UserId, message: UserMsg) {
        if self.users.is_full(user) {
            message.reject(HomeError::Busy);
        } else {
            self.send_to_user(user, message);
        }
    }

    fn send_to_user(&mut self, user: &UserId, message: UserMsg) {
        // An actor that could not even start is not reported to its supervisor.
        if !self.users.send(user, message) {
            self.restart_user(user.clone());
        }
    }

    pub(super) fn user_actor_failed(&mut self, actor: ActorId) {
        if let Some(user) = self.users.user_of(actor) {
            self.restart_user(user);
        }
    }

    fn restart_user(&mut self, user: UserId) {
        self.users.start(&user);
        if let Ok(record) = self.home.record(&user) {
            self.on(TermEvent::ActorFailed { user, record });
        }
    }

    /// Records a heartbeat. The user's actor gets it only if it may change something.
    fn heartbeat(&mut self, user: &UserId, heartbeat: Heartbeat, reply: Responder) {
        let Heartbeat { session, activity, session_status, key } = &heartbeat;
        let stored = |home: &HomePartition| home.record(user).ok()?.session(session).cloned();
        if self.state.sessions.heartbeat(user, session, self.home.now()) {
            // While the user has an actor, a change of the activity may be in flight.
            let is_unchanged = |activity| {
                !self.users.contains(user)
                    && self.home.record(user).is_ok_and(|r| r.session(session).is_some_and(|s| s.activity == activity))
            };
            if key.is_none() && session_status.is_none() && activity.is_none_or(is_unchanged) {
                reply.send(Ok(HomeReply::Done));
                return;
            }
        } else if let Some(session) = stored(&self.home).filter(|session| session.kind == SessionKind::Http) {
            self.on(TermEvent::Found { user: user.clone(), session: Box::new(session) });
        }
        self.forward(user, UserMsg::Heartbeat { heartbeat, reply });
    }

    /// Links a session that was opened or resumed to its connection, and responds to the request.
    fn connected(&mut self, user: UserId, at: ConnectionRef, held: HeldSession, reply: Responder) {
        let Ok(record) = self.home.record(&user) else {
            reply.send(Err(HomeError::OutcomeUnknown)); // the node then ends the session
            return;
        };
        self.on(TermEvent::Connected { user: user.clone(), at: at.clone(), held, record });
        if !reply.finish() {
            // The request was abandoned. The node treats the session as lost, and ends it by this connection.
            self.on(TermEvent::Disconnected { user, at });
        }
    }

    fn begin_scan(&mut self, is_recovery: bool) {
        self.scan = Some(Scan { is_recovery, after: None, live: self.nodes.live(), is_repeated: false });
        self.continue_scan();
    }

    fn continue_scan(&mut self) {
        let Some(mut scan) = self.scan.take() else { return };
        match self.home.group.read(|view| read_live_users(view, scan.after.as_ref())) {
            Ok(Ok((users, last @ Some(_)))) => {
                let cx = Context { now: self.home.now(), nodes: &*self.nodes };
                for (user, record) in &users {
                    if scan.is_recovery {
                        self.state.recover(user, record, &mut self.home.reported.lock(), cx);
                    } else {
                        self.state.sweep(user, record, cx);
                    }
                }
                scan.after = last;
                self.scan = Some(scan);
                let (home, number) = (self.home.clone(), self.state.leader_term().number);
                tokio::spawn(async move {
                    tokio::task::yield_now().await; // other tasks get their turn between two steps
                    home.mailbox.tell_term(number, LeaderMsg::ContinueScan);
                });
                return;
            }
            // All users were read, or the replica was dropped, and the home with it.
            Ok(Ok((_, None))) | Err(_) => self.on(TermEvent::Scanned { live: scan.live }),
            Ok(Err(error)) => tracing::error!(partition = %self.home.id(), %error, "failed to read live sessions"),
        }
        if scan.is_recovery {
            self.home.reported.lock().clear();
        }
        if scan.is_repeated {
            self.begin_scan(false);
        }
    }
}
