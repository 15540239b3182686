//! What a home sends the nodes that track one of its users.

use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use rollcall_presence::{
    Audience, Device, ManualStatus, SessionId, SessionKind, StatusSetting, UserId, UserRecord, codec::ExtendedFlag,
    dnd::DndRules,
};

/// The device that rooms show for users who hide theirs.
pub const HIDDEN_DEVICE: &str = "unknown";

/// A live session, as rooms show it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ShownSession {
    /// The session.
    pub id: SessionId,
    /// Its device, or [`HIDDEN_DEVICE`].
    pub device: Device,
}

/// Everything about a user that decides how the user's members appear in rooms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserSnapshot {
    /// Whether the user is invisible.
    pub is_invisible: bool,
    /// The live sessions. A deleted user has none.
    pub sessions: Vec<ShownSession>,
}

impl UserSnapshot {
    /// The snapshot of a user with this record.
    #[must_use]
    pub fn new(UserRecord { setting, privacy, sessions, .. }: &UserRecord) -> Self {
        let shown = sessions.iter().filter(|session| session.kind != SessionKind::Http).filter_map(|session| {
            let device = match privacy.devices {
                Audience::Contacts => session.device.clone(),
                Audience::Nobody => Device::new(HIDDEN_DEVICE).ok()?,
            };
            Some(ShownSession { id: session.id.clone(), device })
        });
        Self { is_invisible: setting.status == ManualStatus::Invisible, sessions: shown.collect() }
    }
}

/// The state of a tracked user. Without `dnd`, its encoding is that of older protocol versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserState {
    /// The user.
    pub user: UserId,
    /// The revision of the user's partition.
    pub revision: u64,
    /// The manual status.
    pub setting: StatusSetting,
    /// The user's connections on the receiving node, which may be sent the manual status.
    pub connections: Vec<u64>,
    /// What rooms show of the user.
    pub snapshot: UserSnapshot,
    /// The snooze and the schedule.
    pub dnd: Option<Box<DndRules>>,
}

impl Encode for UserState {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { user, revision, setting, connections, snapshot: UserSnapshot { is_invisible, sessions }, dnd } =
            self;
        (user, revision, setting, connections, ExtendedFlag(*is_invisible, dnd.as_ref()), sessions).encode(encoder)
    }
}

impl<C> Decode<C> for UserState {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (user, revision, setting, connections, ExtendedFlag(is_invisible, dnd), sessions) =
            Decode::decode(decoder)?;
        Ok(Self { user, revision, setting, connections, snapshot: UserSnapshot { is_invisible, sessions }, dnd })
    }
}

bincode::impl_borrow_decode!(UserState);
