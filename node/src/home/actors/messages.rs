//! The messages of the actors at a home: those of its users, of its partitions, and of their supervisor.

use super::responder::Responder;
use crate::{
    home::term::{Context, TermEffect, TermEvent, TermState, UserTimer},
    wire::{announcement::HeldSession, error::HomeError, requested_session::RequestedSession},
};
use ractor::ActorId;
use rollcall_cluster::ProposeError;
use rollcall_presence::{
    ConnectionRef, Intent, NodeInstance, Outcome, PartitionId, RequestKey, SessionId, SessionUpdate, UnixMs, UserId,
    displacement::Displaceable,
};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// A heartbeat of an HTTP session, with what the client sent.
#[derive(Debug)]
pub(crate) struct Heartbeat {
    pub(crate) session: SessionId,
    pub(crate) update: SessionUpdate,
    pub(crate) key: Option<RequestKey>,
}

/// The messages of a user's actor.
#[derive(Debug)]
pub(crate) enum UserMsg {
    /// Execute a write.
    Write { intent: Intent, key: Option<RequestKey>, reply: Responder },
    /// A heartbeat that may change something. Its liveness signal is recorded already.
    Heartbeat { heartbeat: Heartbeat, reply: Responder },
    /// Open or resume a session for a connection.
    Connect { at: ConnectionRef, wanted: RequestedSession, reply: Responder },
    /// Propose what a timer requires. The end of a session holds a permit until its result is known.
    Expire { timer: UserTimer, intent: Intent, permit: Option<OwnedSemaphorePermit> },
    /// The sessions that the next request may displace.
    Displaceable(Vec<Displaceable>),
    /// Report as idle once there is no work in flight.
    Passivate,
    /// Read the record again: it was changed without this actor.
    Refresh,
    /// The result of a proposal, and what to do with it.
    Committed { result: Result<Arc<Outcome>, ProposeError>, then: AfterCommit },
}

impl UserMsg {
    /// Responds to a request that the actor will not get.
    pub(crate) fn reject(self, error: HomeError) {
        if let Self::Write { reply, .. } | Self::Heartbeat { reply, .. } | Self::Connect { reply, .. } = self {
            reply.send(Err(error));
        }
    }
}

/// What to do with the result of a proposal.
#[derive(Debug)]
pub(crate) enum AfterCommit {
    /// Respond to the request.
    Reply(Responder),
    /// Remember the connection, and respond to the request.
    Connected { at: ConnectionRef, wanted: RequestedSession, resumes: bool, reply: Responder },
    /// Set the timer again if the proposal failed.
    Reschedule { timer: UserTimer, _permit: Option<OwnedSemaphorePermit> },
}

impl AfterCommit {
    /// The request is proposed. The caller can no longer assume that it had no effect.
    pub(crate) fn mark_proposed(&mut self) {
        if let Self::Reply(reply) | Self::Connected { reply, .. } = self {
            reply.mark_proposed();
        }
    }

    /// Stores the result, in case the actor stops before it can respond. A session that has opened is the exception: without the actor it
    /// is never linked to its connection, so the outcome stays unknown to the caller, which then reports the connection as lost.
    pub(crate) fn set_result(&mut self, result: &Result<Arc<Outcome>, ProposeError>) {
        match self {
            Self::Reply(reply) => reply.set_result(result),
            Self::Connected { reply, .. } if result.is_err() => reply.set_result(result),
            Self::Connected { .. } | Self::Reschedule { .. } => {}
        }
    }
}

/// Reads or changes the state of a leader term. Returns the effects, and what sends the reply after them.
pub(crate) type Query = Box<dyn FnOnce(&mut TermState, Context<'_>) -> (Vec<TermEffect>, Box<dyn FnOnce()>) + Send>;

/// A node begins or ceases to watch users.
pub(crate) struct WatchChange {
    pub(crate) instance: NodeInstance,
    pub(crate) subjects: Vec<UserId>,
    /// `None` if it ceases.
    pub(crate) admitted: Option<OwnedSemaphorePermit>,
}

/// The messages of a leader term.
pub(crate) enum LeaderMsg {
    /// Something has happened.
    Event(TermEvent),
    /// A request that concerns only the state.
    Query(Query),
    /// Nodes that have a place in the subscription table begin or cease to watch users.
    Watches(Vec<WatchChange>),
    /// Pass a request on to the user's actor.
    Forward { user: UserId, message: Box<UserMsg> },
    /// A heartbeat of an HTTP session.
    Heartbeat { user: UserId, heartbeat: Box<Heartbeat>, reply: Box<Responder> },
    /// Stop the user's actor once it has no work in flight.
    Passivate(UserId),
    /// A user's actor has opened or resumed a session for a connection. Remember that, and send the response.
    Connected { user: UserId, at: ConnectionRef, held: HeldSession, reply: Box<Responder> },
    /// Send the response to a write. The write's log entry is ahead of this in the mailbox, so it has been published.
    Respond(Box<Responder>),
    /// The user's record was changed without the user's current actor.
    Refresh(UserId),
    /// A user's actor is idle after it has handled this many messages.
    Idle { user: UserId, actor: ActorId, handled: u64 },
    /// Take over the next users from the previous home.
    ContinueRecovery,
}

/// When a message is handled. Otherwise it is dropped.
pub(crate) enum Condition {
    /// In any leader term.
    AnyTerm,
    /// In the leader term with this number.
    InTerm(u64),
    /// While this node leads in the Raft term of the leader term.
    Leading { _admitted: OwnedSemaphorePermit },
}

/// A message for a leader term.
pub struct Envelope {
    pub(crate) condition: Condition,
    pub(crate) message: LeaderMsg,
}

/// The messages of a partition's actor.
pub enum PartitionMsg {
    /// The role of this node in the partition may have changed.
    RoleChanged,
    /// Time has passed. These are the times at which the message was sent: every liveness signal until then is ahead of it in the mailbox.
    Tick {
        /// By the wall clock.
        unix_ms: UnixMs,
        /// By the monotonic clock.
        monotonic_ms: u64,
        /// Whether the wall clock can be trusted for expiries.
        is_trusted: bool,
    },
    /// For the leader term. It is dropped if there is none.
    Leader(Envelope),
    /// Work for this partition panicked. The actor fails with this reason, and is restarted.
    Fail(String),
}

/// The messages of the supervisor.
#[derive(Debug)]
pub enum SupervisorMsg {
    /// Start this suspended partition again if its pause is over.
    Resume(PartitionId),
}
