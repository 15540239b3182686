//! What is stored for a user: manual status, live sessions, privacy, profile, counts.
//!
//! A [`UserRecord`] is small (a few KiB at most). Contacts, blocks, groups, history and idempotency keys have rows of their
//! own.

use crate::{
    UnixMs,
    codec::{self, ExtendedFlag},
    dnd::{DndRules, StoredDnd},
    id::{Device, NodeName, SessionId},
    last_session::LastSession,
    limits::{PROFILE_META_MAX_BYTES, STATUS_META_MAX_BYTES},
    meta::Meta,
    origin::Origin,
    ring::status_fingerprint,
    room_removals::RoomRemovals,
    scheduled::ScheduledStatuses,
    status::{ManualStatus, SessionStatusKind, Status},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use serde::{Deserialize, Serialize};

const _: () = assert!(STATUS_META_MAX_BYTES < PROFILE_META_MAX_BYTES);

/// The manual status, with its text, metadata and expiry. A PUT replaces all of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusSetting {
    /// The status.
    pub status: ManualStatus,
    /// Free text, at most 512 bytes.
    pub text: Option<Box<str>>,
    /// A free JSON object, at most 2,048 bytes.
    pub meta: Meta,
    /// When the manual status expires.
    pub expires_at: Option<UnixMs>,
    /// Whether `text` and `meta` stay while the user is offline. Without it, the encoding is that of older protocol versions.
    pub show_offline: bool,
}

impl Encode for StatusSetting {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { status, text, meta, expires_at, show_offline } = self;
        (status, text, meta, ExtendedFlag(expires_at.is_some(), show_offline.then_some(()))).encode(encoder)?;
        expires_at.map_or(Ok(()), |at| at.encode(encoder))
    }
}

impl<C> Decode<C> for StatusSetting {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (status, text, meta) = Decode::decode(decoder)?;
        let ExtendedFlag(expires, show_offline) = ExtendedFlag::<()>::decode(decoder)?;
        let expires_at = if expires { Some(Decode::decode(decoder)?) } else { None };
        Ok(Self { status, text, meta, expires_at, show_offline: show_offline.is_some() })
    }
}

bincode::impl_borrow_decode!(StatusSetting);

impl StatusSetting {
    /// The default: no manual status.
    #[must_use]
    pub fn automatic() -> Self {
        Self { status: ManualStatus::Online, text: None, meta: Meta::empty(), expires_at: None, show_offline: false }
    }

    /// A hash that is the same on every node and in every release.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        status_fingerprint(&codec::encode(self))
    }
}

/// Whether the user is at the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// In use.
    Active = 0,
    /// Open, but not in use.
    Idle = 1,
}

/// The status that an app sets for one session, for example during a call. The user's manual status takes precedence.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct SessionStatus {
    /// The status.
    pub status: SessionStatusKind,
    /// Free text, at most 512 bytes.
    pub text: Option<Box<str>>,
}

/// How the cluster knows that a session is alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SessionKind {
    /// By heartbeats, which the user's home times.
    Http = 0,
    /// By its connection, which the node that holds the socket monitors.
    WebSocket = 1,
    /// By the lease of its gateway.
    Gateway = 2,
}

/// One incarnation of a node. After a restart, the node is a new instance with a higher generation.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct NodeInstance {
    /// The node's name.
    pub node: NodeName,
    /// The node's generation: it rises with each start.
    pub generation: u64,
}

/// A connection as the user's home knows it: the node instance that holds the socket, and that instance's number for
/// it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub struct ConnectionRef {
    /// The node instance.
    pub instance: NodeInstance,
    /// The connection's number. It counts the connections since the node started.
    pub number: u64,
}

/// A live session: one device of the user. Without newer fields, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// Its id.
    pub id: SessionId,
    /// The device it runs on.
    pub device: Device,
    /// Whether the user is at the device.
    pub activity: Activity,
    /// The session status. Since protocol version 4.
    pub session_status: SessionStatus,
    /// How the cluster knows that it is alive.
    pub kind: SessionKind,
    /// When it was opened.
    pub opened_at: UnixMs,
    /// The last stored contact. The home may know of later ones that are only in memory.
    pub last_contact: UnixMs,
    /// Counts the connections that have held the session. A report with an older number is ignored.
    pub attachment: u32,
    /// The connection that holds it (WebSocket only).
    pub held_by: Option<ConnectionRef>,
    /// SHA-256 of the resume token (WebSocket only).
    pub resume_hash: Option<[u8; 32]>,
    /// What the session adds to the public `meta`.
    pub meta: Option<Box<SessionMeta>>,
    /// Its stream, if a gateway has opened it.
    pub stream: Option<SessionStream>,
    /// Its removals from rooms. `None` if it never had one.
    pub room_removals: Option<Box<RoomRemovals>>,
}

impl Session {
    /// A session that opens `now`, without a connection.
    pub(crate) fn new(id: SessionId, device: Device, kind: SessionKind, now: UnixMs) -> Self {
        Self {
            id,
            device,
            activity: Activity::Active,
            session_status: SessionStatus::default(),
            kind,
            opened_at: now,
            last_contact: now,
            attachment: 0,
            held_by: None,
            resume_hash: None,
            meta: None,
            stream: None,
            room_removals: None,
        }
    }

    /// Its metadata, which may be empty.
    #[must_use]
    pub fn meta(&self) -> Meta {
        self.meta.as_ref().map_or_else(Meta::empty, |meta| meta.object.clone())
    }
}

/// The metadata of a session.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionMeta {
    /// A JSON object that is not empty.
    pub object: Meta,
    /// Among the sessions of a user, the one that changed its metadata last has the highest.
    pub order: u64,
}

/// The stream of a session. The session's id names the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SessionStream {
    /// The number that the gateway has chosen.
    pub number: i64,
    /// Whether the gateway has closed the stream, so that the session is in its grace period.
    pub is_closed: bool,
}

/// A client's change of its session. `None` leaves a value as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SessionUpdate {
    /// The activity.
    pub activity: Option<Activity>,
    /// The session status with its text.
    pub session_status: Option<SessionStatus>,
    /// The metadata.
    pub meta: Option<Meta>,
}

impl From<Activity> for SessionUpdate {
    fn from(activity: Activity) -> Self {
        Self { activity: Some(activity), ..Self::default() }
    }
}

impl SessionUpdate {
    /// Whether it has no value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether any of its values differs from that of `session`.
    #[must_use]
    pub fn changes(&self, session: &Session) -> bool {
        self.activity.is_some_and(|activity| activity != session.activity)
            || self.session_status.as_ref().is_some_and(|status| *status != session.session_status)
            || self.meta.as_ref().is_some_and(|meta| *meta != session.meta())
    }
}

/// The encoded form of a session's kind and its newer fields. The first two values are those of [`SessionKind`].
#[derive(Encode, Decode)]
enum EncodedKind {
    Http,
    WebSocket,
    Extended(SessionKind, Option<Box<SessionMeta>>, Option<SessionStream>),
    WithRemovals(SessionKind, Option<Box<SessionMeta>>, Option<SessionStream>, Box<RoomRemovals>),
}

/// The encoded form of a session's activity and session status. The first two values are those of
/// [`Activity`].
#[derive(Encode, Decode)]
enum EncodedActivity {
    Active,
    Idle,
    ActiveWithStatus(SessionStatus),
    IdleWithStatus(SessionStatus),
}

impl EncodedActivity {
    fn of(session: &Session) -> Self {
        match (session.activity, session.session_status == SessionStatus::default()) {
            (Activity::Active, true) => Self::Active,
            (Activity::Idle, true) => Self::Idle,
            (Activity::Active, false) => Self::ActiveWithStatus(session.session_status.clone()),
            (Activity::Idle, false) => Self::IdleWithStatus(session.session_status.clone()),
        }
    }

    fn parts(self) -> (Activity, SessionStatus) {
        match self {
            Self::Active => (Activity::Active, SessionStatus::default()),
            Self::Idle => (Activity::Idle, SessionStatus::default()),
            Self::ActiveWithStatus(session_status) => (Activity::Active, session_status),
            Self::IdleWithStatus(session_status) => (Activity::Idle, session_status),
        }
    }
}

impl Encode for Session {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { id, device, kind, opened_at, last_contact, attachment, held_by, resume_hash, .. } = self;
        let kind = match (kind, &self.meta, &self.room_removals) {
            (_, meta, Some(removals)) => EncodedKind::WithRemovals(*kind, meta.clone(), self.stream, removals.clone()),
            (SessionKind::Http, None, _) => EncodedKind::Http,
            (SessionKind::WebSocket, None, _) => EncodedKind::WebSocket,
            _ => EncodedKind::Extended(*kind, self.meta.clone(), self.stream),
        };
        (id, device, EncodedActivity::of(self), kind, opened_at, last_contact, attachment, held_by, resume_hash)
            .encode(encoder)
    }
}

impl<C> Decode<C> for Session {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (id, device) = Decode::decode(decoder)?;
        let (activity, session_status) = EncodedActivity::decode(decoder)?.parts();
        let (kind, opened_at, last_contact, attachment, held_by, resume_hash) = Decode::decode(decoder)?;
        let (kind, meta, stream, room_removals) = match kind {
            EncodedKind::Http => (SessionKind::Http, None, None, None),
            EncodedKind::WebSocket => (SessionKind::WebSocket, None, None, None),
            EncodedKind::Extended(kind, meta, stream) => (kind, meta, stream, None),
            EncodedKind::WithRemovals(kind, meta, stream, removals) => (kind, meta, stream, Some(removals)),
        };
        Ok(Self {
            id,
            device,
            activity,
            session_status,
            kind,
            opened_at,
            last_contact,
            attachment,
            held_by,
            resume_hash,
            meta,
            stream,
            room_removals,
        })
    }
}

bincode::impl_borrow_decode!(Session);

/// Which viewers may see a part of the presence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    /// Every viewer that may see the presence.
    Contacts = 0,
    /// No viewer.
    Nobody = 1,
}

/// The privacy setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Privacy {
    /// Which viewers see `last_seen`, and also `since` while the user is offline.
    pub last_seen: Audience,
    /// Which viewers see the devices.
    pub devices: Audience,
}

impl Default for Privacy {
    fn default() -> Self {
        Self { last_seen: Audience::Contacts, devices: Audience::Contacts }
    }
}

/// Stored data about the user that is not part of the presence.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Profile {
    /// A name to show, at most 128 bytes.
    pub name: Option<Box<str>>,
    /// A free JSON object, at most 4,096 bytes.
    pub meta: Meta,
}

impl Profile {
    /// The profile that viewers get when none is set or they may not see it.
    #[must_use]
    pub fn empty() -> Self {
        Self { name: None, meta: Meta::empty() }
    }

    /// What strangers in the same room may see: the name and the picture.
    #[must_use]
    pub fn shown_in_rooms(self) -> Self {
        let picture = self.meta.members().into_iter().filter(|(key, _)| *key == "\"picture\"");
        Self { name: self.name, meta: Meta::from_members(picture, PROFILE_META_MAX_BYTES).unwrap_or_else(Meta::empty) }
    }
}

/// When the user was shown online and offline. Invisibility is applied here already, privacy is not. Only
/// `apply` changes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Shown {
    /// The public status.
    pub status: Status,
    /// When that status began; `None` when the user was never seen.
    pub since: Option<UnixMs>,
    /// The last contact that viewers were allowed to see. Only a time correction moves it back.
    pub last_seen: Option<UnixMs>,
    /// The version of the public presence; 0 before its first change.
    pub version: u64,
}

/// The revisions of the partition at which parts of a user last changed. They are internal: their steps depend on other users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Revisions {
    /// Of the public presence; 0 before its first change.
    pub presence: u64,
    /// Of the contacts, blocks and groups, or of the user's creation. It is never 0, which stands for a user without a record.
    pub lists: u64,
}

impl Revisions {
    /// Those of a record that stores none. Before protocol version 11, a version was the revision of its change.
    #[must_use]
    pub fn implied_by(shown: &Shown) -> Self {
        Self { presence: shown.version, lists: 1 }
    }
}

/// Everything about a user that is small and changes together. Without newer fields, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserRecord {
    /// The manual status.
    pub setting: StatusSetting,
    /// Live sessions, oldest first.
    pub sessions: Vec<Session>,
    /// The privacy setting.
    pub privacy: Privacy,
    /// What viewers are shown.
    pub shown: Shown,
    /// How many contacts the user has.
    pub contacts: u32,
    /// How many blocks the user has.
    pub blocks: u32,
    /// Sequence of the oldest history entry kept.
    pub history_first: u64,
    /// Sequence of the next history entry.
    pub history_next: u64,
    /// Whether a profile row exists.
    pub has_profile: bool,
    /// How many groups the user is in. Since protocol version 5.
    pub groups: u32,
    /// Only a token that was issued after this second may set the profile.
    pub profile_mark_s: u64,
    /// The end of the last session. It is `Unknown` while there is a live one.
    pub last_session: LastSession,
    /// The snooze and the quiet hours.
    pub dnd: Option<Box<StoredDnd>>,
    /// While the user is invisible: the last visible manual status, if a sign-off would have left its text and it has not expired.
    pub before_invisible: Option<Box<StatusSetting>>,
    /// The scheduled statuses.
    pub scheduled: ScheduledStatuses,
    /// `None` for a user who was first stored before protocol version 11.
    pub origin: Option<Origin>,
    /// When the presence and the lists last changed.
    pub revisions: Revisions,
}

/// Added to the flags of an encoded record that has a [`LastSession`].
const WITH_LAST_SESSION: u8 = 8;
/// The same for `dnd` and `before_invisible`, which follow it.
const WITH_DND: u8 = 16;
/// The same for `scheduled`.
const WITH_SCHEDULED: u8 = 32;
/// The same for `origin`.
const WITH_ORIGIN: u8 = 64;
/// The same for `revisions`, which come last.
const WITH_REVISIONS: u8 = 128;

impl Encode for UserRecord {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { setting, sessions, privacy, shown, contacts, blocks, history_first, history_next, .. } = self;
        (setting, sessions, privacy, shown, contacts, blocks, history_first, history_next).encode(encoder)?;
        let has_last_session = self.last_session != LastSession::Unknown;
        let has_dnd = self.dnd.is_some() || self.before_invisible.is_some();
        let revisions = Some(self.revisions).filter(|revisions| *revisions != Revisions::implied_by(shown));
        let flags = u8::from(self.has_profile)
            + u8::from(has_last_session) * WITH_LAST_SESSION
            + u8::from(has_dnd) * WITH_DND
            + u8::from(!self.scheduled.is_empty()) * WITH_SCHEDULED
            + u8::from(self.origin.is_some()) * WITH_ORIGIN
            + u8::from(revisions.is_some()) * WITH_REVISIONS;
        match (self.groups, self.profile_mark_s) {
            (0, 0) => flags.encode(encoder),
            (groups, 0) => (flags + 2, groups).encode(encoder),
            both => (flags + 4, both).encode(encoder),
        }?;
        if has_last_session {
            self.last_session.encode(encoder)?;
        }
        if has_dnd {
            (&self.dnd, &self.before_invisible).encode(encoder)?;
        }
        if !self.scheduled.is_empty() {
            self.scheduled.encode(encoder)?;
        }
        self.origin.map_or(Ok(()), |origin| origin.encode(encoder))?;
        revisions.map_or(Ok(()), |revisions| revisions.encode(encoder))
    }
}

impl<C> Decode<C> for UserRecord {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (setting, sessions, privacy, shown, contacts, blocks, history_first, history_next) =
            Decode::decode(decoder)?;
        // The byte of `has_profile` also says which newer fields follow.
        let flags = u8::decode(decoder)?;
        let (groups, profile_mark_s) =
            match (flags & !(WITH_LAST_SESSION | WITH_DND | WITH_SCHEDULED | WITH_ORIGIN | WITH_REVISIONS)) / 2 {
                0 => (0, 0),
                1 => (Decode::decode(decoder)?, 0),
                2 => Decode::decode(decoder)?,
                _ => return Err(DecodeError::Other("flags")),
            };
        let last_session = if flags & WITH_LAST_SESSION == 0 { LastSession::Unknown } else { Decode::decode(decoder)? };
        let (dnd, before_invisible) = if flags & WITH_DND == 0 { (None, None) } else { Decode::decode(decoder)? };
        let scheduled = if flags & WITH_SCHEDULED == 0 { Default::default() } else { Decode::decode(decoder)? };
        let origin = (flags & WITH_ORIGIN != 0).then(|| Decode::decode(decoder)).transpose()?;
        let revisions =
            if flags & WITH_REVISIONS == 0 { Revisions::implied_by(&shown) } else { Decode::decode(decoder)? };
        Ok(Self {
            setting,
            sessions,
            privacy,
            shown,
            contacts,
            blocks,
            history_first,
            history_next,
            has_profile: flags % 2 == 1,
            groups,
            profile_mark_s,
            last_session,
            dnd,
            before_invisible,
            scheduled,
            origin,
            revisions,
        })
    }
}

bincode::impl_borrow_decode!(UserRecord);

impl UserRecord {
    /// A user without stored data.
    #[must_use]
    pub fn unknown() -> Self {
        let shown = Shown { status: Status::Offline, since: None, last_seen: None, version: 0 };
        Self {
            setting: StatusSetting::automatic(),
            sessions: Vec::new(),
            privacy: Privacy::default(),
            shown,
            contacts: 0,
            blocks: 0,
            history_first: 0,
            history_next: 0,
            has_profile: false,
            groups: 0,
            profile_mark_s: 0,
            last_session: LastSession::Unknown,
            dnd: None,
            before_invisible: None,
            scheduled: ScheduledStatuses::default(),
            origin: None,
            revisions: Revisions::implied_by(&shown),
        }
    }

    /// Whether only the history can tell if the user has had a session.
    #[must_use]
    pub fn lacks_last_session(&self) -> bool {
        self.sessions.is_empty() && self.last_session == LastSession::Unknown
    }

    /// The manual status whose text and metadata viewers see while the user is shown as offline.
    #[must_use]
    pub fn offline_setting(&self) -> Option<&StatusSetting> {
        match self.setting.status {
            ManualStatus::Invisible => self.before_invisible.as_deref(),
            _ => self.setting.show_offline.then_some(&self.setting),
        }
    }

    /// When the manual status or [the one before it](Self::before_invisible) expires, whichever is first.
    #[must_use]
    pub fn next_expiry(&self) -> Option<UnixMs> {
        self.setting.expires_at.into_iter().chain(self.before_invisible.as_ref().and_then(|s| s.expires_at)).min()
    }

    /// The snooze and the schedule, if there is either.
    #[must_use]
    pub fn dnd_rules(&self) -> Option<&DndRules> {
        self.dnd.as_ref().map(|dnd| &dnd.rules)
    }

    /// Whether a snooze or quiet hours count for the status.
    #[must_use]
    pub fn is_dnd_active(&self) -> bool {
        self.dnd.as_ref().is_some_and(|dnd| dnd.is_active)
    }

    /// When do not disturb may start or end next. Without a session, that changes nothing.
    #[must_use]
    pub fn next_dnd_transition(&self) -> Option<UnixMs> {
        self.dnd.as_ref().filter(|_| !self.sessions.is_empty()).map(|dnd| dnd.next_transition())
    }

    /// The live session with this id.
    #[must_use]
    pub fn session(&self, id: &SessionId) -> Option<&Session> {
        self.sessions.iter().find(|s| s.id == *id)
    }
}
