//! The messages between nodes and homes: the requests that nodes send to a user's home, and what homes send to the nodes that hold sockets.
//!
//! All of them can be encoded, so a request to another node is the same as one to this node.

pub use super::permission::Permission;
use super::{
    activity::ActivityReport,
    bans::{BanSearch, FoundBans},
    change_feed::{ChangesReply, ChangesRequest},
    grace::{GraceReply, GraceRequest, LostConnection},
    group_members::{MembersReply, MembersRequest},
    member_feed::{FeedReply, FeedRequest},
    private_data::PrivateDataReply,
    requested_session::RequestedSession,
    retired::Retired,
    room::{RoomReply, RoomRequest, RoomUpdate},
    user_state::UserState,
};
use bincode::{
    Decode, Encode,
    de::{Decoder, read::Reader as _},
    error::DecodeError,
};
use rollcall_presence::{
    Cause, CommandReply, ConnectionRef, GatewayId, GroupId, HistoryEntry, Intent, ListKind, NodeInstance, Privacy,
    Profile, PublicPresence, Rejection, RequestKey, Session, SessionId, SessionUpdate, Status, StatusSetting, UnixMs,
    UserId, Viewer,
    gateway::Lease,
    restrictions::{Restrictions, UserToken},
};

/// A user, and whether the viewer blocks it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CheckedUser {
    pub user: UserId,
    /// Whether the viewer blocks it.
    pub blocked: bool,
}

/// A live session, as its user is shown it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ListedSession {
    pub session: Session,
    /// When it was last seen.
    pub last_seen: UnixMs,
}

/// A new connection, and what it needs from its user's home.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Open {
    pub user: UserId,
    pub at: ConnectionRef,
    /// The session; `None` for a connection that only observes.
    pub wanted: Option<RequestedSession>,
    /// Whether to execute [`HomeRequest::Follow`] too.
    pub follow: bool,
    /// Whether to execute [`HomeRequest::Track`] too.
    pub track: bool,
    /// For a lease or a stream of a gateway: what opens its session, in place of `wanted`.
    pub intent: Option<Intent>,
}

/// The response to an [`Open`]. The node must request separately what is missing in it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Opened {
    /// The session; `None` for an observer.
    pub session: Option<Session>,
    /// Whether an existing session was resumed.
    pub resumed: bool,
    /// The contacts and their revision, unless there are many.
    pub contacts: Option<(Vec<CheckedUser>, u64)>,
    pub state: Option<UserState>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HomeRequest {
    /// Execute a write. The response is sent once it is durable.
    Write {
        user: UserId,
        /// What the user wants to change.
        intent: Intent,
        /// The client's idempotency key.
        key: Option<RequestKey>,
    },
    /// A heartbeat of an HTTP session.
    Heartbeat {
        user: UserId,
        session: SessionId,
        /// The values that the client has sent with it.
        update: SessionUpdate,
        /// The client's idempotency key.
        key: Option<RequestKey>,
    },
    /// A liveness signal of a WebSocket session. It has no response.
    Touch {
        user: UserId,
        session: SessionId,
        /// When the session was seen.
        at: UnixMs,
    },
    /// A connection is gone. The grace period of its session begins.
    Disconnect {
        user: UserId,
        at: ConnectionRef,
        /// Why it was lost, for the history, and when its client was last seen.
        loss: Option<(Cause, UnixMs)>,
    },
    /// Return the user's contacts, and send later changes of them to this connection.
    Follow {
        user: UserId,
        at: ConnectionRef,
    },
    /// The viewer's half of the visibility decision.
    CheckBlocks {
        viewer: UserId,
        subjects: Vec<UserId>,
    },
    /// The subjects' half of the visibility decision, and their presences. The home also sends all later changes of both to this node.
    Subscribe {
        /// The node that holds the socket.
        instance: NodeInstance,
        viewer: Viewer,
        /// The subjects, all of this partition.
        subjects: Vec<UserId>,
    },
    /// This node no longer watches the subjects.
    Unsubscribe {
        instance: NodeInstance,
        subjects: Vec<UserId>,
    },
    /// The presences that the subjects allow the viewer to see.
    Presences {
        viewer: Viewer,
        /// The viewer's groups, sorted. With them, a shared group must permit the view, in place of the contacts.
        groups: Option<Vec<GroupId>>,
        /// The subjects, all of this partition.
        subjects: Vec<UserId>,
    },
    Sessions(UserId),
    /// The user's manual status and presence.
    Status(UserId),
    Privacy(UserId),
    /// The user's profile, if the subject's half of the decision allows it. `groups` is as in `Presences`.
    Profile {
        viewer: Viewer,
        groups: Option<Vec<GroupId>>,
        user: UserId,
    },
    /// Part of one of the user's lists.
    List {
        user: UserId,
        list: ListKind,
        /// Only entries after this id.
        after: Option<UserId>,
        /// The most entries to return.
        limit: u32,
    },
    /// Part of the user's history, newest first.
    History {
        user: UserId,
        /// From this time on.
        from: UnixMs,
        /// Before this time.
        to: UnixMs,
        /// Only entries with a lower sequence number.
        before: Option<u64>,
        /// The most entries to return.
        limit: u32,
    },
    /// Return the presences of the partition's users that are shown with one of these statuses, in byte order.
    UsersByStatus {
        /// The statuses; offline users are never listed.
        statuses: Vec<Status>,
        /// Only users after this one.
        after: Option<UserId>,
        /// The most users to return.
        limit: u32,
    },
    /// About rooms whose home this is.
    Room(Box<RoomRequest>),
    /// Who has changed.
    Changes(ChangesRequest),
    /// About sessions in their grace period.
    Grace(Box<GraceRequest>),
    /// A read of group membership.
    Members(Box<MembersRequest>),
    /// A poll of the member feed.
    MemberFeed(Box<FeedRequest>),
    /// Like `CheckBlocks`, and return the viewer's groups.
    CheckViewer {
        viewer: UserId,
        subjects: Vec<UserId>,
    },
    /// Remember a connection, and open or resume its session.
    Open(Box<Open>),
    /// Return the states of these users, all of this partition. Send the node their changes while they have a session or a connection.
    Track {
        instance: NodeInstance,
        users: Vec<UserId>,
    },
    /// Repeats `Disconnect` for these connections, in case that message was lost or went to an earlier home.
    Lost {
        cause: Option<Cause>,
        connections: Vec<LostConnection>,
    },
    Lease(GatewayId),
    /// A page of a gateway's open streams, from this number on.
    Streams(GatewayId, i64),
    /// Serve a request, unless the token is denied.
    WithToken(Box<WithToken>),
    /// The bans and revoked tokens of these users, all of this partition.
    Restrictions(Vec<UserId>),
    /// Whether these users, all of this partition, are at a device.
    Activity(Vec<UserId>),
    /// Like `Sessions`, with whether each is connected.
    ConnectedSessions(UserId),
    /// Search the partition for bans.
    Bans(BanSearch),
    /// What only an export shows of a user.
    PrivateData(UserId),
}

impl HomeRequest {
    /// The request itself, without the token that it may come with.
    pub fn inner(&self) -> &Self {
        if let Self::WithToken(with) = self { &with.request } else { self }
    }

    /// Whether this is a write, or a heartbeat that carries state.
    pub(crate) fn is_write(&self) -> bool {
        match self.inner() {
            Self::Heartbeat { update, .. } => !update.is_empty(),
            other => matches!(other, Self::Write { .. }),
        }
    }

    /// The idempotency key of such a request.
    pub(crate) fn key_mut(&mut self) -> Option<&mut RequestKey> {
        match self {
            Self::WithToken(with) => with.request.key_mut(),
            Self::Write { key, .. } => key.as_mut(),
            Self::Heartbeat { update, key, .. } if !update.is_empty() => key.as_mut(),
            _ => None,
        }
    }
}

/// A request on behalf of a token, to the home of its user.
#[derive(Debug, Clone, PartialEq, Eq, Encode)]
pub struct WithToken {
    pub token: UserToken,
    /// Any request without a token.
    pub request: HomeRequest,
}

/// The tag of [`HomeRequest::WithToken`].
const WITH_TOKEN_TAG: u8 = 33;

bincode::impl_borrow_decode!(WithToken);

impl<C> Decode<C> for WithToken {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let token = Decode::decode(decoder)?;
        // Nesting could overflow the stack. A byte above 250 begins a longer encoding of any tag.
        if matches!(decoder.reader().peek_read(1), None | Some([WITH_TOKEN_TAG | 251..=u8::MAX])) {
            return Err(DecodeError::Other("nested token"));
        }
        Ok(Self { token, request: Decode::decode(decoder)? })
    }
}

/// The response of a subject's home about one subject.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// Whether the subject allows the viewer.
    pub allowed: bool,
    /// The presence. It is sent even if it is not allowed, since other viewers on the node may see it.
    pub presence: PublicPresence,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HomeReply {
    /// To `Write`.
    Written(CommandReply),
    /// To `Heartbeat`, `Disconnect`, `Unsubscribe`.
    Done,
    /// From a user's actor to its own home, which adds the rest of `Opened`. It is never sent to a peer.
    Connected {
        /// The session, `None` for an observer.
        session: Option<Session>,
        /// Whether an existing session was resumed.
        resumed: bool,
    },
    /// To `Follow`.
    Contacts {
        /// The contacts, and which of them the user blocks.
        contacts: Vec<CheckedUser>,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// To `CheckBlocks`, in request order.
    BlocksChecked {
        /// Whether the viewer blocks each subject.
        blocked: Vec<bool>,
        /// The revision of the viewer's partition.
        revision: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Subscribe`, in request order.
    Subscribed {
        /// One for each subject.
        grants: Vec<Grant>,
        /// The revision of the subjects' partition.
        revision: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Presences`, in request order. A user that the viewer may not see looks like one that was never seen.
    Presences {
        /// One for each subject.
        presences: Vec<PublicPresence>,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    Sessions(Vec<ListedSession>),
    Status {
        setting: StatusSetting,
        presence: PublicPresence,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    Privacy(Privacy),
    /// To `Profile`; `None` if there is none, or if the viewer may not see it.
    Profile(Option<Profile>),
    List(Vec<(UserId, UnixMs)>),
    History(Vec<HistoryEntry>),
    /// Reserves its tag.
    ManualStatuses(Retired),
    UsersByStatus {
        /// The users that were found.
        presences: Vec<PublicPresence>,
        /// The last user that was looked at; `None` if there are no others.
        last: Option<UserId>,
    },
    Room(Box<RoomReply>),
    Changes(Box<ChangesReply>),
    Grace(Box<GraceReply>),
    Members(Box<MembersReply>),
    /// To `MemberFeed`; `None` if the home has no such subscription.
    MemberFeed(Option<Box<FeedReply>>),
    /// To `CheckViewer`.
    ViewerChecked {
        /// Whether the viewer blocks each subject, in request order.
        blocked: Vec<bool>,
        /// The viewer's groups, sorted.
        groups: Vec<GroupId>,
        /// The revision of the viewer's partition.
        revision: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    Opened(Box<Opened>),
    /// To `Track`, in request order.
    Tracked(Vec<UserState>),
    Lease(Option<Lease>),
    /// To `Streams`, in the order of their numbers.
    Streams(Vec<(i64, UserId)>),
    /// To `Restrictions`, in request order, and whether the home could not confirm its lease.
    Restrictions(Vec<Restrictions>, bool),
    /// To `Activity`, in request order.
    Activity(Vec<ActivityReport>),
    ConnectedSessions(Vec<(ListedSession, bool)>),
    Bans(FoundBans),
    PrivateData(Box<PrivateDataReply>),
}

/// Why a home did not execute a request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum HomeError {
    /// The state machine rejects the request. Nothing has changed.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Too many requests are in flight. Nothing has changed.
    #[error("too many requests in flight")]
    Busy,
    /// No home is known, or it cannot be reached. Nothing has changed.
    #[error("the partition leader for this user or room is unreachable")]
    NoHome,
    /// The outcome is unknown: the write may still take effect.
    #[error("the outcome is unknown")]
    OutcomeUnknown,
    /// The home's store cannot be read.
    #[error("the partition leader cannot read its store")]
    Storage,
    /// The replicas have no memory or disk space for the write. Nothing has changed.
    #[error("the replicas are full")]
    Full,
}

/// What a home sends to a node that holds sockets. Each message about presences, decisions or contacts has the partition's revision, and
/// is dropped if it is not newer than what the node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// A watched user's presence changed.
    Presence {
        /// The new presence, which names its user.
        presence: PublicPresence,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject's half of the decision changed for some viewers.
    SubjectDecision {
        subject: UserId,
        /// The viewers, and whether the subject allows each now.
        viewers: Vec<Permission>,
        /// Whether the subject is in a group, which may still permit the view.
        is_in_group: bool,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject was deleted. Its half of the decision is now `allowed` for all viewers.
    SubjectDeleted {
        subject: UserId,
        /// Whether users who are on none of the subject's lists may see it.
        allowed: bool,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The viewer's half of the decision changed for some subjects.
    ViewerDecision {
        number: u64,
        /// The subjects, and whether the viewer allows each now.
        subjects: Vec<Permission>,
        /// The revision of the viewer's partition.
        revision: u64,
    },
    /// The user's contacts changed: the connection must watch the added ones and stop watching the removed ones.
    Follow {
        number: u64,
        /// Added contacts, and which of them the user blocks.
        added: Vec<CheckedUser>,
        removed: Vec<UserId>,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// A newer connection has taken over the session.
    Replaced { number: u64 },
    /// The session was ended on purpose, or the user was deleted.
    Revoked { number: u64 },
    /// The session ended although no client ended it: its node was declared dead, or it was silent for too long.
    Lost { number: u64 },
    /// A room has changed in which someone on this node is.
    Room(Box<RoomUpdate>),
    /// A tracked user has changed.
    User(Box<UserState>),
    /// The user of an observer was banned, or had tokens revoked. Only the node knows whether its token is exempt.
    Restricted { number: u64 },
    /// The `Presence` that follows is a sample of the delivery latency.
    Sample {
        user: UserId,
        version: u64,
        /// When the home took up the change, by the home's clock.
        at: UnixMs,
    },
    /// A new session took the place of this idle one.
    Displaced { number: u64 },
}
