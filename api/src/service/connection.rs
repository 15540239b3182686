//! The interface of one connection: a WebSocket, an event stream, or a stream of a gateway.

use super::{
    dnd::DndState,
    error::{ServiceError, ServiceFuture},
    group_scope::GroupScope,
};
use crate::model::{
    rooms::{RoomChanges, RoomEntry, RoomList},
    roster::{RosterChanges, RosterList},
    wire::EncodedPresence,
};
use futures::future::BoxFuture;
use rollcall_presence::{
    Activity, Cause, Device, GroupId, Meta, NodeName, RoomId, SessionId, SessionUpdate, StatusSetting, UnixMs, UserId,
    Viewer, restrictions::UserToken,
};
use std::{
    sync::Arc,
    task::{Context, Poll},
};

/// A request to serve a WebSocket or an event stream.
#[derive(Debug, Clone)]
pub struct ConnectRequest {
    pub viewer: Viewer,
    /// The groups that its token may use.
    pub group_scope: GroupScope,
    /// The session of the connection; `None` for an observer.
    pub session: Option<NewSession>,
    /// Whether the connection watches the user's contacts, including later changes of that list.
    pub watch_contacts: bool,
    /// Whether the connection is sent the user's own manual status, initially and after each change.
    pub setting: bool,
    /// Its token, unless that is exempt from bans and revocations.
    pub token: Option<UserToken>,
}

/// The session that a connection opens or resumes.
#[derive(Debug, Clone)]
pub struct NewSession {
    pub device: Device,
    /// The resume token of an earlier session, as the client sent it. An expired or unknown token, or one of another user, opens a
    /// new session.
    pub resume: Option<String>,
    /// The resume token of a new session, if the client has chosen it. A session that has it already is resumed, so a client that
    /// repeats a handshake without a `welcome` gets one session.
    pub proposed_resume: Option<String>,
    /// The activity of a new session. A resumed one keeps its own.
    pub activity: Activity,
    /// The session that the client has lost. If that was revoked recently, none opens.
    pub previous: Option<SessionId>,
    /// Whether a new session may displace an idle one at the limit.
    pub displaces_idle: bool,
}

impl NewSession {
    /// Opens or resumes a session without further conditions.
    #[must_use]
    pub fn new(device: Device, activity: Activity, resume: Option<String>) -> Self {
        Self { device, resume, proposed_resume: None, activity, previous: None, displaces_idle: false }
    }
}

/// A request to open a stream of a gateway.
#[derive(Debug, Clone)]
pub struct StreamRequest {
    pub user: UserId,
    /// `None` keeps the device of an existing session.
    pub device: Option<Device>,
    /// `None` keeps its activity.
    pub activity: Option<Activity>,
    /// As in [`ConnectRequest`].
    pub watch_contacts: bool,
    /// As in [`ConnectRequest`].
    pub setting: bool,
}

/// The first message on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Welcome {
    /// The session, `None` for an observer.
    pub session: Option<SessionId>,
    /// Whether the connection resumed an earlier session.
    pub resumed: bool,
    /// The node that serves the connection.
    pub node: NodeName,
    /// The token that resumes this session later; `None` for an observer.
    pub resume: Option<String>,
}

/// Why the server closes a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GoodbyeReason {
    /// The node is being drained.
    Drain,
    TokenExpired,
    /// A newer connection took over the session.
    Replaced,
    /// A new session took the place of this idle one. On the wire, it is `replaced` with a flag.
    Displaced,
    /// The session was ended, or the user deleted.
    Revoked,
    /// The client reads too slowly.
    Slow,
    Shutdown,
    /// The node lost contact with the cluster.
    Isolated,
}

impl GoodbyeReason {
    /// One for each name on the wire.
    pub const ALL: [Self; 7] =
        [Self::Drain, Self::TokenExpired, Self::Replaced, Self::Revoked, Self::Slow, Self::Shutdown, Self::Isolated];

    /// The name of the reason on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::TokenExpired => "token_expired",
            Self::Replaced | Self::Displaced => "replaced",
            Self::Revoked => "revoked",
            Self::Slow => "slow",
            Self::Shutdown => "shutdown",
            Self::Isolated => "isolated",
        }
    }

    pub fn close_code(self) -> u16 {
        match self {
            Self::Drain => 4000,
            Self::TokenExpired => 4001,
            Self::Replaced | Self::Displaced => 4002,
            Self::Revoked => 4003,
            Self::Slow => 4004,
            Self::Shutdown => 4005,
            Self::Isolated => 4006,
        }
    }
}

/// Something to send on a connection.
#[derive(Debug)]
pub enum Delivery {
    /// Changed presences of watched users, at most one for each user and at most 500 together.
    Presences(Vec<Arc<EncodedPresence>>),
    /// Contacts that are no longer watched.
    Unwatched(Vec<UserId>),
    /// Changes of the contact list: each user, and whether it is a contact now. Delivered only after [`Connection::track_contacts`].
    Contacts(Vec<(UserId, bool)>),
    /// The user's current manual status.
    ManualStatus(Arc<StatusSetting>),
    /// The user's snooze and quiet hours.
    Dnd(Box<DndState>),
    /// The complete list of a room. It replaces the client's list.
    RoomList(Box<RoomList>),
    RoomChanges(Arc<RoomChanges>),
    /// The connection was removed from the room. It gets nothing more about the room.
    RoomRemoved(RoomId),
    /// The whole roster of a group. It replaces the client's.
    Roster(Box<RosterList>),
    RosterChanges(Box<RosterChanges>),
    /// The user is no longer a member of a followed group. The connection gets nothing more about the group.
    Unfollowed(GroupId),
    /// The server closes the connection.
    Goodbye {
        /// Why the server closes it.
        reason: GoodbyeReason,
        /// How long the client should wait before it reconnects, ms.
        after_ms: u64,
    },
}

/// The user's contacts, for a client that already knows some of them.
#[derive(Debug, Clone, Default)]
pub struct WatchedContacts {
    /// The presences that are newer than the known versions, and those of all contacts that the client did not know.
    pub presences: Vec<Arc<EncodedPresence>>,
    /// Users that the client knows as contacts but that have been removed from the list.
    pub unwatched: Vec<UserId>,
    pub count: usize,
}

/// How a connection ended. This decides what happens to its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// The client closed the connection with code 1000 or without a code, or the session was revoked. The session ends now.
    Closed,
    /// The connection ended in any other way. The session stays alive for its grace period.
    Lost {
        /// The last contact with the client.
        last_contact: UnixMs,
        /// What the history says if the session is not resumed.
        cause: Option<Cause>,
    },
}

/// How a socket was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropKind {
    /// Without a close frame from either side.
    Broken,
    /// With the code 1001, which both a stopping proxy and a closing browser tab send.
    GoingAway,
}

/// A served connection. Dropping it without [`close`](Connection::close) counts as a connection lost now.
pub trait Connection: Send + 'static {
    /// Returns what to send next. Only one task may poll it. The latest presence of a watched user replaces an older one that is
    /// still pending.
    fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Delivery>;

    /// Ready when [`poll_delivery`](Self::poll_delivery) would return something. The delivery stays pending, and newer state may
    /// still replace it. Otherwise the task is woken when there is something. An implementation that does not know may always return
    /// ready; this costs a timer for each delivery.
    fn poll_pending(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let _ = cx;
        Poll::Ready(())
    }

    /// Starts watching `users`, each with the version that the client already has, if any. Returns the snapshot for the
    /// request. For users with a known version it contains only newer presences, and version 0 for those that the client may no
    /// longer see. It includes everything that was pending for these users.
    ///
    /// # Errors
    /// `LimitExceeded` (`watches`) or `Unavailable`; nothing changed.
    fn watch(&mut self, users: Vec<(UserId, Option<u64>)>) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>>;

    /// Returns the snapshot of the user's contacts that follows `welcome`, if the connection watches them. Called once.
    ///
    /// # Errors
    /// `Unavailable`; the client has to connect again.
    fn contacts_snapshot(&mut self) -> ServiceFuture<'_, Vec<Arc<EncodedPresence>>>;

    /// Follows the user's contacts from now on, including later changes of that list. `known` has the contacts that the client knows,
    /// each with its version.
    ///
    /// # Errors
    /// `LimitExceeded` (`watches per user`) or `Unavailable`; nothing changed.
    fn watch_contacts(&mut self, known: Vec<(UserId, u64)>) -> ServiceFuture<'_, WatchedContacts>;

    /// Takes the users of the last snapshot whose home has not responded. They are delivered once it does.
    fn take_unconfirmed(&mut self) -> Vec<UserId> {
        Vec::new()
    }

    /// Delivers [`Delivery::Contacts`] from now on, while the contacts are watched.
    fn track_contacts(&mut self);

    /// Takes the content of a pending [`Delivery::Contacts`].
    fn take_contact_changes(&mut self) -> Vec<(UserId, bool)>;

    /// Stops watching `users`. No delivery about them follows.
    fn unwatch(&mut self, users: Vec<UserId>) -> ServiceFuture<'_, ()>;

    /// Changes the session, and returns once that is durable.
    ///
    /// # Errors
    /// `UnknownSession` when it has ended, or `Unavailable`.
    fn update_session(&mut self, update: SessionUpdate) -> ServiceFuture<'_, ()>;

    /// Opens a gateway's stream again, without its watches and rosters. Returns whether it has a new session.
    fn reopen(&mut self, request: StreamRequest) -> ServiceFuture<'_, bool>;

    /// Joins a room, or replaces the connection's entry in it. `entry` is `None` for a connection without a session, which only watches.
    /// The changes after the returned list are delivered.
    ///
    /// # Errors
    /// `LimitExceeded` or `Unavailable`; nothing changed.
    fn join_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList>;

    /// The same only if the session is still a listed member, so that it never undoes a removal.
    ///
    /// # Errors
    /// Also `Conflict`, if the room's home cannot confirm that.
    fn rejoin_room(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList>;

    /// Like `join_room`, unless the session was removed from the room and has not joined it with `join_room` since.
    ///
    /// # Errors
    /// Also `Conflict` in that case.
    fn recreate_member(&mut self, room: RoomId, entry: Option<RoomEntry>) -> ServiceFuture<'_, RoomList>;

    /// Watches a room without being in it, and ends the session's membership. Such rooms have their own limit.
    ///
    /// # Errors
    /// As for `join_room`, or with `recreates` as for `recreate_member`.
    fn observe_room(&mut self, room: RoomId, recreates: bool) -> ServiceFuture<'_, RoomList>;

    /// Replaces the state of the connection's member. The caller runs the future in a task of its own, and one at a time for each room.
    ///
    /// # Errors
    /// `NotInRoom`, or `Unavailable`; nothing changed.
    fn set_room_state(&self, room: &RoomId, state: Meta) -> BoxFuture<'static, Result<(), ServiceError>>;

    /// Leaves a room and stops its deliveries.
    fn leave_room<'a>(&'a mut self, room: &'a RoomId) -> BoxFuture<'a, ()>;

    /// The rooms that the connection is in or observes.
    fn rooms(&self) -> Vec<RoomId>;

    /// Names the rooms that only a group permits, each with that group, in place of those named before. Once the user is not in the
    /// group, the service removes the connection from the room, even if it is not polled or is in its grace period. While the service
    /// cannot confirm the group, it withholds the room's changes.
    fn require_groups(&mut self, rooms: Vec<(RoomId, GroupId)>);

    /// Follows a group, or returns its roster again. The changes after the returned roster are delivered.
    ///
    /// # Errors
    /// `NotAMember`, `LimitExceeded` or `Unavailable`; nothing changed.
    fn follow_group(&mut self, group: GroupId) -> ServiceFuture<'_, RosterList>;

    /// Stops following a group. No delivery about it follows.
    fn unfollow_group(&mut self, group: &GroupId);

    /// Replaces the groups that the connection may use, for a new token. No later delivery shows anything through other groups.
    fn set_group_scope(&mut self, scope: GroupScope) -> BoxFuture<'_, ()>;

    /// The user's current groups, as far as the connection may use them.
    ///
    /// # Errors
    /// `Unavailable`.
    fn groups(&mut self) -> ServiceFuture<'_, Arc<[GroupId]>>;

    /// Returns how many pending presences were replaced by newer ones since the last call.
    fn take_conflated(&mut self) -> u64 {
        0
    }

    /// Records contact with the client at `at`. This is cheap and never writes to disk.
    fn record_contact(&mut self, at: UnixMs);

    /// Records an end of the socket that a proxy may have caused. Many such drops at once pause the grace periods.
    fn record_drop(&self, _kind: DropKind) {}

    /// Ends the connection. If the session ends [now](Disconnect::Closed), this returns once it has ended. The session ends even if the
    /// caller does not wait.
    fn close(self: Box<Self>, ending: Disconnect) -> BoxFuture<'static, ()>;
}
