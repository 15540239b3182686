//! The messages of the actors at a home: those of its users, of its partitions, and of their supervisor.

use super::responder::Responder;
use crate::messages::request::RequestedSession;
use rollcall_cluster::{ProposeError, Role};
use rollcall_presence::{
    Activity, ConnectionRef, Intent, Outcome, PartitionId, RequestKey, SessionId, SessionStatus, UnixMs, UserId,
};
use std::sync::Arc;

/// The messages of a user's actor.
#[derive(Debug)]
pub enum UserMsg {
    /// Execute a write.
    Write {
        /// What the user wants to change.
        intent: Intent,
        /// The client's idempotency key.
        key: Option<RequestKey>,
        /// Where the response goes.
        reply: Responder,
    },
    /// A heartbeat of an HTTP session.
    Heartbeat {
        /// The session.
        session: SessionId,
        /// Its activity, if the client sent one.
        activity: Option<Activity>,
        /// The new session status, if the client sent one.
        session_status: Option<SessionStatus>,
        /// The client's idempotency key.
        key: Option<RequestKey>,
        /// Where the response goes.
        reply: Responder,
    },
    /// A liveness signal of a WebSocket session.
    Touch {
        /// The session.
        session: SessionId,
        /// When it was seen.
        at: UnixMs,
    },
    /// A connection begins.
    Connect {
        /// The connection.
        at: ConnectionRef,
        /// The session that it wants; `None` if it only observes.
        wanted: Option<RequestedSession>,
        /// Where the response goes.
        reply: Responder,
    },
    /// A connection subscribes to the user's contacts and their later changes.
    Follow {
        /// The connection.
        at: ConnectionRef,
        /// Where the response goes.
        reply: Responder,
    },
    /// A request for the live sessions.
    Sessions(Responder),
    /// A timer has fired.
    Due(UserTimer),
    /// The actor has been idle: stop, unless there is work in flight.
    Passivate,
    /// The outcome of a proposal that a failed predecessor of this actor made.
    ApplyOutcome(Arc<Outcome>),
    /// The result of a proposal.
    Committed {
        /// The result.
        result: Result<Arc<Outcome>, ProposeError>,
        /// What to do with it.
        then: AfterCommit,
    },
}

/// What a timer of a user is for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum UserTimer {
    /// A session may have been silent for too long.
    Session(SessionId),
    /// The manual status expires.
    ManualStatus,
}

/// What to do with the result of a proposal.
#[derive(Debug)]
pub enum AfterCommit {
    /// Respond to the request.
    Reply(Responder),
    /// Remember the connection, and respond to the request.
    Connected {
        /// The connection.
        at: ConnectionRef,
        /// The session that it wanted.
        wanted: RequestedSession,
        /// Whether it resumes a session.
        resumes: bool,
        /// Where the response goes.
        reply: Responder,
    },
    /// Set the timer again if the proposal failed.
    Reschedule(UserTimer),
}

impl AfterCommit {
    /// The request is proposed. The caller can no longer assume that it had no effect.
    pub(crate) fn mark_proposed(&mut self) {
        if let Self::Reply(reply) | Self::Connected { reply, .. } = self {
            reply.mark_proposed();
        }
    }

    /// Stores the result, in case the actor stops before it can respond. A session that has opened is the exception: without the actor it
    /// is never linked to its connection, so the outcome stays unknown to the caller, which then ends the session.
    pub(crate) fn set_result(&mut self, result: &Result<Arc<Outcome>, ProposeError>) {
        match self {
            Self::Reply(reply) => reply.set_result(result),
            Self::Connected { reply, .. } if result.is_err() => reply.set_result(result),
            Self::Connected { .. } | Self::Reschedule(_) => {}
        }
    }
}

/// The messages of a partition's actor.
#[derive(Debug)]
pub enum PartitionMsg {
    /// The role of this node in the partition changed.
    Role(Role),
    /// Timers have expired.
    Due(Vec<(UserId, UserTimer)>),
    /// Nodes were declared dead, or have announced their connections. There may be sessions that no node will end.
    Sweep,
    /// Work for this partition panicked. The actor fails with this reason, and is restarted.
    Fail(String),
}

/// The messages of the supervisor.
#[derive(Debug)]
pub enum SupervisorMsg {
    /// The pause of this partition is over: start it again.
    Resume(PartitionId),
}
