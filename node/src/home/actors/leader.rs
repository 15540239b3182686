//! One leader term inside the partition's actor. It feeds the [`TermState`] with the time and with reads of the store, and executes its
//! effects.

use super::{
    expiry_window::ExpiryWindow,
    messages::{Condition, Envelope, Heartbeat, LeaderMsg, PartitionMsg, UserMsg, WatchChange},
    responder::{ActorReply, Responder},
    tick_schedule::ALWAYS,
    user_actors::UserActors,
};
use crate::{
    base::limits::{LEASE_LAPSE_MS, TERM_REMINDER_MS, TICK_MS, TIMER_RETRY_MS, TRANSITION_WEIGHT},
    home::{
        background::drop_in_background,
        nodes::Nodes,
        partition::HomePartition,
        rooms::Moment,
        term::{Context, TermEffect, TermEvent, TermState, UserTimer},
    },
    wire::{announcement::HeldSession, error::HomeError},
};
use ractor::{ActorId, ActorRef};
use rollcall_api::stats::UsersByStatus;
use rollcall_cluster::{ReadError, View, spawn_boxed};
use rollcall_presence::{
    ConnectionRef, Intent, Rejection, SessionKind, UnixMs, UserId, UserRecord, gateway::StreamCommand,
};
use std::{sync::Arc, time::Duration};

/// Users read in one step when a home takes over: a millisecond or two if none is in memory, during which no entry can be applied.
const SCAN_STEP_USERS: usize = 64;
/// A state with this many entries takes too long to free on a worker.
const LARGE_STATE: usize = 1_000;

/// This node as the home of a partition, for one leader term.
pub(super) struct Leader {
    home: Arc<HomePartition>,
    nodes: Arc<dyn Nodes>,
    state: TermState,
    users: UserActors,
    /// The last user that was taken over from the previous home.
    recovered_up_to: Option<UserId>,
    /// Limits the sessions whose expiry is not committed yet. Each has an actor, so a mass expiry must not outrun the disk.
    ending: ExpiryWindow,
    /// Whether it held the read lease at the last tick. No tick is skipped without it.
    had_lease: bool,
    /// When to notify the nodes that the read lease has lapsed. `None` unless this term has held and lost it.
    report_lapse_at: Option<u64>,
}

/// The next users with live sessions, and the last one that was looked at unless there are no others.
type ScanStep = (Vec<(UserId, UserRecord)>, Option<UserId>);

fn read_live_users(view: &View<'_>, after: Option<&UserId>) -> Result<ScanStep, ReadError> {
    let users = view.live_users(after, SCAN_STEP_USERS)?;
    let last = users.last().filter(|_| users.len() == SCAN_STEP_USERS).cloned();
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
        let (Ok(revision), Ok(Ok(leases))) = (home.change_feed.revision(), home.group.read(|view| view.leases()))
        else {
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
            recovered_up_to: None,
            ending: ExpiryWindow::new(now.monotonic_ms),
            had_lease: home.group.is_confirmed(),
            report_lapse_at: None,
        };
        // Before any user, because a stream without a lease ends at once.
        for lease in leases {
            let (holder, record) = (lease.gateway.lease_holder(home.id().0), lease.as_record());
            leader.with_state(|state, cx| state.recover(&holder, &record, &mut home.reported.lock(), cx));
            leader.with_state(|state, cx| state.set_room_lease(lease.gateway, Some(lease), cx));
        }
        nodes.term_started(home.id(), &leader_term);
        leader.continue_recovery();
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
            LeaderMsg::Event(event) => {
                self.read_changed_leases(&event);
                self.on(event);
            }
            LeaderMsg::Query(query) => {
                let (effects, reply) = self.with_state(query);
                self.execute(effects);
                reply();
            }
            LeaderMsg::Watches(changes) => self.with_state(|state, cx| {
                for WatchChange { instance, subjects, admitted } in changes {
                    if admitted.is_some() {
                        state.watch(&instance, subjects, cx);
                    } else {
                        state.unwatch(&instance, &subjects);
                    }
                }
            }),
            LeaderMsg::Forward { user, message } => self.forward(&user, *message),
            LeaderMsg::Heartbeat { user, heartbeat, reply } => self.heartbeat(&user, *heartbeat, *reply),
            LeaderMsg::Passivate(user) => self.users.notify(&user, UserMsg::Passivate),
            LeaderMsg::Connected { user, at, held, reply } => self.connected(user, at, held, *reply),
            LeaderMsg::Respond(reply) => {
                reply.finish();
            }
            LeaderMsg::Refresh(user) => self.users.notify(&user, UserMsg::Refresh),
            LeaderMsg::Idle { user, actor, handled } => self.users.stop_if_idle(&user, actor, handled),
            LeaderMsg::ContinueRecovery => self.continue_recovery(),
        }
    }

    /// Passes the leases that a log entry has changed to the rooms.
    fn read_changed_leases(&mut self, event: &TermEvent) {
        let TermEvent::Applied(commands) = event else { return };
        let changed = commands.iter().filter(|command| command.outcome.record_changed);
        for (gateway, _) in changed.filter_map(|command| command.outcome.user.as_lease_holder()) {
            match self.home.group.read(|view| view.lease(gateway)) {
                Ok(Ok(lease)) => self.with_state(|state, cx| state.set_room_lease(gateway, lease, cx)),
                Ok(Err(error)) => self.home.fail(format!("reading a lease failed: {error}")),
                Err(_) => {} // the replica was dropped, and the home with it
            }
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
        if let Some(nodes) = self.state.subscriptions.take_new_nodes() {
            self.home.mailbox.set_subscribers(nodes);
        }
        for effect in effects {
            match effect {
                TermEffect::Send { to, batch } => self.nodes.send(&to, batch),
                TermEffect::Replicate(last_seen) => self.nodes.replicate(self.home.id(), last_seen),
                TermEffect::ReadRecord { user, timer } => {
                    if timer.is_paced() {
                        self.ending.count_timer(if matches!(timer, UserTimer::Transition) {
                            TRANSITION_WEIGHT
                        } else {
                            1
                        });
                    }
                    match self.home.record(&user) {
                        Ok(record) => self.on(TermEvent::TimerFired { user, timer, record }),
                        Err(_) => self.on(TermEvent::TimerFailed { user, timer }),
                    }
                }
                TermEffect::Propose { user, timer, intent } => {
                    if self.users.is_full(&user) {
                        self.on(TermEvent::TimerFailed { user, timer });
                    } else {
                        let permit = timer.is_paced().then(|| self.ending.permit()).flatten();
                        self.send_to_user(&user, UserMsg::Expire { timer, intent: *intent, permit });
                    }
                }
            }
        }
    }

    pub(super) fn users_by_status(&self) -> UsersByStatus {
        self.state.sessions.table().users()
    }

    /// From when this term needs every tick.
    pub(super) fn due_at(&self) -> UnixMs {
        let TermState { rooms, sessions, .. } = &self.state;
        let ever = Moment { unix_ms: UnixMs::MAX, monotonic_ms: u64::MAX };
        let has_room_work = rooms.is_due(ever) || !rooms.gateways.awaited().is_empty();
        sessions.idle_until().filter(|_| self.had_lease && !has_room_work).unwrap_or(ALWAYS)
    }

    pub(super) fn tick(&mut self, is_clock_trusted: bool, now: Moment) {
        for user in self.users.passivate_idle(now.monotonic_ms) {
            self.restart_user(user);
        }
        let tick = TermEvent::Tick { is_clock_trusted, may_end: self.ending.tick(now.monotonic_ms) };
        let effects = self.state.on(tick, Context { now, nodes: &*self.nodes });
        self.execute(effects);
        if self.take_lease_lapse(now.monotonic_ms) {
            self.nodes.lease_lapsed(self.home.id());
        }
        // Nodes route to the sender of a term, and a home that has lost its lease may have been deposed.
        if self.report_lapse_at.is_none() && self.state.rooms.take_reminder(now) {
            self.nodes.term_started(self.home.id(), self.state.leader_term());
        }
    }

    /// Whether to prompt the nodes to compare with this home. A leader without a quorum keeps its role and its links, so they would
    /// otherwise notice only at their next periodic comparison.
    fn take_lease_lapse(&mut self, now_ms: u64) -> bool {
        if self.home.group.is_confirmed() {
            (self.had_lease, self.report_lapse_at) = (true, None);
        } else if std::mem::take(&mut self.had_lease) {
            self.report_lapse_at = Some(now_ms + LEASE_LAPSE_MS - TICK_MS);
        }
        let is_due = self.report_lapse_at.is_some_and(|at| at <= now_ms);
        if is_due {
            self.report_lapse_at = Some(now_ms + TERM_REMINDER_MS);
        }
        is_due
    }

    /// Passes a request on to the user's actor, unless its mailbox is full.
    fn forward(&mut self, user: &UserId, mut message: UserMsg) {
        if self.users.is_full(user) {
            return message.reject(HomeError::Busy);
        }
        let opens = match &mut message {
            UserMsg::Write { intent, .. } => {
                self.complete_expiry(user, intent);
                intent.opens_session()
            }
            other => matches!(other, UserMsg::Connect { .. }),
        };
        if opens {
            self.send_displaceable(user);
        }
        self.send_to_user(user, message);
    }

    /// Adds the epoch in which an expiring stream was last named. That is not stored, because naming a stream writes nothing.
    fn complete_expiry(&self, user: &UserId, intent: &mut Intent) {
        if let Intent::Stream(stream, command) = intent
            && let StreamCommand::Expire(named_in) = &mut **command
            && let Ok(record) = self.home.record(user)
            && let Some(session) = record.sessions.iter().find(|session| stream.owns(session))
        {
            *named_in = self.state.sessions.named_in(user, &session.id);
        }
    }

    fn send_displaceable(&mut self, user: &UserId) {
        let sessions = &self.state.sessions;
        let record = sessions.has_displaceable().then(|| self.home.record(user).ok()).flatten();
        let displaceable = record.map(|record| sessions.displaceable(user, &record)).unwrap_or_default();
        // A running actor may have an earlier list.
        if !displaceable.is_empty() || self.users.contains(user) {
            self.send_to_user(user, UserMsg::Displaceable(displaceable));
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
        let (Heartbeat { session, update, key }, now) = (&heartbeat, self.home.now());
        if !self.state.sessions.heartbeat(user, session, now) {
            // The session may not be recovered yet.
            match self.home.record(user).map(|record| record.session(session).cloned()) {
                Ok(Some(stored)) if stored.kind == SessionKind::Http => {
                    self.on(TermEvent::Found { user: user.clone(), session: Box::new(stored) });
                }
                // The user's actor learns of the end after the watchers. It is needed only to store the response under a key.
                Ok(None) if key.is_none() || update.is_empty() => {
                    reply.send(Err(HomeError::Rejected(Rejection::UnknownSession)));
                    return;
                }
                Ok(_) | Err(_) => {}
            }
        }
        if let Some(seen) = self.state.sessions.urgent_report(user, session, now) {
            self.nodes.replicate(self.home.id(), vec![seen]);
        }
        // Repeated values may undo a change that the user's actor has in flight. With a key, the response to them must be stored.
        let needs_actor = !update.is_empty() && (update.meta.is_some() || key.is_some() || self.users.contains(user));
        if !needs_actor && self.state.sessions.has(user, session, update.activity, update.session_status.as_ref()) {
            reply.send(Ok(ActorReply::Done));
        } else {
            self.forward(user, UserMsg::Heartbeat { heartbeat, reply });
        }
    }

    /// Links a session that was opened or resumed to its connection, and responds to the request.
    fn connected(&mut self, user: UserId, at: ConnectionRef, held: HeldSession, reply: Responder) {
        // A session may be displaced as soon as it has opened. Its client must retry, and not take that for a revocation.
        let is_revoked = || matches!(self.home.group.read(|view| view.is_revoked(&user, &held.id)), Ok(Ok(true)));
        let record = self.home.record(&user).ok().filter(|record| record.session(&held.id).is_some() || is_revoked());
        let Some(record) = record else {
            reply.send(Err(HomeError::OutcomeUnknown)); // the node then reports the connection as lost
            return;
        };
        self.on(TermEvent::Connected { user: user.clone(), at: at.clone(), held, record });
        if !reply.finish() {
            // The request was abandoned, so the grace period begins.
            self.on(TermEvent::Disconnected { user, at, cause: None });
        }
    }

    /// Takes over the next users from the previous home, without starting their actors. Other messages are handled between two steps.
    fn continue_recovery(&mut self) {
        let (users, last) =
            match self.home.group.read(|view| view.batch(|| read_live_users(view, self.recovered_up_to.as_ref()))) {
                Ok(Ok(step)) => step,
                Ok(Err(error)) => {
                    // Without another try, the remaining sessions would never expire.
                    tracing::error!(partition = %self.home.id(), %error, "failed to read live sessions");
                    return self.continue_recovery_after(tokio::time::sleep(Duration::from_millis(TIMER_RETRY_MS)));
                }
                Err(_) => ScanStep::default(), // the replica was dropped, and the home with it
            };
        let cx = Context { now: self.home.now(), nodes: &*self.nodes };
        for (user, record) in &users {
            self.state.recover(user, record, &mut self.home.reported.lock(), cx);
        }
        if last.is_some() {
            self.recovered_up_to = last;
            self.continue_recovery_after(tokio::task::yield_now()); // other tasks get their turn between two steps
        } else {
            self.home.reported.lock().clear();
            self.on(TermEvent::Recovered);
        }
    }

    fn continue_recovery_after(&self, pause: impl Future<Output = ()> + Send + 'static) {
        let (home, number) = (self.home.clone(), self.state.leader_term().number);
        spawn_boxed(async move {
            pause.await;
            home.mailbox.tell_term(number, LeaderMsg::ContinueRecovery);
        });
    }
}
