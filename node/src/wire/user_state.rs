//! A user's private state: what only the user's own clients are sent, and what decides how the user appears in rooms.

use rollcall_presence::{
    Audience, Device, ManualStatus, RoomId, SessionId, SessionKind, StatusSetting, UserId, UserRecord, dnd::DndRules,
    message_codec, room_removals::RoomRemovals,
};

/// The device that rooms show for users who hide theirs.
pub const HIDDEN_DEVICE: &str = "unknown";

/// A live session, as rooms show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownSession {
    pub id: SessionId,
    /// Its device, or [`HIDDEN_DEVICE`].
    pub device: Device,
}
message_codec!(ShownSession { id, device });

/// Everything about a user that decides how the user's members appear in rooms.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserSnapshot {
    pub is_invisible: bool,
    /// The live sessions. A deleted user has none.
    pub sessions: Vec<ShownSession>,
    /// The removals from rooms, of the sessions that have had any.
    pub removals: Vec<(SessionId, RoomRemovals)>,
}
message_codec!(UserSnapshot { is_invisible, sessions, removals });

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
        let removals = sessions.iter().filter_map(|it| Some((it.id.clone(), it.room_removals.as_deref()?.clone())));
        let is_invisible = setting.status == ManualStatus::Invisible;
        Self { is_invisible, sessions: shown.collect(), removals: removals.collect() }
    }

    /// The number of the stored removal of a session from a room, if there is one.
    pub(crate) fn removal(&self, session: &SessionId, room: &RoomId) -> Option<u64> {
        self.removals.iter().find(|(id, _)| id == session)?.1.number(room)
    }

    /// Whether a session lives, and was not removed from `room`. The removals of a session end with it.
    pub(crate) fn may_stay(&self, session: &SessionId, room: &RoomId) -> bool {
        self.sessions.iter().any(|live| live.id == *session) && self.removal(session, room).is_none()
    }

    /// The same snapshot without the sessions that were removed from `room`.
    pub(crate) fn for_room(&self, room: &RoomId) -> Self {
        let sessions = self.sessions.iter().filter(|session| self.removal(&session.id, room).is_none());
        Self { is_invisible: self.is_invisible, sessions: sessions.cloned().collect(), removals: Vec::new() }
    }
}

/// The private state of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserState {
    pub user: UserId,
    /// The revision of the user's partition.
    pub revision: u64,
    pub setting: StatusSetting,
    /// What rooms show of the user.
    pub snapshot: UserSnapshot,
    /// The snooze and the schedule.
    pub dnd: Option<Box<DndRules>>,
}
message_codec!(UserState { user, revision, setting, snapshot, dnd });

impl UserState {
    /// The state of a user who has this record at `revision`.
    pub(crate) fn new(user: &UserId, record: &UserRecord, revision: u64) -> Self {
        Self {
            user: user.clone(),
            revision,
            setting: record.setting.clone(),
            snapshot: UserSnapshot::new(record),
            dnd: record.dnd_rules().cloned().map(Box::new),
        }
    }
}
