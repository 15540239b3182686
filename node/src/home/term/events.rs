//! What goes into the state of a leader term, and what comes out.

use crate::{
    home::{nodes::Nodes, rooms::Moment},
    time::grace_clock::Holder,
    wire::{
        announcement::HeldSession, message::SessionSeen, room::Orphan, update::UpdateBatch, user_state::UserSnapshot,
        user_view::UserUpdate,
    },
};
use rollcall_presence::{
    Cause, ConnectionRef, GroupId, Intent, NodeInstance, Outcome, Session, SessionId, UnixMs, UserId, UserRecord,
};
use std::sync::Arc;

/// Whether this home cannot reach a node.
pub(crate) type IsGone<'a> = &'a dyn Fn(&NodeInstance) -> bool;

/// The time of an event, and the cluster's members at that time.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) now: Moment,
    /// Only queried. Whatever must be sent is an effect.
    pub(crate) nodes: &'a dyn Nodes,
}

impl Context<'_> {
    /// How much has passed of a grace period that began at `since`.
    pub(crate) fn grace_elapsed(&self, since: u64, holder: Holder<'_>) -> u64 {
        self.nodes.grace_elapsed(0, since, holder, self.now.monotonic_ms)
    }
}

/// What a timer of a user is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum UserTimer {
    /// A session may have been silent for too long.
    Session(SessionId),
    /// The manual status expires.
    ManualStatus,
    /// A snooze, quiet hours or a scheduled status may start or end.
    Transition,
}

impl UserTimer {
    /// Whether the timers of all users may be due together, so that they must adapt to the pace of commits.
    pub(crate) fn is_paced(&self) -> bool {
        matches!(self, Self::Session(_) | Self::Transition)
    }
}

/// The outcome of a command, with what the store held right after its log entry.
#[derive(Debug)]
pub(crate) struct AppliedCommand {
    pub(crate) outcome: Arc<Outcome>,
    /// The user's record; `None` if the command changed nothing.
    pub(crate) record: Option<Arc<UserRecord>>,
    /// What the whole entry has changed about the user. Only the user's last command that changed something has this.
    pub(crate) update: Option<Box<UserUpdate>>,
}

/// Something that has happened. A `record` is the user's current one.
#[derive(Debug)]
pub(crate) enum TermEvent {
    /// A log entry was applied. Entries arrive in log order, but the store may be ahead of them.
    Applied(Vec<AppliedCommand>),
    /// A connection without a session has begun.
    Observing { user: UserId, at: ConnectionRef },
    /// A connection has opened or resumed a session.
    Connected { user: UserId, at: ConnectionRef, held: HeldSession, record: Arc<UserRecord> },
    /// A connection is gone.
    Disconnected { user: UserId, at: ConnectionRef, cause: Option<Cause> },
    /// A node no longer follows a group.
    GroupUnsubscribed { instance: NodeInstance, group: GroupId },
    /// A node reports when it last saw a WebSocket session.
    Touched { user: UserId, session: SessionId, at: UnixMs },
    /// The previous home reports when it last saw these sessions.
    Reported(Vec<SessionSeen>),
    /// A heartbeat has arrived for a session that is in the store, but was not recovered yet.
    Found { user: UserId, session: Box<Session> },
    /// Time has passed. Manual statuses expire only while the wall clock can be trusted. At most `may_end` paced timers fire.
    Tick { is_clock_trusted: bool, may_end: usize },
    /// The home could confirm its lease, or not. Without a quorum it receives no liveness signals, so session timers pause.
    QuorumChecked { has_quorum: bool },
    /// The result of [`TermEffect::ReadRecord`].
    TimerFired { user: UserId, timer: UserTimer, record: Arc<UserRecord> },
    /// A timer has fired, but nothing could be committed.
    TimerFailed { user: UserId, timer: UserTimer },
    /// A user's actor has failed, and may have lost timers that had fired.
    ActorFailed { user: UserId, record: Arc<UserRecord> },
    /// The live nodes have changed, or an announcement has ended, so there may be sessions without a connection.
    Sweep,
    /// All users were taken over from the previous home.
    Recovered,
    /// The user of a room member whose node is gone was read.
    OrphanRead { orphan: Orphan, user: UserSnapshot },
}

/// What the caller must do, in this order.
#[derive(Debug, PartialEq)]
pub(crate) enum TermEffect {
    /// Send a node a batch.
    Send { to: NodeInstance, batch: UpdateBatch },
    /// Send the replicas these last-seen times.
    Replicate(Vec<SessionSeen>),
    /// Read the user's record, and report [`TermEvent::TimerFired`].
    ReadRecord { user: UserId, timer: UserTimer },
    /// Have the user's actor propose `intent`. If that fails, report [`TermEvent::TimerFailed`].
    Propose { user: UserId, timer: UserTimer, intent: Box<Intent> },
}
