//! The actor of a user. It turns the user's requests and timers into commands, and keeps the live status in memory.
//!
//! The actor exists while the user has work in flight. If the user has sessions, it stays until it has been idle for a while, or a new
//! connection has got its contacts. Heartbeats do not keep it. It never awaits a commit: it proposes in the order of its mailbox, and the
//! outcome comes back as a message. Everything here can be read from the store again.

use super::{
    messages::{AfterCommit, Heartbeat, LeaderMsg, UserMsg},
    quiet_window::with_quiet_window,
    responder::{self, ActorReply, Responder},
};
use crate::{
    home::{
        partition::HomePartition,
        storage::growth::has_room_for,
        term::{TermEvent, UserTimer},
    },
    wire::{announcement::HeldSession, error::HomeError, requested_session::RequestedSession},
};
use ractor::{Actor, ActorProcessingErr, ActorRef, MessagingErr};
use rollcall_cluster::{OnOutcome, ProposeError};
use rollcall_presence::{
    Command, CommandReply, ConnectionRef, Intent, Outcome, Rejection, RequestKey, SessionId, SessionSpec, UserId,
    UserRecord,
    displacement::{Displace, Displaceable},
    opening::Opening,
    outcome::Capacity,
};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// The arguments of a new user's actor.
pub(super) struct UserActorArgs {
    pub(super) user: UserId,
    pub(super) home: Arc<HomePartition>,
    /// The Raft term of the leader term that it belongs to.
    pub(super) term: u64,
    /// The number of that leader term.
    pub(super) number: u64,
    /// Counts the messages of the partition's actor that it has taken from its mailbox.
    pub(super) handled: Arc<AtomicU64>,
}

pub(super) struct UserState {
    args: UserActorArgs,
    myself: ActorRef<UserMsg>,
    record: Arc<UserRecord>,
    in_flight: u32,
    /// Sessions of which a change was proposed since nothing was in flight: the record may not have it yet.
    changing: Vec<SessionId>,
    /// The sessions that a new one may displace. The partition's actor renews them before each opening.
    displaceable: Vec<Displaceable>,
    /// Whether no request other than a heartbeat has arrived since the actor was asked to passivate.
    may_passivate: bool,
    /// Whether the user's deletion was proposed since nothing was in flight: the record may not show it yet.
    is_deleting: bool,
}

pub(super) struct UserActor;

impl Actor for UserActor {
    type Msg = UserMsg;
    type State = UserState;
    type Arguments = UserActorArgs;

    async fn pre_start(&self, myself: ActorRef<UserMsg>, args: UserActorArgs) -> Result<UserState, ActorProcessingErr> {
        let record = args.home.record(&args.user)?;
        Ok(UserState {
            args,
            myself,
            record,
            in_flight: 0,
            changing: Vec::new(),
            displaceable: Vec::new(),
            may_passivate: false,
            is_deleting: false,
        })
    }

    async fn handle(
        &self,
        _: ActorRef<UserMsg>,
        message: UserMsg,
        state: &mut UserState,
    ) -> Result<(), ActorProcessingErr> {
        if !matches!(message, UserMsg::Committed { .. }) {
            state.args.handled.fetch_add(1, Ordering::Relaxed);
        }
        if !matches!(message, UserMsg::Committed { .. } | UserMsg::Refresh | UserMsg::Heartbeat { .. }) {
            state.may_passivate = matches!(message, UserMsg::Passivate);
        }
        match message {
            UserMsg::Write { intent, key, reply } => state.propose(intent, key, AfterCommit::Reply(reply)),
            UserMsg::Heartbeat { heartbeat, reply } => state.heartbeat(heartbeat, reply),
            UserMsg::Connect { at, wanted, reply } => state.connect(at, wanted, reply),
            UserMsg::Expire { timer, intent, permit } => {
                state.propose(intent, None, AfterCommit::Reschedule { timer, _permit: permit });
            }
            UserMsg::Displaceable(sessions) => {
                state.displaceable = sessions;
                return Ok(());
            }
            UserMsg::Passivate => {}
            UserMsg::Refresh => state.refresh()?,
            UserMsg::Committed { result, then } => {
                state.in_flight -= 1;
                let refreshed = if changes_record(&result) { state.refresh() } else { Ok(()) };
                state.respond(&result, then);
                refreshed?;
            }
        }
        if state.in_flight == 0 {
            (state.changing, state.is_deleting) = (Vec::new(), false);
            if state.may_passivate || state.record.sessions.is_empty() {
                state.report_idle();
            }
        }
        Ok(())
    }
}

impl UserState {
    fn refresh(&mut self) -> Result<(), HomeError> {
        self.record = self.args.home.record(&self.args.user)?;
        Ok(())
    }

    /// Whether the user was deleted, and has not returned. That is known for as long as the deletion's group mark is stored.
    fn is_deleted(&self) -> bool {
        let groups = || self.args.home.group.read(|view| view.user_groups(&self.args.user));
        *self.record == UserRecord::unknown()
            && matches!(groups(), Ok(Ok(groups)) if groups.mark.is_some_and(|mark| mark.is_deletion))
    }

    /// Only the partition's actor knows whether another request is on its way, so it decides whether this one stops.
    fn report_idle(&self) {
        let (user, actor) = (self.args.user.clone(), self.myself.get_id());
        let handled = self.args.handled.load(Ordering::Relaxed);
        self.args.home.mailbox.tell(LeaderMsg::Idle { user, actor, handled });
    }

    /// Proposes an intent, in the order of the mailbox. The outcome comes back as a message.
    fn propose(&mut self, intent: Intent, key: Option<RequestKey>, mut then: AfterCommit) {
        let (home, user, term) = (self.args.home.clone(), self.args.user.clone(), self.args.term);
        if home.term() != Some(term) {
            return self.respond(&Err(ProposeError::NotLeader { leader: None }), then);
        }
        if !has_room_for(&home, &user, &self.record, &intent)
            && let AfterCommit::Reply(reply) | AfterCommit::Connected { reply, .. } = then
        {
            reply.send(Err(HomeError::Full));
            return;
        }
        tracing::trace!(target: "rollcall::path", hop = "UserState::propose");
        if let Intent::UpdateSession(session, _) = &intent
            && !self.changing.contains(session)
        {
            self.changing.push(session.clone());
        }
        let deletes = intent.is_deletion();
        let follows_deletion =
            !deletes && !matches!(intent, Intent::DropRemains) && (self.is_deleting || self.is_deleted());
        self.is_deleting |= deletes;
        let at = home.clock.unix_ms();
        let intent = with_quiet_window(intent.displacing(&self.displaceable), &self.record, at);
        let command = Command { user: user.clone(), term, at, key, intent };
        then.mark_proposed();
        let (group, myself) = (home.group.clone(), self.myself.clone());
        self.in_flight += 1;
        let on_outcome: OnOutcome = Box::new(move |result| {
            then.set_result(&result);
            if let Err(MessagingErr::SendErr(UserMsg::Committed { then, .. })) =
                myself.send_message(UserMsg::Committed { result, then })
            {
                // This actor has stopped. A successor may have read the record before the change.
                home.mailbox.tell(LeaderMsg::Refresh(user));
                if let AfterCommit::Reply(reply) = then {
                    home.mailbox.tell(LeaderMsg::Respond(Box::new(reply)));
                }
            }
        });
        group.propose_then(command, on_outcome);
        if follows_deletion {
            // Connections and timers act after a deletion, too. Their entries name the user, so the log must be erased past them.
            self.propose(Intent::DropRemains, None, AfterCommit::Reply(Responder::new().0));
        }
    }

    /// Handles the result of a proposal. Responses go through the partition's actor, which has published the change by then.
    fn respond(&mut self, result: &Result<Arc<Outcome>, ProposeError>, then: AfterCommit) {
        let (home, user) = (&self.args.home, &self.args.user);
        match (then, responder::response(result)) {
            (AfterCommit::Reschedule { timer, .. }, response) => {
                let has_failed =
                    matches!(response, Err(HomeError::Busy | HomeError::NoHome | HomeError::OutcomeUnknown));
                // Only a changed record sets the timer of the next transition.
                if has_failed || (timer == UserTimer::Transition && !changes_record(result)) {
                    let failed = TermEvent::TimerFailed { user: user.clone(), timer };
                    home.mailbox.tell_term(self.args.number, LeaderMsg::Event(failed));
                }
            }
            (AfterCommit::Connected { at, resumes, mut reply, .. }, Ok(CommandReply::Session(session))) => {
                let held = HeldSession { id: session.id.clone(), attachment: session.attachment };
                // If the leader term has ended, the next home learns of the connection from its node.
                reply.set_response(Ok(ActorReply::Connected { session, resumed: resumes }));
                home.mailbox.tell(LeaderMsg::Connected { user: user.clone(), at, held, reply: Box::new(reply) });
            }
            // The session ended in the meantime. Open another only if the request still waits: otherwise no node would end it.
            (
                AfterCommit::Connected { at, wanted, resumes: true, reply },
                Err(HomeError::Rejected(Rejection::UnknownSession)),
            ) if !reply.is_closed() => self.connect(at, RequestedSession { resume: None, ..wanted }, reply),
            // No session is in its grace period, so an idle one may give way.
            (
                AfterCommit::Connected { at, mut wanted, reply, .. },
                Err(HomeError::Rejected(Rejection::LimitExceeded { what: Capacity::Sessions, .. })),
            ) if wanted.conditions.displaces_idle && !reply.is_closed() => {
                wanted.conditions.displaces_idle = false; // a second rejection is final
                let opening =
                    Opening { session: session_spec(&at, &wanted), displace: Displace::Idle, quiet_window: None };
                let intent = Intent::OpenSession(Box::new(opening));
                self.propose(intent, None, AfterCommit::Connected { at, wanted, resumes: false, reply });
            }
            (AfterCommit::Reply(mut reply) | AfterCommit::Connected { mut reply, .. }, response) => {
                // A responder sends its response when it is dropped, so it does so without a leader term, too.
                reply.set_response(response.map(ActorReply::Written));
                home.mailbox.tell(LeaderMsg::Respond(Box::new(reply)));
            }
        }
    }

    /// Applies the change that came with a heartbeat, if it is one.
    fn heartbeat(&mut self, Heartbeat { session, update, key }: Heartbeat, reply: Responder) {
        let live = self.record.session(&session);
        // What the record has already may still undo a change that is in flight.
        let is_new = live.is_some_and(|live| self.changing.contains(&session) || update.changes(live));
        match Intent::for_session_update(session, update) {
            // With a key, the response must be remembered, a rejection too, and only committed responses are remembered.
            Some(change) if is_new || key.is_some() => self.propose(change, key, AfterCommit::Reply(reply)),
            _ => {
                reply.send(live.map(|_| ActorReply::Done).ok_or(HomeError::Rejected(Rejection::UnknownSession)));
            }
        }
    }

    /// Rejects a client whose previous session was revoked.
    fn check_previous(&self, wanted: &RequestedSession) -> Result<(), HomeError> {
        let (UserActorArgs { home, user, .. }, Some(previous)) = (&self.args, &wanted.conditions.previous) else {
            return Ok(());
        };
        let is_revoked = home.group.read(|view| view.is_recently_revoked(user, previous, home.clock.unix_ms()))??;
        if is_revoked { Err(HomeError::Rejected(Rejection::UnknownSession)) } else { Ok(()) }
    }

    fn connect(&mut self, at: ConnectionRef, wanted: RequestedSession, reply: Responder) {
        if let Err(error) = self.check_previous(&wanted) {
            reply.send(Err(error));
            return;
        }
        let resumed = wanted.resume.and_then(|hash| {
            let session = self.record.sessions.iter().find(|s| s.resume_hash == Some(hash))?;
            Some((session.id.clone(), hash))
        });
        let resumes = resumed.is_some();
        let intent = match resumed {
            Some((session, resume_hash)) => Intent::AttachSession { session, resume_hash, held_by: at.clone() },
            None => session_spec(&at, &wanted).into(),
        };
        self.propose(intent, None, AfterCommit::Connected { at, wanted, resumes, reply });
    }
}

fn session_spec(at: &ConnectionRef, wanted: &RequestedSession) -> SessionSpec {
    let (session, device, held_by) = (wanted.session.clone(), wanted.device.clone(), Some(at.clone()));
    SessionSpec::WebSocket(session, device, wanted.activity, held_by, Some(wanted.resume_hash))
}

fn changes_record(result: &Result<Arc<Outcome>, ProposeError>) -> bool {
    result.as_ref().is_ok_and(|outcome| outcome.record_changed || outcome.deleted)
}
