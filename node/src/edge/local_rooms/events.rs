//! The inputs and outputs of [`PartitionMembers`](super::partition::PartitionMembers).
//!
//! Outboxes and responders are only addresses to it: it passes them from events to effects.

use super::report::{Report, SentReport};
use crate::{
    edge::outboxes::outbox::Outbox,
    wire::{
        announcement::HeldSession,
        error::HomeError,
        leader_term::LeaderTerm,
        room::{RoomReply, RoomRequest, RoomUpdate},
        user_state::UserSnapshot,
    },
};
use rollcall_api::{
    rooms::{RoomEntry, RoomList},
    service::ServiceError,
};
use rollcall_presence::{Meta, NodeInstance, RoomId, SessionId, UnixMs, UserId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::oneshot;

/// The result of a request. Only a join has a list.
pub(crate) type Outcome = Result<Option<RoomList>, ServiceError>;
pub(crate) type Responder = oneshot::Sender<Outcome>;

/// A room, and the number of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberKey(pub(crate) RoomId, pub(crate) u64);

/// A snapshot from a user's home, with the revision of its partition.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownUser {
    pub(crate) revision: u64,
    pub(crate) snapshot: Arc<UserSnapshot>,
}

#[derive(Debug, Clone)]
pub(crate) struct Client {
    pub(crate) user: UserId,
    /// A connection without a session can only observe.
    pub(crate) session: Option<HeldSession>,
    pub(crate) outbox: Arc<Outbox>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinKind {
    /// Clears a stored removal of the session.
    Plain,
    /// Fails if a removal is stored, or if the room's home cannot confirm that the session is still a listed member.
    Resume,
    /// Fails if a removal is stored.
    Recreate,
}

/// What this node may have missed when a request arrived. The request first checks that with the user's home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Suspicion {
    Nothing,
    /// That a newer connection has taken the session, because the node is cut off from the user's home.
    NewerConnection,
    /// That, or a removal, because the cluster may have run without the node.
    Absence,
}

/// Why a connection is taken out of a room without a `leave`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExitCause {
    /// A backend has removed the user, or the user has left the room's group. The client is notified.
    Removed,
    /// The session has ended, or belongs to a newer connection.
    Superseded,
    /// A gateway has closed the stream.
    Closed,
    /// The connection is gone, and its grace period is over.
    Expired,
}

/// What can be requested for one connection in one room. Its requests run one after the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Without an `entry`, the connection observes.
    Join {
        entry: Option<RoomEntry>,
        kind: JoinKind,
        at: UnixMs,
    },
    SetState(Meta),
    Leave,
    Exit(ExitCause),
    /// Shows the member with its user's current visibility and device.
    FollowUser,
    /// Only waits for the earlier requests.
    Wait,
}

#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) request: Request,
    pub(crate) suspicion: Suspicion,
    pub(crate) responder: Option<Responder>,
}

impl From<Request> for Operation {
    fn from(request: Request) -> Self {
        Self { request, suspicion: Suspicion::Nothing, responder: None }
    }
}

/// How a member has lost its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Its grace period began at this time of the monotonic clock.
    Since(u64),
    Revoked,
    /// Its gateway was disconnected. It stays until the gateway has named its members again.
    Gateway,
}

pub(crate) enum Event<'a> {
    /// Only requests that come with their client can concern a connection that is not in the room.
    Request(MemberKey, Option<Client>, Operation),
    ConnectionLost(MemberKey, Loss),
    /// A stream has a new session, because its old one has ended.
    SessionRenewed(MemberKey, HeldSession),
    UserChanged(MemberKey, KnownUser),
    /// A resumed session has joined or left a room on this other node.
    SessionMoved(RoomId, HeldSession, NodeInstance),
    /// A room's home has pushed a change.
    Update(RoomUpdate),
    /// Removals no longer wait for this node.
    MayMissRemovals,
    /// The cluster has run without this node.
    DeclaredDead,
    /// The home of this leader term needs all members of this node.
    Announce(LeaderTerm, Responder),
    /// Comes once a second. The function says whether the grace period that began at a given time is over.
    Tick(&'a (dyn Fn(u64) -> bool + Sync)),

    // Each of the following is the response to one `Call`.
    /// Whether the session has ended, or has a newer connection.
    SessionChecked(MemberKey, bool),
    UserRead(MemberKey, Result<KnownUser, HomeError>),
    Response(Purpose, Result<RoomReply, HomeError>),
    Resend(Report),
    Reviewed(Reviewer, Review),
}

/// Why a request was sent to the rooms' home. It comes back with the response.
#[derive(Debug)]
pub(crate) enum Purpose {
    Report(Box<SentReport>),
    CatchUp(Vec<RoomId>),
    Forget,
    /// A step of the announcement with this number. It is not repeated at another home.
    Announcement(u64),
    /// The response is ignored.
    Notice,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Reviewer {
    Announcement(u64),
    Tick,
}

/// The response to [`Call::Review`]. It lacks the users and sessions whose homes did not respond soon.
#[derive(Debug, Default)]
pub(crate) struct Review {
    pub(crate) users: BTreeMap<UserId, KnownUser>,
    /// Those of the sessions that have ended, or have a newer connection.
    pub(crate) superseded: Vec<HeldSession>,
}

/// Work that waits for another node or for time. The driver responds to each call exactly once.
#[derive(Debug)]
pub(crate) enum Call {
    CheckSession(MemberKey, UserId, HeldSession),
    ReadUser(MemberKey, UserId),
    /// Clears the stored removal with this number, and then reads the user.
    ClearRemoval(MemberKey, UserId, SessionId, u64),
    Home(Purpose, RoomRequest),
    /// The first step of the announcement with this number: sends `Stopping` if the node stops, and checks whether it was declared dead.
    Prepare(u64),
    ResendAfter(u64, Report),
    /// Reads users, and checks sessions.
    Review(Reviewer, BTreeSet<UserId>, Vec<(UserId, HeldSession)>),
    /// Tells the other nodes that a resumed session has joined or left a room here. It has no response.
    BroadcastMoved(RoomId, HeldSession),
    /// The home's members of this node may be wrong. The response is a later [`Event::Announce`].
    AnnounceSoon,
}

/// Where a connection stands in a room, for the index of its rooms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    /// It has begun a join. If it has a session, the changes of this user are needed from now on.
    Joining(Option<UserId>),
    Member,
    Observer,
    /// It is not in the room anymore, but has requests left.
    Left,
    Gone,
}

#[derive(Debug)]
pub(crate) enum Effect {
    Call(Call),
    Respond(Responder, Outcome),
    /// These connections have something to be sent of the room.
    Mark(RoomId, Vec<Arc<Outbox>>),
    NotifyRemoved(RoomId, Arc<Outbox>),
    /// Drops such a notice if it was not sent yet.
    CancelRemoved(RoomId, Arc<Outbox>),
    Index(MemberKey, Place),
}

/// The time of an event, and what it has caused so far.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) instance: NodeInstance,
    /// By the monotonic clock.
    pub(super) now: u64,
    pub(super) effects: Vec<Effect>,
    /// Reports that are sent unless they have to wait.
    pub(super) reports: Vec<Report>,
    order: u64,
}

impl Context {
    pub(super) fn new(instance: NodeInstance) -> Self {
        Self { instance, now: 0, effects: Vec::new(), reports: Vec::new(), order: 0 }
    }

    pub(super) fn call(&mut self, call: Call) {
        self.effects.push(Effect::Call(call));
    }

    /// The number of the next report. The home ignores a report that a later one has overtaken.
    pub(super) fn next_order(&mut self) -> u64 {
        self.order += 1;
        self.order
    }
}
