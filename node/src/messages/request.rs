//! The messages between nodes and homes: what nodes ask of a user's home, and what homes send to the nodes that hold sockets.
//!
//! All of them can be encoded, so a request to another node is the same as one to this node.

use super::{
    everybody::{ChangesReply, ChangesRequest},
    grace::{GraceReply, GraceRequest},
    room::{RoomReply, RoomRequest, RoomUpdate},
};
use bincode::{Decode, Encode};
use rollcall_presence::{
    Activity, Answer, Carried, ConnectionAt, Device, HistoryEntry, Intent, ListKind, NodeInstance, Privacy, Profile,
    PublicPresence, Refusal, RequestKey, Session, SessionId, Setting, Status, UnixMs, UserId, Viewer,
};

/// The first version of the rules whose nodes know [`Update::Lost`].
pub const RULES_WITH_LOST_SESSIONS: u16 = 4;

/// A user, and whether the viewer blocks it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VettedUser {
    /// The user.
    pub user: UserId,
    /// Whether the viewer blocks it.
    pub blocked: bool,
}

/// One half of the decision about a viewer and a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Permission {
    /// The other one of the two: the viewer where the subject decides, the subject where the viewer decides.
    pub user: UserId,
    /// Whether the viewer may see the subject.
    pub allowed: bool,
}

/// A connection of a user.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConnectedUser {
    /// The user.
    pub user: UserId,
    /// The connection's number on its node.
    pub number: u64,
}

/// A live session, as its user is shown it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ListedSession {
    /// The session.
    pub session: Session,
    /// When it was last heard.
    pub last_heard: UnixMs,
}

/// The session that a connection wants to open or resume.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionWanted {
    /// The id for a new session, made by the node that holds the socket.
    pub session: SessionId,
    /// The device of a new session.
    pub device: Device,
    /// SHA-256 of the new session's resume token.
    pub resume_hash: [u8; 32],
    /// SHA-256 of the resume token that the client presents.
    pub resume: Option<[u8; 32]>,
}

/// A request to a home.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HomeRequest {
    /// Carry out a write. It is answered once it is durable.
    Write {
        /// The user.
        user: UserId,
        /// What the user wants to change.
        intent: Intent,
        /// The client's idempotency key.
        key: Option<RequestKey>,
    },
    /// A heartbeat of an HTTP session.
    Heartbeat {
        /// The user.
        user: UserId,
        /// The session.
        session: SessionId,
        /// Its activity, if the client sent one.
        activity: Option<Activity>,
        /// The client's idempotency key.
        key: Option<RequestKey>,
    },
    /// A sign of life of a WebSocket session. It is not answered.
    Heard {
        /// The user.
        user: UserId,
        /// The session.
        session: SessionId,
        /// When the session was heard.
        at: UnixMs,
    },
    /// Open or resume a session for a connection, and remember the connection.
    Connect {
        /// The user.
        user: UserId,
        /// The connection.
        at: ConnectionAt,
        /// The session; `None` for a connection that only observes.
        wanted: Option<SessionWanted>,
    },
    /// A connection is gone. This does not end its session: that takes a write.
    Disconnect {
        /// The user.
        user: UserId,
        /// The connection.
        at: ConnectionAt,
    },
    /// Return the user's contacts, and send later changes of them to this connection.
    Follow {
        /// The user.
        user: UserId,
        /// The connection.
        at: ConnectionAt,
    },
    /// The viewer's half of the visibility decision.
    Vet {
        /// The viewer.
        viewer: UserId,
        /// The subjects.
        subjects: Vec<UserId>,
    },
    /// The subjects' half of the visibility decision, and their presences. The home also sends all later changes of both to this node.
    Subscribe {
        /// The node that holds the socket.
        instance: NodeInstance,
        /// The viewer.
        viewer: Viewer,
        /// The subjects, all of this partition.
        subjects: Vec<UserId>,
    },
    /// This node no longer watches the subjects.
    Unsubscribe {
        /// The node.
        instance: NodeInstance,
        /// The subjects.
        subjects: Vec<UserId>,
    },
    /// The presences that the subjects allow the viewer to see.
    Presences {
        /// The viewer.
        viewer: Viewer,
        /// The subjects, all of this partition.
        subjects: Vec<UserId>,
    },
    /// The user's live sessions.
    Sessions(UserId),
    /// The user's status setting and presence.
    Status(UserId),
    /// The user's privacy setting.
    Privacy(UserId),
    /// The user's profile, if the subject's half of the decision allows it.
    Profile {
        /// The viewer.
        viewer: Viewer,
        /// The user.
        user: UserId,
    },
    /// Part of one of the user's lists.
    List {
        /// The user.
        user: UserId,
        /// The list.
        list: ListKind,
        /// Only entries after this id.
        after: Option<UserId>,
        /// The most entries to return.
        limit: u32,
    },
    /// Part of the user's history, newest first.
    History {
        /// The user.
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
    /// Return the status settings of these users, all of this partition, and send later changes to their connections. Known since
    /// [`RULES_WITH_TOLD_SETTING`](rollcall_presence::RULES_WITH_TOLD_SETTING).
    FollowSettings {
        /// The node that holds the sockets.
        instance: NodeInstance,
        /// The connections, with their users.
        connections: Vec<ConnectedUser>,
    },
    /// Return the presences of the partition's users that are shown with one of these statuses, in byte order. Known since
    /// [`RULES_WITH_USERS_BY_STATUS`](rollcall_presence::RULES_WITH_USERS_BY_STATUS).
    UsersByStatus {
        /// The statuses; offline users are never listed.
        statuses: Vec<Status>,
        /// Only users after this one.
        after: Option<UserId>,
        /// The most users to return.
        limit: u32,
    },
    /// A heartbeat of an HTTP session that names the status that the session carries. Known since
    /// [`RULES_WITH_SESSION_STATUS`](rollcall_presence::RULES_WITH_SESSION_STATUS).
    HeartbeatCarrying {
        /// The user.
        user: UserId,
        /// The session.
        session: SessionId,
        /// Its activity, if the client sent one.
        activity: Option<Activity>,
        /// What the session carries from now on.
        carried: Carried,
        /// The client's idempotency key.
        key: Option<RequestKey>,
    },
    /// About rooms whose home this is. Known since [`RULES_WITH_ROOMS`](rollcall_presence::RULES_WITH_ROOMS).
    Room(Box<RoomRequest>),
    /// Who has changed. Known since [`RULES_WITH_DELETIONS`](rollcall_presence::RULES_WITH_DELETIONS).
    Changes(ChangesRequest),
    /// About sessions in their grace period. Known since [`RULES_WITH_GRACE_CHECKS`](super::grace::RULES_WITH_GRACE_CHECKS).
    Grace(Box<GraceRequest>),
}

/// What a subject's home answers about one subject.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// Whether the subject allows the viewer.
    pub allowed: bool,
    /// The presence. It is sent even if it is not allowed, since other viewers on the node may see it.
    pub presence: PublicPresence,
}

/// The answer of a home.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HomeReply {
    /// To `Write`.
    Written(Answer),
    /// To `Heartbeat`, `Disconnect`, `Unsubscribe`.
    Done,
    /// To `Connect`.
    Connected {
        /// The session, `None` for an observer.
        session: Option<Session>,
        /// Whether an existing session was resumed.
        resumed: bool,
    },
    /// To `Follow`.
    Contacts {
        /// The contacts, and which of them the user blocks.
        contacts: Vec<VettedUser>,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// To `Vet`, in the order asked.
    Vetted {
        /// Whether the viewer blocks each subject.
        blocked: Vec<bool>,
        /// The revision of the viewer's partition.
        revision: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Subscribe`, in the order asked.
    Subscribed {
        /// One for each subject.
        grants: Vec<Grant>,
        /// The revision of the subjects' partition.
        revision: u64,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Presences`, in the order asked. A user that the viewer may not see looks like one that was never seen.
    Presences {
        /// One for each subject.
        presences: Vec<PublicPresence>,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Sessions`.
    Sessions(Vec<ListedSession>),
    /// To `Status`.
    Status {
        /// The setting.
        setting: Setting,
        /// The presence.
        presence: PublicPresence,
        /// Whether the home could not confirm its lease.
        stale: bool,
    },
    /// To `Privacy`.
    Privacy(Privacy),
    /// To `Profile`; `None` if there is none, or if the viewer may not see it.
    Profile(Option<Profile>),
    /// To `List`.
    List(Vec<(UserId, UnixMs)>),
    /// To `History`.
    History(Vec<HistoryEntry>),
    /// To `FollowSettings`, in the order asked.
    Settings {
        /// One for each connection.
        settings: Vec<Setting>,
        /// The revision of the users' partition.
        revision: u64,
    },
    /// To `UsersByStatus`.
    UsersByStatus {
        /// The users that were found.
        presences: Vec<PublicPresence>,
        /// The last user that was looked at; `None` if there are no others.
        last: Option<UserId>,
    },
    /// To `Room`.
    Room(Box<RoomReply>),
    /// To `Changes`.
    Changes(Box<ChangesReply>),
    /// To `Grace`.
    Grace(Box<GraceReply>),
}

/// Why a home did not carry out a request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum HomeError {
    /// The rules refuse the request. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Too many requests are in flight. Nothing has changed.
    #[error("too many requests in flight")]
    Busy,
    /// No home is known, or it cannot be reached. Nothing has changed.
    #[error("the partition leader for this user or room is unreachable")]
    NoHome,
    /// The outcome is unknown: the write may still take effect.
    #[error("the outcome is unknown")]
    Unknown,
    /// The home's store cannot be read.
    #[error("the partition leader cannot read its store")]
    Storage,
}

/// What a home sends to a node that holds sockets. Each message about presences, decisions or contacts has the partition's revision, and
/// is dropped if it is not newer than what the node has.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Update {
    /// A watched user's presence changed.
    Presence {
        /// The new presence, which names its user.
        presence: PublicPresence,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject's half of the decision changed for some viewers.
    SubjectDecides {
        /// The subject.
        subject: UserId,
        /// The viewers, and whether the subject allows each now.
        viewers: Vec<Permission>,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The subject was deleted. Its half of the decision is now `allowed` for all viewers.
    SubjectForgotten {
        /// The subject.
        subject: UserId,
        /// Whether users who are on none of the subject's lists may see it.
        allowed: bool,
        /// The revision of the subject's partition.
        revision: u64,
    },
    /// The viewer's half of the decision changed for some subjects.
    ViewerDecides {
        /// The connection's number.
        number: u64,
        /// The subjects, and whether the viewer allows each now.
        subjects: Vec<Permission>,
        /// The revision of the viewer's partition.
        revision: u64,
    },
    /// The user's contacts changed: the connection must watch the added ones and stop watching the removed ones.
    Follow {
        /// The connection's number.
        number: u64,
        /// Added contacts, and which of them the user blocks.
        added: Vec<VettedUser>,
        /// Removed contacts.
        removed: Vec<UserId>,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// A newer connection has taken over the session.
    Replaced {
        /// The connection's number.
        number: u64,
    },
    /// The session was ended on purpose, or the user was deleted.
    Revoked {
        /// The connection's number.
        number: u64,
    },
    /// The session ended although no client ended it: its node was declared dead, or it was silent for too long.
    Lost {
        /// The connection's number.
        number: u64,
    },
    /// The user's status setting changed. Only connections that asked for it are told.
    Setting {
        /// The numbers of the user's connections. The setting is large, so it is sent once for all of them.
        numbers: Vec<u64>,
        /// The new setting.
        setting: Setting,
        /// The revision of the user's partition.
        revision: u64,
    },
    /// A room has changed in which somebody on this node is.
    Room(Box<RoomUpdate>),
}
