//! The actor of a user. It handles the user's requests and timers, turns them into intents, and keeps the live status in memory.
//!
//! The actor exists while the user has work in flight. If the user has sessions, it stays until it has been idle for a while, or a new
//! connection has got its contacts. It never awaits a commit: it proposes in the order of its mailbox, and the outcome comes back as a
//! message. The store holds the truth; everything here can be rebuilt from it and from the nodes that hold the user's sockets.

use super::{
    messages::{AfterCommit, UserMsg},
    responder::Responder,
};
use crate::{
    home::partition::HomePartition,
    messages::request::{HomeError, HomeReply, RequestedSession},
};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use rollcall_cluster::ProposeError;
use rollcall_presence::{
    Activity, Command, ConnectionRef, Intent, RequestKey, Session, SessionId, SessionKind, UserId, UserRecord,
};
use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

/// The arguments of a new user's actor.
pub struct UserActorArgs {
    /// The user.
    pub user: UserId,
    /// Its home.
    pub partition: Arc<HomePartition>,
    /// Counts messages in the mailbox.
    pub queued: Arc<AtomicU32>,
    /// Whether it replaces an actor that failed.
    pub is_restart: bool,
}

/// The state of a user's actor.
pub struct UserState {
    pub(crate) user: UserId,
    pub(crate) partition: Arc<HomePartition>,
    pub(crate) record: Arc<UserRecord>,
    queued: Arc<AtomicU32>,
    in_flight: u32,
    /// Sessions of which a change was proposed since nothing was in flight: the record may not have it yet.
    changing: Vec<SessionId>,
    /// Whether no request has arrived since the idle check, or a connection got its contacts.
    may_passivate: bool,
}

/// The actor of a user.
pub struct UserActor;

impl Actor for UserActor {
    type Msg = UserMsg;
    type State = UserState;
    type Arguments = UserActorArgs;

    async fn pre_start(&self, _: ActorRef<UserMsg>, start: UserActorArgs) -> Result<UserState, ActorProcessingErr> {
        let UserActorArgs { user, partition, queued, is_restart } = start;
        let record = partition.record(&user)?;
        let (in_flight, changing, may_passivate) = (0, Vec::new(), false);
        let mut state = UserState { user, partition, record, queued, in_flight, changing, may_passivate };
        if is_restart {
            // The failed actor's liveness signals are lost, so silence counts from now.
            for session in state.record.sessions.clone() {
                state.touch(&session.id, None);
                state.schedule_session(&session);
            }
            // Set the timer again if it had fired without effect.
            state.partition.schedule_status_expiry(&state.user, &state.record);
        }
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<UserMsg>,
        message: UserMsg,
        state: &mut UserState,
    ) -> Result<(), ActorProcessingErr> {
        if !matches!(message, UserMsg::Committed { .. }) {
            state.queued.fetch_sub(1, Ordering::AcqRel);
            // A new connection requests its contacts last. In a storm of connections, actors that stayed would take as much memory as the
            // sockets.
            state.may_passivate = matches!(message, UserMsg::Passivate | UserMsg::Follow { .. });
        }
        match message {
            UserMsg::Write { intent, key, reply } => state.propose(&myself, intent, key, AfterCommit::Reply(reply))?,
            UserMsg::Heartbeat { session, activity, session_status, key, reply } => {
                let change = Intent::for_session_update(session.clone(), activity, session_status);
                state.heartbeat(&myself, &session, change, key, reply)?;
            }
            UserMsg::Touch { session, at } => state.touch(&session, Some(at)),
            UserMsg::Connect { at, wanted, reply } => state.connect(&myself, at, wanted, reply)?,
            UserMsg::Follow { at, reply } => {
                state.partition.connections.upsert(&state.user, &at, |c| c.follows = true);
                let _ = reply.send(state.partition.contacts(&state.user));
            }
            UserMsg::Sessions(reply) => {
                let _ = reply.send(Ok(HomeReply::Sessions(state.sessions())));
            }
            UserMsg::Due(due) => state.due(&myself, due)?,
            UserMsg::Passivate => {}
            UserMsg::ApplyOutcome(outcome) => state.apply_outcome(&outcome)?,
            UserMsg::Committed { result, then } => {
                state.in_flight -= 1;
                state.committed(&myself, result, then)?;
            }
        }
        if state.in_flight == 0 {
            state.changing = Vec::new();
        }
        let idle = state.in_flight == 0 && (state.may_passivate || state.record.sessions.is_empty());
        if idle && state.partition.passivate(&state.user, &state.queued) {
            myself.stop(None);
        }
        Ok(())
    }
}

impl UserState {
    /// Proposes an intent, in the order of the mailbox. The outcome comes back as a message.
    pub(crate) fn propose(
        &mut self,
        myself: &ActorRef<UserMsg>,
        intent: Intent,
        key: Option<RequestKey>,
        mut then: AfterCommit,
    ) -> Result<(), ActorProcessingErr> {
        let Some(term) = self.partition.term() else {
            return self.committed(myself, Err(ProposeError::NotLeader { leader: None }), then);
        };
        tracing::trace!(target: "rollcall::path", hop = "UserState::propose");
        if let Intent::SetActivity { session, .. } | Intent::SetSessionStatus { session, .. } = &intent
            && !self.changing.contains(session)
        {
            self.changing.push(session.clone());
        }
        let command = Command { user: self.user.clone(), term, at: self.partition.clock.unix_ms(), key, intent };
        let proposal = self.partition.group.clone().propose(command);
        self.in_flight += 1;
        then.mark_proposed();
        let (myself, partition, user) = (myself.clone(), self.partition.clone(), self.user.clone());
        tokio::spawn(async move {
            let result = proposal.await;
            let outcome = result.clone().ok();
            then.set_result(&result);
            if myself.send_message(UserMsg::Committed { result, then }).is_err()
                && let Some(outcome) = outcome
            {
                partition.redeliver_outcome(&user, outcome, term).await;
            }
        });
        Ok(())
    }

    /// Records a liveness signal of a session, and applies the `change` that came with it.
    fn heartbeat(
        &mut self,
        myself: &ActorRef<UserMsg>,
        session: &SessionId,
        change: Option<Intent>,
        key: Option<RequestKey>,
        reply: Responder,
    ) -> Result<(), ActorProcessingErr> {
        let live = self.record.session(session);
        // What the record has already may still undo a change that is in flight.
        let is_new = live.is_some_and(|live| {
            change.as_ref().is_some_and(|change| self.changing.contains(session) || changes(live, change))
        });
        let (is_live, is_http) = (live.is_some(), live.is_some_and(|live| live.kind == SessionKind::Http));
        if is_http {
            self.touch(session, None);
        }
        match change {
            // With a key, the response must be remembered, a rejection too, and only committed responses are remembered.
            Some(change) if is_new || key.is_some() => self.propose(myself, change, key, AfterCommit::Reply(reply)),
            _ => {
                let rejected = HomeError::Rejected(rollcall_presence::Rejection::UnknownSession);
                let _ = reply.send(if is_live { Ok(HomeReply::Done) } else { Err(rejected) });
                Ok(())
            }
        }
    }

    fn connect(
        &mut self,
        myself: &ActorRef<UserMsg>,
        at: ConnectionRef,
        wanted: Option<RequestedSession>,
        reply: Responder,
    ) -> Result<(), ActorProcessingErr> {
        let Some(wanted) = wanted else {
            self.partition.connections.upsert(&self.user, &at, |_| ());
            let _ = reply.send(Ok(HomeReply::Connected { session: None, resumed: false }));
            return Ok(());
        };
        let resumed = wanted.resume.and_then(|hash| {
            let session = self.record.sessions.iter().find(|s| s.resume_hash == Some(hash))?;
            Some((session.id.clone(), hash))
        });
        let resumes = resumed.is_some();
        let intent = match resumed {
            Some((session, resume_hash)) => Intent::AttachSession { session, resume_hash, held_by: at.clone() },
            None => Intent::OpenSession {
                session: wanted.session.clone(),
                device: wanted.device.clone(),
                activity: Activity::Active,
                kind: SessionKind::WebSocket,
                held_by: Some(at.clone()),
                resume_hash: Some(wanted.resume_hash),
            },
        };
        self.propose(myself, intent, None, AfterCommit::Connected { at, wanted, resumes, reply })
    }

    pub(crate) fn open_instead(
        &mut self,
        myself: &ActorRef<UserMsg>,
        at: ConnectionRef,
        wanted: RequestedSession,
        reply: Responder,
    ) -> Result<(), ActorProcessingErr> {
        self.connect(myself, at, Some(RequestedSession { resume: None, ..wanted }), reply)
    }
}

/// Whether an intent changes what is known of its session.
fn changes(live: &Session, intent: &Intent) -> bool {
    match intent {
        Intent::SetActivity { activity, .. } => *activity != live.activity,
        Intent::SetSessionStatus { activity, session_status, .. } => {
            *session_status != live.session_status || activity.is_some_and(|activity| activity != live.activity)
        }
        _ => true,
    }
}
